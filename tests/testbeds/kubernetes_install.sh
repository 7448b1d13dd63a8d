#!/usr/bin/env bash
# Installs a Kubernetes control plane, kubectl and Helm from conda-forge's packages. It needs no conda client.
# Idempotent. `installed` is written last, so an interrupted install is redone.
set -euo pipefail

CHANNEL=https://conda.anaconda.org/conda-forge/linux-64
PACKAGES="\
0ecaf7feef2caa0eb0d9f7fb5054c40a54d269167020ec870f8697617361e8a4 etcd-3.4.16-ha8f183a_0.tar.bz2
631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907 kubernetes-server-1.34.3-h6950dcc_0.conda
1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e kubernetes-client-1.34.3-h6950dcc_0.conda
3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b kubernetes-helm-4.2.0-h519d9b9_0.conda"
if [ "$(id -u)" = 0 ]; then cache=/var/cache/remit; else cache=${XDG_CACHE_HOME:-$HOME/.cache}/remit; fi
into=$cache/kubernetes

if [ "$(uname -sm)" != "Linux x86_64" ]; then
  echo "services: Kubernetes was not installed, because its packages are for Linux on x86-64." >&2
  exit 0
fi
if [ "$(cat "$into/installed" 2>/dev/null)" != "$PACKAGES" ]; then
  umask 022
  rm -rf "$into/download"
  mkdir -p "$into/download"
  cd "$into/download"
  while read -r sha256 package; do
    curl --fail --silent --show-error --location --retry 3 --output "$package" "$CHANNEL/$package"
    echo "$sha256  $package" | sha256sum --check --quiet
    case $package in
      *.conda) unzip -p "$package" 'pkg-*.tar.zst' | tar --extract --zstd --no-same-owner ;;
      *) tar --extract --bzip2 --no-same-owner --file "$package" ;;
    esac
  done <<<"$PACKAGES"
  mv bin/{etcd,kube-apiserver,kube-controller-manager,kubectl,helm} "$into"
  cd "$into"
  rm -rf download
  echo "$PACKAGES" >installed
fi
echo "services: Kubernetes present in $into"
