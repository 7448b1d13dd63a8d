#!/usr/bin/env bash
# Creates a Python environment from a lock file: with the program in UV if that is set, otherwise with pip.
# Usage: locked_environment.sh LOCK FOLDER [INSTALL_OPTION...]
# Idempotent. `installed` is written last, so an interrupted install is redone.
set -euo pipefail
lock=$1
into=$2
python=/usr/bin/python3 # the locks of these third-party programs are made for Debian's Python
options=(--quiet --no-deps --require-hashes "${@:3}" -r "$lock")

if cmp -s "$lock" "$into/installed"; then exit; fi
if [ -n "${UV:-}" ]; then
  "$python" -m venv --clear --without-pip "$into"
  "$UV" pip install --python "$into/bin/python" "${options[@]}"
else
  "$python" -m venv --clear "$into"
  "$into/bin/python" -m pip --disable-pip-version-check --no-input install --no-compile --use-pep517 "${options[@]}"
fi
cp "$lock" "$into/installed"
