name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions: {}

concurrency:
  group: nightly
  cancel-in-progress: false

# A private repository pays for its minutes, so there the schedule needs a variable.
jobs:
  nightly:
    if: github.event_name != 'schedule' || !github.event.repository.private || vars.SCHEDULED_TESTS == 'true'
    uses: ./.github/workflows/sessions.yml # zizmor: ignore[self-repository] actionlint knows only this form
    permissions:
      contents: read
    with:
      workflow: nightly
      minutes: 360

  # The other jobs run in a container with an engine of their own. This one uses the runner's
  # kernel settings and Docker, without root, as a reader of the README would.
  readme:
    if: github.event_name != 'schedule' || !github.event.repository.private || vars.SCHEDULED_TESTS == 'true'
    name: README with Docker on the runner
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version-file: .python-version
      - run: ./inv --version
      - run: .venv/bin/pytest tests/manual --night -k readme_with_docker

  report:
    name: open an issue
    needs: [nightly, readme]
    if: always() && github.event_name == 'schedule' && (contains(needs.*.result, 'failure') || contains(needs.*.result, 'cancelled'))
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
      issues: write # for the issue that reports the failure
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - run: .ci/report-failure nightly
        env:
          GH_TOKEN: ${{ github.token }}
