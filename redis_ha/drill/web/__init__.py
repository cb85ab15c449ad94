"""The parts of a drill for the web node, TYPO3 and other sites.

They cannot be in `optional`: the drill's plan, workers and verdict import them, and are below it.
"""
