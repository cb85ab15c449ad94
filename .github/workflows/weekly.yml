name: weekly

on:
  schedule:
    - cron: "17 6 * * 6"
  workflow_dispatch:

permissions: {}

concurrency:
  group: weekly
  cancel-in-progress: false

# A private repository pays for its minutes, so there the schedule needs a variable.
jobs:
  weekly:
    if: github.event_name != 'schedule' || !github.event.repository.private || vars.SCHEDULED_TESTS == 'true'
    uses: ./.github/workflows/sessions.yml # zizmor: ignore[self-repository] actionlint knows only this form
    permissions:
      contents: read
    with:
      workflow: weekly
      minutes: 360

  # These machines have no Redis on the PATH, so the tests use the packaged one
  processors:
    if: github.event_name != 'schedule' || !github.event.repository.private || vars.SCHEDULED_TESTS == 'true'
    name: local nodes on ${{ matrix.machine }}
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 15
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version-file: .python-version
      - run: ./inv --version
      - run: .venv/bin/nox -s "write_and_read(local)"

  # Production servers on the systems that need an image registry, or another processor.
  # docs/reference/servers.md calls each of them untested until its job has passed.
  servers:
    if: github.event_name != 'schedule' || !github.event.repository.private || vars.SCHEDULED_TESTS == 'true'
    name: servers with ${{ matrix.image }} on ${{ matrix.machine }}
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 45
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        include:
          - { machine: ubuntu-24.04, image: "ubuntu:24.04" }
          - { machine: ubuntu-24.04, image: "ubuntu:26.04" }
          - { machine: ubuntu-24.04, image: "almalinux:8" }
          - { machine: ubuntu-24.04, image: "almalinux:9" }
          - { machine: ubuntu-24.04, image: "almalinux:10" }
          - { machine: ubuntu-24.04-arm, image: "debian:trixie-slim" }
          - { machine: ubuntu-24.04-arm, image: "ubuntu:24.04" }
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version-file: .python-version
      - run: ./inv --version
      - run: .venv/bin/nox -s "systems($IMAGE)" -- --night
        env:
          IMAGE: ${{ matrix.image }}

  report:
    name: open an issue
    needs: [weekly, processors, servers]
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
      - run: .ci/report-failure weekly
        env:
          GH_TOKEN: ${{ github.token }}
