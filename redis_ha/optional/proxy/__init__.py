"""The role `proxy`: it installs and watches the program in `redis_ha.proxy`."""
