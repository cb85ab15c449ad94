"""The guard: the service that decides whether the Redis of its node may copy or take over.

Nodes get a copy of this package and run it with their own Python. So it needs only the standard
library of Python 3.9, and its imports are relative.
"""
