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
  sessions:
    name: nox -s matrix
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    outputs:
      checks: ${{ steps.matrix.outputs.checks }}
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

  vagrantfile:
    name: nox -s vagrantfile
    runs-on: ubuntu-24.04
    # Ubuntu 24.04 has no package of Vagrant
    container: debian:12
    timeout-minutes: 15
    permissions:
      contents: read
    steps:
      - run: apt-get -qq update && apt-get -qq install --no-install-recommends ca-certificates git python3-venv vagrant vagrant-libvirt
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - run: ./inv --version
      - run: .venv/bin/nox -s vagrantfile

  session:
    name: nox -s ${{ matrix.session }}
    needs: sessions
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        session: ${{ fromJson(needs.sessions.outputs.checks) }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version: "3.11"
      - run: sudo apt-get -qq update && sudo apt-get -qq install --no-install-recommends age bats haproxy redis-tools nginx-light php-fpm php-redis php-apcu composer php-curl php-intl php-mbstring php-xml php-zip unzip php-sqlite3 phpunit mariadb-server php-mysql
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
