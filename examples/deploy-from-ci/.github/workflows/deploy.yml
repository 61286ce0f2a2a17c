name: Deploy
on:
  push:
    branches: [main]
permissions:
  contents: read
concurrency: deploy
jobs:
  deploy:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Install mini
        env:
          URL: ${{ vars.MINI_DEB_URL }}
          SHA256: ${{ vars.MINI_DEB_SHA256 }}
        working-directory: ${{ runner.temp }}
        run: |
          curl -fsSL -o mini.deb "$URL"
          echo "$SHA256  mini.deb" | sha256sum --check
          sudo apt-get install --yes --no-install-recommends ./mini.deb
      - run: sudo --preserve-env=MINI_KEY ./deploy
        env:
          MINI_KEY: ${{ secrets.MINI_KEY }}
