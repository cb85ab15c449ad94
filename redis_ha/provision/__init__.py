"""Render the configuration, install it on the nodes, and run the provision scripts."""
