# Publishes both packages and the container image when a tag such as v1.2.3 is pushed.
# It needs the secret NPM_TOKEN. See "Releasing" in CONTRIBUTING.md.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

concurrency:
  group: release

jobs:
  version:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
      - name: Refuse a tag that differs from the version
        run: |
          for file in package.json client/package.json; do
            version=$(jq -r .version "$file")
            if [ "$GITHUB_REF_NAME" != "v$version" ]; then
              echo "::error file=$file::The tag is $GITHUB_REF_NAME, but $file has the version $version."
              exit 1
            fi
          done

  test:
    needs: version
    uses: ./.github/workflows/ci.yml

  long:
    needs: version
    uses: ./.github/workflows/long.yml

  pack:
    needs: version
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      # This also builds, through the script `prepare`.
      - run: npm ci --no-audit --no-fund
      # The registry accepts provenance only if a package names the repository that has built it.
      - name: Name this repository in both packages
        run: |
          url="git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm pkg set repository.type=git repository.url="$url" --workspaces --include-workspace-root
          npm pkg set repository.directory=client --workspace client
      # npm shows this file outside the repository, and its package has no docs/.
      - name: Point the links of the client's README at this tag
        run: sed -i "s|](\.\./|]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/|g" client/README.md
      - run: mkdir tarballs && npm pack --workspaces --include-workspace-root --pack-destination tarballs
      - uses: actions/upload-artifact@v4
        with:
          name: tarballs
          path: tarballs
          if-no-files-found: error

  # Each package has its own job, so that a failed one can be repeated alone. No dependency's code runs here.
  npm:
    needs: [test, long, pack]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      id-token: write
    strategy:
      fail-fast: false
      matrix:
        package: [catenary, catenary-client]
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: tarballs
      - uses: actions/setup-node@v4
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - run: npm publish "./$PACKAGE-${GITHUB_REF_NAME#v}.tgz" --provenance --access public
        env:
          PACKAGE: ${{ matrix.package }}
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}

  image:
    needs: [test, long, pack]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v4
      - name: Build the image, and check its version
        run: |
          docker build --file Containerfile --tag catenary \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
          test "v$(docker run --rm catenary --version)" = "$GITHUB_REF_NAME"
      - name: Push the image
        env:
          TOKEN: ${{ github.token }}
        run: |
          echo "$TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          for tag in "${GITHUB_REF_NAME#v}" latest; do
            # The name of an image must be in lower case.
            docker tag catenary "ghcr.io/${GITHUB_REPOSITORY,,}:$tag"
            docker push "ghcr.io/${GITHUB_REPOSITORY,,}:$tag"
          done
