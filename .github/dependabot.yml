# Python is missing on purpose: only requirements/lock.sh can write its locks.
# Each group is one pull request, and so one run of the checks.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]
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
    groups:
      npm:
        patterns: ["*"]
