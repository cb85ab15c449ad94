"""The optional services. The core reaches them only through the registry in `roles`."""
