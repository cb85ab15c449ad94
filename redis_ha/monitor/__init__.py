"""Watch a set without a login on its nodes, and run unattended: metrics, alerts, services."""
