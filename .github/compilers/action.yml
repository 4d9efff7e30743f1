name: Compilers
description: Installs the versions that the templates need, because the runners' own are older.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v7
      with:
        python-version-file: .python-version
    - uses: actions/setup-go@v7
      with:
        go-version-file: templates/go/go.mod
        cache: false
    # The toolchain's own programs also work for root, unlike rustup's.
    - shell: bash
      run: |
        rustup toolchain install 1.100 --profile minimal
        dirname "$(rustup which --toolchain 1.100 cargo)" >>"$GITHUB_PATH"
    - if: runner.os == 'Linux'
      shell: bash
      run: sudo ln -s /usr/bin/gcc-14 /usr/local/bin/cc
