name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    strategy:
      matrix:
        targets: [audit, test-all, test-optimised, test-arm]
    uses: ./.github/workflows/make.yml
    with:
      command: make ${{ matrix.targets }}
  build:
    uses: ./.github/workflows/make.yml
    with:
      command: make dist
  # Only this job may write, and it runs no code of dependencies.
  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: target/mini/release
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
