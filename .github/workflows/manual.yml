# Publishes the manual of main on GitHub Pages. In the settings of the repository, choose GitHub Actions as its source.
name: manual
on:
  push:
    branches: [main]

permissions:
  contents: read

concurrency: manual

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: cargo xtask book
      - uses: actions/upload-pages-artifact@v3
        with:
          path: target/book/html

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@v4
