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
        targets: [audit, nextest test-all, nextest test-optimised, test-arm, dist, chaos, soak, fuzz]
    uses: ./.github/workflows/make.yml
    with:
      targets: ${{ matrix.targets }}
