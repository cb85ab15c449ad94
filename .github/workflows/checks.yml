name: checks

on:
  pull_request:
  push:
    branches: [main]

permissions: {}

concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    uses: ./.github/workflows/sessions.yml # zizmor: ignore[self-repository] actionlint knows only this form
    permissions:
      contents: read
    with:
      workflow: checks
      minutes: 55

  # Branch protection can require this job: the names of the others come from a matrix.
  done:
    name: all checks passed
    if: always()
    needs: checks
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - run: |
          if [ "$RESULT" != success ]; then
            echo "::error::The checks ended with: $RESULT. The summary of this run names each failure, and how to repeat it."
            exit 1
          fi
          echo "All checks passed."
        env:
          RESULT: ${{ needs.checks.result }}
