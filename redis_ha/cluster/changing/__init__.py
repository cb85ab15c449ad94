"""Change running servers: switchovers, restarts and saved settings, and wait for the result."""
