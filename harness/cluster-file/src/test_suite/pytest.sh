#!/bin/sh
# Runs pytest by the command $2 in the directory $1. Squall's plugin reads requests from descriptor 3, and responds on 4.
cd "$1" || exit
exec 3<&0 4>&1 </dev/null >&2
export PYTEST_PLUGINS=squall_pytest
eval "$2"
