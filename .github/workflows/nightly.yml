name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        targets: [audit, test-all, test-optimised, test-arm, dist, chaos, soak, soak-distance, fuzz]
    uses: ./.github/workflows/make.yml
    with:
      command: make ${{ matrix.targets }}
