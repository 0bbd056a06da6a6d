#!/usr/bin/env bash
# Saves the image of contained.json as images.tar in this directory. It holds the register_server in PATH.
set -euo pipefail
archive=$(realpath "$(dirname "$0")")/images.tar
server=$(command -v register_server)
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
mapfile -t libraries < <(ldd "$server" | grep -o '/[^ ]*')
tar -chf layer.tar -C "$(dirname "$server")" register_server -C / "${libraries[@]#/}"
architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
digest=$(sha256sum layer.tar | cut -d' ' -f1)
echo '{"os":"linux","architecture":"'"$architecture"'","config":{},"rootfs":{"diff_ids":["sha256:'"$digest"'"]}}' >config.json
echo '[{"Config":"config.json","RepoTags":["register:latest"],"Layers":["layer.tar"]}]' >manifest.json
tar -cf "$archive" manifest.json config.json layer.tar
