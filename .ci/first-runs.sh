#!/usr/bin/env bash
# Tries the `squall` command as a new user would. Needs Python and etcd. The runs are short enough for an emulated machine.
set -euxo pipefail
examples=$(realpath "$(dirname "$0")/../examples")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset SQUALL_RESULTS
PS4='+ [$SECONDS s] '

squall doctor

# Two separate runs of one etcd seed are valid, and have the same digest.
echo "at 100ms: crash n1 losing unsynced for 200ms" >crash.plan
for run in first second; do
    squall run "$examples/servers/etcd.toml" --plan crash.plan --seed 1 --duration 4s --clients 2 --json >"$run.json"
    python3 -c 'import json, sys; print(json.load(sys.stdin)["digest"])' <"$run.json" | tee "$run.digest"
done
cmp first.digest second.digest

# The tutorial's server loses a write, and the explanation names the missing fsync.
cp "$examples/tutorial/sets.py" .
squall init
sed -i 's/^command = "my-server.*/command = "python3 sets.py {each:{name}| }"/; s/^workload = "append"/workload = "set"/' cluster.toml
sed -i 's/def append/def add/; s/APPEND/ADD/; s/read_list/read_set/' client.py
status=0
squall soak cluster.toml --seeds 1..10 --duration 2s --clients 2 --fail-fast --shrink 25runs 2>&1 | tee soak.log || status=$?
[ "$status" = 1 ]
grep -F 'The same plan passes if log survives the power loss' soak.log

# The main job finds, shrinks and explains a bug in the built-in cluster.
squall
[ -f results/latest/shrunk/report.html ]
