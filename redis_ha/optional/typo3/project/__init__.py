"""The copy of a team's own TYPO3 project on the web node."""
