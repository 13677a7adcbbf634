"""The classes and helpers with which chapters declare their checks, tasks, challenges and case studies."""
