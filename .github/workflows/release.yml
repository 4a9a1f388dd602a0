# Publishes a tagged release after all tests have passed: the package, the image for two CPU architectures, and the
# Helm chart. No secret is stored: each publishing job uses a token that GitHub signs for this workflow run.
# CONTRIBUTING.md, "Releases", describes the one-time setup.
name: release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency:
  group: release-${{ github.ref }}
  cancel-in-progress: false

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version-file: .python-version
      - name: Check that the tag matches the program's version
        run: test "$GITHUB_REF_NAME" = "v$(python -c 'import tomllib; print(tomllib.load(open("pyproject.toml", "rb"))["project"]["version"])')"
      - run: make check
      - run: sudo env "PATH=$PATH" make test-full

  package:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version-file: .python-version
      - run: python -m pip install --require-hashes --requirement requirements/uv.txt
      - run: uv build --out-dir dist
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: package
          path: |
            dist/*.whl
            dist/*.tar.gz
          if-no-files-found: error

  # Tests the client commands on desktop systems, without the packages that only servers need.
  screens:
    needs: package
    strategy:
      matrix:
        machine: [macos-15, macos-15-intel, windows-2025]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 15
    permissions:
      contents: read
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: "3.15"
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: package
          path: dist
      - run: python -m pip install dist/*.whl
      - name: Show a recorded incident, and check the errors of Linux-only commands
        run: |
          cd "$(python -c 'import incident_commander; print(incident_commander.__path__[0])')/assets/incidents/kill-payments"
          incident-commander doctor --plain
          incident-commander ask --ledger ledger.sqlite | tee "$RUNNER_TEMP/answer"
          grep "payments crashed" "$RUNNER_TEMP/answer"
          incident-commander console --plain --replay ledger.sqlite | tee "$RUNNER_TEMP/story"
          grep "closed" "$RUNNER_TEMP/story"
          incident-commander demo 2>&1 | tee "$RUNNER_TEMP/refusal" || true
          grep "this command needs Linux" "$RUNNER_TEMP/refusal"

  image:
    needs: [test, screens]
    strategy:
      matrix:
        include:
          - { processor: amd64, machine: ubuntu-24.04 }
          - { processor: arm64, machine: ubuntu-24.04-arm }
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    env:
      PROCESSOR: ${{ matrix.processor }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: docker build --tag built .
      - name: The demo fixes a service, without a network and on a read-only root file system
        run: docker run --rm --network none --read-only built drill kill-payments
      - name: Publish the image with its CPU architecture in the tag
        env:
          TOKEN: ${{ github.token }}
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-$PROCESSOR"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker tag built "$image"
          docker push "$image"

  publish-image:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      attestations: write
      id-token: write
      packages: write
    steps:
      - name: Publish a multi-architecture tag
        id: image
        env:
          TOKEN: ${{ github.token }}
        run: |
          name="ghcr.io/${GITHUB_REPOSITORY,,}"
          version="${GITHUB_REF_NAME#v}"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker buildx imagetools create --tag "$name:$version" "$name:$version-amd64" "$name:$version-arm64"
          digest=$(docker buildx imagetools inspect "$name:$version" --format '{{.Manifest.Digest}}')
          echo "name=$name" >> "$GITHUB_OUTPUT"
          echo "digest=$digest" >> "$GITHUB_OUTPUT"
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true

  publish-chart:
    needs: publish-image
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      attestations: write
      contents: read
      id-token: write
      packages: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - name: Package and publish it with the version of the image
        id: chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          folder=charts/incident-commander
          version="${GITHUB_REF_NAME#v}"
          place="ghcr.io/${GITHUB_REPOSITORY,,}/charts"
          name=$(helm show chart "$folder" | sed -n 's/^name: //p')
          sed -i "s|^  repository: \"\"|  repository: ghcr.io/${GITHUB_REPOSITORY,,}|" "$folder/values.yaml"
          helm package "$folder" --version "$version" --app-version "$version"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          # The attestation action below reads only Docker's credentials file, and Helm writes a different one.
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push "$name-$version.tgz" "oci://$place" 2>&1 | tee pushed.txt
          echo "name=$place/$name" >> "$GITHUB_OUTPUT"
          echo "digest=$(sed -n 's/^Digest: //p' pushed.txt)" >> "$GITHUB_OUTPUT"
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-name: ${{ steps.chart.outputs.name }}
          subject-digest: ${{ steps.chart.outputs.digest }}
          push-to-registry: true

  # Last, because a version on the index can never be published again.
  publish-package:
    needs: [package, publish-chart]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: package
          path: dist
      # It adds an attestation for each file.
      - uses: pypa/gh-action-pypi-publish@dc37677b2e1c63e2034f94d8a5b11f265b73ba33 # v1.14.2
