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
  session:
    name: nox -s ${{ matrix.session }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ startsWith(matrix.session, 'killed_everywhere') && 350 || 90 }}
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        session:
          - access_rounds(docker)
          - anything
          - data_faults(local)
          - data_faults(docker)
          - data_faults_of_two(local)
          - data_faults_of_two(docker)
          - drill(local)
          - drill(docker)
          - adopt_all(docker)
          - firewalld(docker)
          - obstacles(docker)
          - production(docker)
          - by_hand(docker)
          - two_machines(docker)
          - killed_everywhere(local)
          - killed_everywhere(docker)
          - proxy_long(local)
          - proxy_long(docker)
          - proxy_of_two(docker)
          - settings(docker)
          - site(docker)
          - site_upgrades(docker)
          - ddev(docker)
          - web_of_bookworm(docker)
          - web_rounds(docker)
          - site_page(docker)
          - site_drills(12)
          - site_drills(13)
          - site_drills(14)
          - many_inventory_changes(local)
          - extension_sites
          - upgrade_from_release(docker)
          - planned_rounds(local)
          - planned_rounds(docker)
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          fetch-depth: 0 # `upgrade_from_release` needs the commit of the first release
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version: "3.11"
      - run: sudo apt-get -qq update && sudo apt-get -qq install --no-install-recommends haproxy nginx-light php-fpm php-redis php-apcu redis-tools composer php-curl php-intl php-mbstring php-xml php-zip unzip php-sqlite3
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
        session:
          - guard(vagrant)
          - killed(vagrant)
          - web(vagrant)
          - notification(vagrant)
          - made_up_role(vagrant)
          - clients(vagrant)
          - proxy(vagrant)
          - proxy_long(vagrant)
          - proxy_of_two(vagrant)
          - provision(vagrant)
          - settings(vagrant)
          - sentinel(vagrant)
          - ability(vagrant)
          - write_and_read(vagrant)
          - memory(vagrant)
          - backup(vagrant)
          - benchmark(vagrant)
          - failover(vagrant)
          - faults(vagrant)
          - switchover(vagrant)
          - commander(vagrant)
          - web_page(vagrant)
          - upgrade(vagrant)
          - drill(vagrant)
          - killed_everywhere(vagrant)
    steps:
      - run: apt-get -qq update && apt-get -qq install --no-install-recommends ca-certificates chromium git iproute2 npm python3-venv redis-tools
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
