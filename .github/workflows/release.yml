# Publishes the container image and the book for a tag such as v1.0.0: docs/contributing/release.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

env:
  IMAGE: ${{ vars.IMAGE }}

jobs:
  check:
    name: The tag and the settings
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" pyproject.toml ||
            { echo "::error::pyproject.toml does not have the version of $GITHUB_REF_NAME."; exit 1; }
          [ -n "$IMAGE" ] || { echo "::error::Set the repository variable IMAGE to REGISTRY/OWNER/NAME."; exit 1; }

  image:
    name: Image for ${{ matrix.architecture }}
    needs: chapters  # nothing is published of a version whose chapters fail
    # Native runners: the build runs the nodes' own programs.
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Build the image, and run a chapter in it
        run: |
          docker compose up --build --detach
          curl --silent --output /dev/null --retry 120 --retry-delay 1 --retry-all-errors localhost:8888/api
          docker compose exec --no-TTY course workshop run 05
      - name: Push it
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker tag patroni-workshop "$IMAGE:${GITHUB_REF_NAME#v}-$ARCHITECTURE"
          docker push "$IMAGE:${GITHUB_REF_NAME#v}-$ARCHITECTURE"

  manifest:
    name: One name for both architectures
    needs: image
    runs-on: ubuntu-24.04
    permissions:
      packages: write
    steps:
      - env:
          TOKEN: ${{ github.token }}
        run: |
          docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          release="$IMAGE:${GITHUB_REF_NAME#v}"
          docker buildx imagetools create --tag "$release" --tag "$IMAGE:latest" "$release-amd64" "$release-arm64"

  chapters:
    name: Chapters, ${{ matrix.language }}
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      matrix:
        language: [en, fr]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: ./workshop run --language ${{ matrix.language }} --output executed
      - uses: actions/upload-artifact@v7
        with:
          name: executed-${{ matrix.language }}
          path: executed

  site:
    name: Book
    needs: chapters
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/download-artifact@v8
        with:
          pattern: executed-*
          path: runs
      - run: ./workshop book --from runs --output book
      - uses: actions/upload-pages-artifact@v5
        with:
          path: book
      - uses: actions/deploy-pages@v5
