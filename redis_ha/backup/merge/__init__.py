"""Copy what a deletion has removed back to the running master.

This package runs on a node: Python 3.9, standard library only.
`docs/reference/undo.md` has its rules.
"""
