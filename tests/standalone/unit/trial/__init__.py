"""The plan, the verdict and the report of ``workshop trial``."""
