# A nightly soak in four shards, merged at the end. Copy this file to .github/workflows/soak.yaml.
# Failures appear as annotations and in the step summary. The artifact holds all reports and a JUnit XML file.
name: soak
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  shard:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3]
    steps:
      - uses: actions/checkout@v4
      - run: cargo build --release --locked
      - name: soak
        run: target/release/squall soak --mode all --workload all --nemesis all --budget 30m --shard ${{ matrix.shard }}/4
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          path: results/soak-*
          include-hidden-files: false
  merge:
    needs: shard
    if: always()
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: cargo build --release --locked
      - uses: actions/download-artifact@v4
        with:
          pattern: shard-*
          path: shards
      - name: merge
        run: target/release/squall merge shards/*/soak-* --into merged
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: merged
          path: merged
