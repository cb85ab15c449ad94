"""A Redis environment for TYPO3 that is created, broken on purpose and measured."""

__version__ = "0.1.0"
