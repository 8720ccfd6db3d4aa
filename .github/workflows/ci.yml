name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    # As root in Debian 12, where .ci/run installs the tools of the optional tests.
    container:
      image: rust:1.100-bookworm
      # The tests wait for killed processes to be reaped, and run the store under strace.
      options: --init --cap-add SYS_PTRACE
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup component add clippy rustfmt
      - run: apt-get update -q && apt-get install -y -q python3-venv
      - run: .ci/run
