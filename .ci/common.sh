# shellcheck shell=bash
# Settings and functions shared by the scripts in this directory.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_TERM_COLOR=never RUST_BACKTRACE=1
# A clean build is faster without incremental compilation. Set the variable to an empty value to reuse your own build instead.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL-0}
[ -n "$CARGO_INCREMENTAL" ] || unset CARGO_INCREMENTAL
# With CI set, a missing prerequisite fails a test instead of skipping it.
export CI=true
target=${CARGO_TARGET_DIR:-$PWD/target}
export PATH="$target/tools/bin:$PATH"
SQUALL_RESULTS=$(mktemp -d)
export SQUALL_RESULTS
trap 'rm -rf "$SQUALL_RESULTS"' EXIT

announce() {
    printf '\n=== [%4ds] %s\n' "$SECONDS" "$*"
}

# Installs the Debian packages of missing programs, given as PROGRAM or PROGRAM:PACKAGE. No service is started.
install_programs() {
    local entry missing=() policy=/usr/sbin/policy-rc.d
    for entry in "$@"; do
        command -v "${entry%%:*}" >/dev/null || missing+=("${entry##*:}")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    (
        if [ ! -e $policy ]; then
            printf '#!/bin/sh\nexit 101\n' >$policy
            chmod +x $policy
            trap 'rm $policy' EXIT
        fi
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
    )
}

# Fails unless the machine has the Node.js that users need. Debian's is too old.
require_node() {
    [ "$(node -p 'parseInt(process.versions.node) >= 26')" = true ] || { echo "install Node.js 26" >&2 && return 1; }
}

# Installs missing programs that Debian does not ship, from the conda-forge packages of the same names.
install_conda_programs() {
    export PATH="$PATH:$target/conda/bin"
    local program
    for program in "$@"; do
        command -v "$program" >/dev/null && continue
        command -v micromamba >/dev/null || { echo "$program comes from conda-forge; install micromamba" >&2 && return 1; }
        micromamba "$([ -d "$target/conda" ] && echo install || echo create)" -y -q -p "$target/conda" -c conda-forge "$program"
    done
}

# Installs Python packages into a virtual environment whose python3 comes first in PATH.
install_python_packages() {
    if [ ! -x "$target/tools/bin/pip" ]; then
        python3 -c 'import ensurepip' || install_programs ensurepip:python3-venv
        python3 -m venv "$target/tools"
    fi
    "$target/tools/bin/pip" install -q "$@"
}

# Runs the tests marked #[ignore = "slow: REASON"]. Any further arguments replace the default cargo arguments.
ignored_tests() {
    local names arguments=("${@:2}")
    mapfile -t names < <(git grep -hA3 -F "#[ignore = \"slow: $1\"]" -- '*.rs' |
        awk '/#\[ignore/ { is_next = 1 } is_next && match($0, /fn [a-z_0-9]+/) { print substr($0, RSTART + 3, RLENGTH - 3); is_next = 0 }')
    [ ${#names[@]} -gt 0 ]
    [ ${#arguments[@]} -gt 0 ] || arguments=(--workspace --tests)
    cargo test "${arguments[@]}" -- --ignored "${names[@]}"
}
