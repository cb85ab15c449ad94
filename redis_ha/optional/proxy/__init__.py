"""HAProxy: an address that always leads to the master."""
