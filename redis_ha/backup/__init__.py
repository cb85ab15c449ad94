"""Backups: take one from a replica, and restore it on all nodes."""
