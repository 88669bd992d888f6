#!/usr/bin/env bash
# base-image.sh NAME: makes an image with Debian, this machine's Node.js and npm, and the user `node`, as node:26-slim has
# them. For machines that reach Debian's packages, but no registry of images. It needs root, podman and debootstrap.
set -euo pipefail

name=${1:?the name of the image}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

debootstrap --variant=minbase --include=ca-certificates,libstdc++6,libatomic1 bookworm "$work/root"
local="$work/root/usr/local"
install -D "$(node --print process.execPath)" "$local/bin/node"
mkdir -p "$local/lib/node_modules"
cp -r "$(npm root --global)/npm" "$local/lib/node_modules/"
ln -s ../lib/node_modules/npm/bin/npm-cli.js "$local/bin/npm"
ln -s ../lib/node_modules/npm/bin/npx-cli.js "$local/bin/npx"
chroot "$work/root" useradd --create-home --uid 1000 node
tar -C "$work/root" -c . | podman import - "$name"
