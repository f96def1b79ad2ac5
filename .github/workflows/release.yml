# A tag such as v0.2.0 makes a release: `cargo xtask release`, as a developer runs it. If all tests pass on its commit,
# its files and images are published and signed.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  full:
    uses: ./.github/workflows/full.yml

  # Builds dependencies from elsewhere, so it may not publish anything. It uses no cache, which another job could change.
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      # Debian 12: a program that was linked on a newer system does not start on it.
      image: rust:1.100-bookworm
      # For the emulator, which runs installation scripts of the image for ARM.
      options: --privileged
    steps:
      - run: >-
          apt-get update && apt-get install --yes --no-install-recommends gcc-aarch64-linux-gnu libc6-dev-arm64-cross
          qemu-user-static mmdebstrap arch-test podman
      - run: |
          mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
          test -e /proc/sys/fs/binfmt_misc/qemu-aarch64 ||
              cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      # The program has the commit in it, and git reads only directories of its own user.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: cargo xtask release --out files --sources "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME"
      - name: The tag is the version of the program
        run: test -e "files/interlock-${GITHUB_REF_NAME#v}.cdx.json"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: files
          path: files
          include-hidden-files: true

  publish:
    needs: [ci, full, make]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      # Both sign.
      id-token: write
      attestations: write
    env:
      GH_TOKEN: ${{ github.token }}
      # A variable of the repository: where its images go, such as HOST/OWNER. Without it, only the files are published.
      IMAGES: ${{ vars.IMAGES }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          sparse-checkout: .github
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: files
          path: files
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-checksums: files/SHA256SUMS
      # A pre-release, or the fix of an old release, must not become `latest`.
      - name: Files
        run: |
          gh release list --repo "$GITHUB_REPOSITORY" --exclude-drafts --exclude-pre-releases --limit 1000 \
              --json tagName --jq '.[].tagName' >released
          kind=$(xargs .github/release-kind "$GITHUB_REF_NAME" <released)
          echo "KIND=$kind" >>"$GITHUB_ENV"
          case $kind in
              latest) option=--latest ;;
              older) option=--latest=false ;;
              *) option=--prerelease ;;
          esac
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag "$option" --notes-file files/.notes.md files/*
      - name: Images
        id: images
        if: env.IMAGES != ''
        run: |
          version=${GITHUB_REF_NAME#v}
          # The steps that sign images read their credentials here.
          mkdir -p ~/.docker
          export REGISTRY_AUTH_FILE=~/.docker/config.json
          echo "$GH_TOKEN" | skopeo login --username "$GITHUB_ACTOR" --password-stdin "${IMAGES%%/*}"
          publish() {
              from=oci-archive:files/interlock-$version-images.tar:$1
              skopeo copy --all --digestfile digest "$from" "docker://$IMAGES/$2:$version"
              [ "$KIND" != latest ] || skopeo copy --all "$from" "docker://$IMAGES/$2:latest"
              echo "$1=$(cat digest)" >>"$GITHUB_OUTPUT"
          }
          publish interlock interlock
          publish web3signer interlock-web3signer
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        if: env.IMAGES != ''
        with:
          subject-name: ${{ vars.IMAGES }}/interlock
          subject-digest: ${{ steps.images.outputs.interlock }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        if: env.IMAGES != ''
        with:
          subject-name: ${{ vars.IMAGES }}/interlock-web3signer
          subject-digest: ${{ steps.images.outputs.web3signer }}
          push-to-registry: true
