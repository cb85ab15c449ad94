# Python is missing on purpose: only requirements/lock.sh can write its locks.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
  - package-ecosystem: npm
    directories:
      - /clients/ioredis
      - /files/redis-commander/package
      - /tests/pages/axe
      - /tests/suites/support/files/frameworks
      - /tests/suites/support/files/rights
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
