name: Runtimes
description: Installs what the suites expect on a machine. xtask installs everything else.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: 26
    - uses: actions/setup-python@v6
      with:
        python-version: "3.15"
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: actions/setup-go@v6
      with:
        go-version-file: examples/go/go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - shell: bash
      run: |
        apt-get update
        apt-get install --yes --no-install-recommends jq maven python3-venv
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
