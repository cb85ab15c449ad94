"""Read the servers: connections, replies, configuration files and logs."""
