"""Judge the servers: find their problems, and predict a failover. `verdict` combines that."""
