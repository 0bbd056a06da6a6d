#!/usr/bin/env bash
# Downloads what .ci/docker.sh needs into the directory $1, because that script has no network. Nothing is installed.
# Needs Debian 12, root, mmdebstrap, pip for the system's Python, and docker-compose in PATH.
set -euo pipefail
output=$(realpath -m "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

"$(dirname "$0")/debian-root.sh" "$output/../images/debian.tar"
install -D "$(command -v docker-compose)" "$output/docker-compose"
/usr/bin/python3 -m pip download --quiet --only-binary :all: --dest "$output/wheels" psycopg2-binary==2.9.13 redis==8.2.1 pytest==9.2.0
[ ! -d "$output/engine" ] || exit 0

# Debian 12's Docker has no containerd store. That of Debian unstable runs there, but its runc needs a newer C library.
cd "$work"
mkdir -p lists/partial parts
# shellcheck disable=SC2016 # apt expands the field
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' | sed -n 1p)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror sid main" >sources.list
unstable=(-qq -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work" -o "Dir::Etc::sourcelist=$work/sources.list"
    -o "Dir::Etc::sourceparts=$work/parts")
apt-get "${unstable[@]}" update
apt-get "${unstable[@]}" download docker.io docker-cli containerd docker-buildx docker-registry
apt-get -qq download runc
for package in *.deb; do dpkg-deb --extract "$package" engine; done
mv engine "$output"
