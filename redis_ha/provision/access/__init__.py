"""Access control for the servers: ACL users, TLS and its certificates, and the firewall."""
