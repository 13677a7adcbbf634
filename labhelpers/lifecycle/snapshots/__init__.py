"""Takes and restores snapshots of the whole lab in seconds, with disks, DCS and data.

This package implements the commands ``snapshot``, ``snapshots`` and ``goto``. Start with ``operations``, which has the
functions that they call; ``take_and_restore`` explains how a lab goes from one state to another, and
``disk_generations`` the files on the disk.
"""
