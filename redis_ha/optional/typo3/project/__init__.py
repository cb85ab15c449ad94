"""The copy of a team's own TYPO3 project on the web node.

Composer runs on this machine, and without the project's scripts, which could use the settings of
the live site. Packet rules isolate the copy: any extension can override TYPO3's settings, but only
root can change those rules.
"""
