"""`typo3.check`: read the Redis settings of a site, and judge them."""
