"""Who may reach the servers: ACL users, TLS with its certificates, and the firewall."""
