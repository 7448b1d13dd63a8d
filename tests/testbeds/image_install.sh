#!/usr/bin/env bash
# Makes a minimal Debian with Python, from which tests/testbeds/image.py builds the image without a container
# registry. Idempotent. Needs root and micromamba.
set -euo pipefail

into=/var/cache/remit/image
if [ "$(id -u)" != 0 ]; then
  echo "services: the base image was not made, because debootstrap needs root." >&2
  exit 0
fi
if [ ! -e "$into/base-3.15.tar" ]; then
  umask 022
  mkdir -p "$into"
  root=$(mktemp -d "$into/root.XXXXXX")
  trap 'rm -rf --one-file-system "$root"' EXIT
  chmod 755 "$root"
  debootstrap --variant=minbase --include=ca-certificates bookworm "$root" >"$into/log" 2>&1 ||
    { tail -n 30 "$into/log" >&2; exit 1; }
  "$(dirname "$0")/python_install.sh" "$root" 3.15
  tar --create --one-file-system --file "$into/base.partial" --directory "$root" \
    --exclude='./'{dev,var/cache/apt,var/lib/apt/lists,usr/share/doc,usr/share/locale,usr/share/man}'/*' .
  mv "$into/base.partial" "$into/base-3.15.tar"
fi
echo "services: base image present in $into"
