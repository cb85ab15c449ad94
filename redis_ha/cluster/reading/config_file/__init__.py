"""Parse, compare and merge configuration files of Redis and Sentinel by their meaning.

Both servers rewrite their file when the topology changes. They quote values, use other units and
names, omit Sentinel settings at their default, and add their own state. None of that counts as a
difference. Lines that an operator added to a file of this project are unmanaged: they are kept, and
do not count either.
"""

# ruff: noqa: F403 - callers and custom roles use the three parts under this one name
from redis_ha.cluster.reading.config_file.compare import *
from redis_ha.cluster.reading.config_file.merge import *
from redis_ha.cluster.reading.config_file.parse import *
