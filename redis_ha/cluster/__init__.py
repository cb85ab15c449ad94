"""Running Redis servers and Sentinels: their state, settings, data and planned changes."""
