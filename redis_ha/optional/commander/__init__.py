"""Redis Commander, the console."""
