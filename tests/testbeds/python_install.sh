#!/usr/bin/env bash
# Usage: python_install.sh ROOT VERSION
# Installs conda-forge's Python as /usr/local/bin/python3 in the Debian tree at ROOT, whose own is too old for Remit.
set -euo pipefail
root=$1
version=$2

micromamba create --quiet --yes --always-copy --override-channels --channel conda-forge \
  --prefix "$root/opt/python" --relocate-prefix /opt/python "python=$version"
ln -s /opt/python/bin/python3 "$root/usr/local/bin/python3"
