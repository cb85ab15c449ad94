name: release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency:
  group: release-${{ github.ref }}
  cancel-in-progress: false

jobs:
  extension:
    name: attach the TYPO3 extension
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write # for the release and its file
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version-file: .python-version
      - run: ./inv typo3.extension --to dist
      - name: attach the package, which must have the version of the tag
        run: |
          package=dist/redis_sentinel_${GITHUB_REF_NAME#v}.zip
          ls "$package"
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes
          gh release upload "$GITHUB_REF_NAME" "$package" --clobber
        env:
          GH_TOKEN: ${{ github.token }}
