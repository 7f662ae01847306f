name: Set up
description: Installs Go, Node.js and micromamba. The make targets install everything else.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with:
        go-version: 1.27.x
        check-latest: true
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # Ubuntu denies user namespaces to the sandbox's unprivileged user. A privileged container can change that for its runner.
    - run: |
        setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
        [[ ! -w $setting ]] || echo 0 >$setting
      shell: bash
    # In a container, the checkout belongs to another user.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
