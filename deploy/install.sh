#!/bin/sh
# Installs Remit with the `cluster` extra into a new virtual environment. Every dependency is pinned by hash.
set -eu
target=${1:?usage: install.sh DIRECTORY}
source=$(cd "$(dirname "$0")/.." && pwd)
install_packages() { "$target/bin/python" -m pip install --quiet --disable-pip-version-check --no-deps "$@"; }

"${PYTHON:-python3}" -m venv "$target"
# The extras are locked together with the development tools.
awk '/^[a-z]/ { wanted = /^(psycopg|nats-py)/ } wanted' "$source/requirements-dev.lock" >"$target/cluster.lock"
install_packages --require-hashes --only-binary=:all: -r "$source/requirements.lock" -r "$target/cluster.lock"
install_packages --no-build-isolation "$source"
