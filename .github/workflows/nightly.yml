name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions: {}

concurrency:
  group: nightly
  cancel-in-progress: false

env:
  # Each session has a machine to itself, so the limits on time apply
  PYTEST_ADDOPTS: --night

jobs:
  sessions:
    name: nox -s matrix
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    outputs:
      nightly: ${{ steps.matrix.outputs.nightly }}
      vagrant: ${{ steps.matrix.outputs.vagrant }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version: "3.11"
      - run: ./inv --version
      - id: matrix
        run: .venv/bin/nox -s matrix

  session:
    name: nox -s ${{ matrix.session }}
    needs: sessions
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ startsWith(matrix.session, 'killed_everywhere') && 350 || 90 }}
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        session: ${{ fromJson(needs.sessions.outputs.nightly) }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          fetch-depth: 0 # `upgrade_from_release` needs the commit of the first release
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version: "3.11"
      - run: sudo apt-get -qq update && sudo apt-get -qq install --no-install-recommends age bats debian-archive-keyring haproxy redis-tools nginx-light php-fpm php-redis php-apcu composer php-curl php-intl php-mbstring php-xml php-zip unzip php-sqlite3 phpunit php-symfony-cache mariadb-server php-mysql
      - run: ./inv --version
      - run: .venv/bin/nox -s "$SESSION"
        env:
          SESSION: ${{ matrix.session }}
      - if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: reports-${{ strategy.job-index }}
          path: |
            reports/
            .state/**/*.log
          include-hidden-files: true
          if-no-files-found: ignore

  # These machines have no Redis on the PATH, so the tests use the packaged one
  pythons:
    name: Python ${{ matrix.python }} on ${{ matrix.machine }}
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 15
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
        python: ["3.11", "3.12", "3.13", "3.14"]
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version: ${{ matrix.python }}
      - run: ./inv --version
      - run: .venv/bin/nox -s "write_and_read(local)"

  systems:
    name: existing machines with ${{ matrix.image }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        image: ["debian:bookworm-slim", "ubuntu:24.04", "almalinux:8", "almalinux:9", "almalinux:10"]
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - run: ./inv --version
      - run: .venv/bin/nox -s "hosts(docker)"
        env:
          REDIS_HA_BASE_IMAGE: ${{ matrix.image }}

  machines:
    name: nox -s ${{ matrix.session }}
    needs: sessions
    runs-on: ubuntu-24.04
    container:
      # Ubuntu 24.04 has no package of Vagrant
      image: debian:12
      # for /dev/kvm, loop devices and networks
      options: --privileged
    timeout-minutes: 120
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        session: ${{ fromJson(needs.sessions.outputs.vagrant) }}
    steps:
      - run: apt-get -qq update && apt-get -qq install --no-install-recommends age ca-certificates chromium git iproute2 npm python3-venv redis-tools
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - run: ./inv vagrant.install
      - run: .venv/bin/nox -s "$SESSION"
        env:
          SESSION: ${{ matrix.session }}
      - if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: reports-machines-${{ strategy.job-index }}
          path: |
            reports/
            .state/**/*.log
          include-hidden-files: true
          if-no-files-found: ignore
