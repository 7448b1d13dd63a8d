#!/bin/sh
# Installs Remit with the `cluster`, `encryption` and `traces` extras into a new virtual environment.
# Every dependency is pinned by hash.
set -eu
target=${1:?usage: install.sh DIRECTORY}
source=$(cd "$(dirname "$0")/.." && pwd)
install_packages() { "$target/bin/python" -m pip install --quiet --disable-pip-version-check --no-deps "$@"; }

"${PYTHON:-python3}" -m venv "$target"
# The extras are locked together with the development tools.
extras='nats-py|pyrage|opentelemetry-[a-z-]+|googleapis-common-protos|protobuf|requests|urllib3|charset-normalizer'
awk -v extras="^($extras)==" '/^[a-z]/ { wanted = $0 ~ extras } wanted' "$source/requirements-dev.lock" >"$target/extras.lock"
install_packages --require-hashes --only-binary=:all: -r "$source/requirements.lock" -r "$target/extras.lock"
install_packages --no-build-isolation "$source"
