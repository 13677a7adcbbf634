"""The part of the default tier that runs on a real lab."""
