"""A node that runs the monitor and takes the scheduled backups."""
