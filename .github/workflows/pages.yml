# Publishes the documentation site, and below it the teaching page, with GitHub Pages.
# Pages must be switched on first: Settings > Pages > Source: GitHub Actions.
name: pages

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: pages

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
          cache: npm
      # This also builds the commands and the page, through the script `prepare`.
      - run: npm ci --no-audit --no-fund
      - id: pages
        uses: actions/configure-pages@v5
      - run: npm ci --no-audit --no-fund --ignore-scripts && npm run build
        working-directory: website
        env:
          # This is /NAME for a project's site, and empty on a domain of its own.
          SITE_BASE_PATH: ${{ steps.pages.outputs.base_path }}
          SITE_REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-pages-artifact@v3
        with:
          path: website/dist

  deploy:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4
