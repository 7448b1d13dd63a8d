#!/usr/bin/env bash
# Installs MySQL from conda-forge. MariaDB is a Debian package, which services_install.sh installs.
# Idempotent. `installed` is written last, so an interrupted install is redone.
set -euo pipefail

VERSION=8.4
if [ "$(id -u)" = 0 ]; then cache=/var/cache/remit; else cache=${XDG_CACHE_HOME:-$HOME/.cache}/remit; fi
into=$cache/mysql

if ! grep -qsxF "$VERSION" "$into/installed"; then
  if ! conda=$(command -v micromamba || command -v mamba || command -v conda); then
    echo "services: MySQL $VERSION was not installed. Install micromamba and run this again." >&2
    exit 0
  fi
  rm -rf "$into"
  umask 022
  "$conda" create --quiet --yes --prefix "$into" --override-channels --channel conda-forge "mysql-server=$VERSION"
  echo "$VERSION" >"$into/installed"
fi
echo "services: MySQL $VERSION present in $into"
