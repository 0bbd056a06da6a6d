#!/usr/bin/env bash
# Makes the README's picture, docs/report.png: runs the README's first `squall run` command, and captures the report that
# `squall open` shows. Set SQUALL to use a build that you already have.
# shellcheck source=.ci/common.sh
source "$(dirname "$0")/common.sh"

install_programs chromium
if [ -z "${SQUALL:-}" ]; then
    cargo build --release --locked
    SQUALL=$target/release/squall
fi

read -ra command < <(grep -m 1 '^squall run ' README.md)
status=0
"$SQUALL" "${command[@]:1}" || status=$?
if [ $status != 1 ]; then
    echo "the README's command must find its bug, but it has exited with $status" >&2
    exit 1
fi
page=$(BROWSER=true "$SQUALL" open 2>&1 | sed -n 's/^report: //p')

options=(--headless --disable-gpu --disable-background-networking --hide-scrollbars "--user-data-dir=$SQUALL_RESULTS/profile")
# As root, Chromium starts only without its sandbox.
[ "$(id -u)" != 0 ] || options+=(--no-sandbox)
chromium "${options[@]}" --window-size=1366,768 --virtual-time-budget=5000 "--screenshot=$PWD/docs/report.png" "file://${page:?}"
