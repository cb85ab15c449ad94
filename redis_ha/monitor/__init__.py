"""Unattended monitoring without SSH access to the nodes: metrics, alerts and services."""
