# Runs .ci/run for every change. Every night, or on request, runs each step of .ci/long as a separate job.
# In both cases, one more job tests the aarch64 port on an ARM runner.
name: checks
on:
  push:
  pull_request:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  select:
    runs-on: ubuntu-24.04
    outputs:
      commands: ${{ steps.select.outputs.commands }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: select
        run: |
          case $GITHUB_EVENT_NAME in
            push | pull_request) commands='[".ci/run"]' ;;
            *) commands=$(.ci/long list | jq --null-input --raw-input --compact-output '[".ci/long " + inputs]') ;;
          esac
          echo "commands=$commands" >>"$GITHUB_OUTPUT"
  check:
    name: ${{ matrix.command }} on ${{ matrix.runner }}
    needs: select
    runs-on: ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.select.outputs.commands) }}
        runner: [ubuntu-24.04]
        include:
          - {runner: ubuntu-24.04-arm, command: .ci/long aarch64}
    # The scripts install Debian 12's servers as root. The Rust version is fixed because each release of clippy adds lints.
    container:
      image: rust:1.100-bookworm
      # Simulated servers need ptrace, namespaces and mounts.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The API check builds earlier releases.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: git config --global --add safe.directory '*'
      - run: rustup component add clippy rustfmt
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: ${{ matrix.command }}
