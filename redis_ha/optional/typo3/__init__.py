"""TYPO3: the site on the web node, and the Redis settings of any site."""
