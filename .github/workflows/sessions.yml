# The jobs of one workflow. tests/sessions.toml decides which they are, and what they run.
# Each runs in the container of `.ci/job`, so the programs of the runner do not matter.
name: sessions

on:
  workflow_call:
    inputs:
      workflow:
        description: checks, nightly or weekly
        type: string
        required: true
      minutes:
        description: the time limit of each job
        type: number
        required: true

permissions: {}

env:
  WORKFLOW: ${{ inputs.workflow }}
  IMAGE_FILE: /tmp/redis-ha-ci.tar

jobs:
  list:
    name: list the jobs, and build their image
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    outputs:
      jobs: ${{ steps.matrix.outputs.jobs }}
      image: ${{ steps.image.outputs.key }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - id: matrix
        run: |
          jobs=$(.ci/job "$WORKFLOW")
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"
      - id: image
        name: name the image, which gets new packages each week
        run: echo "key=image-$(date +%G-%V)-$SOURCES" >>"$GITHUB_OUTPUT"
        env:
          SOURCES: ${{ hashFiles('.ci/**', 'provision/common/**', 'docker/node/rootfs/**') }}
      - id: cache
        uses: actions/cache@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          key: ${{ steps.image.outputs.key }}
          path: ${{ env.IMAGE_FILE }}
          lookup-only: true # it still saves a new file when this job ends
      - if: steps.cache.outputs.cache-hit != 'true'
        run: .ci/job --save "$IMAGE_FILE"

  job:
    name: ${{ matrix.job }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJson(needs.list.outputs.jobs) }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          fetch-depth: 0 # some tests need the commits of earlier releases
      - name: free disk space, as a runner promises only 14 GB
        if: runner.environment == 'github-hosted' && !env.ACT # never on a machine of your own
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      - uses: actions/cache/restore@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          key: ${{ needs.list.outputs.image }}
          path: ${{ env.IMAGE_FILE }}
      - name: run the job, and stop it in time to keep its reports
        run: timeout "$((MINUTES - 10))m" .ci/job "$WORKFLOW" "$JOB"
        env:
          JOB: ${{ matrix.job }}
          MINUTES: ${{ inputs.minutes }}
      - if: always()
        run: df -h /
      - if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: reports-${{ matrix.job }}
          path: reports/
          if-no-files-found: ignore
          retention-days: 14
