name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions: {}

concurrency:
  group: nightly
  cancel-in-progress: false

jobs:
  nightly:
    uses: ./.github/workflows/sessions.yml # zizmor: ignore[self-repository] actionlint knows only this form
    permissions:
      contents: read
    with:
      workflow: nightly
      minutes: 360

  # The other jobs run in a container with an engine of their own. This one uses the runner's
  # kernel settings, Docker and Python, without root, as a reader of the README would.
  readme:
    name: README with Docker on the runner
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - run: ./inv --version
      - run: .venv/bin/pytest tests/manual --night -k readme_with_docker
