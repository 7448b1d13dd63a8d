#!/usr/bin/env bash
# Unpacks the WordPress of a Debian suite and its default theme into a cache folder, for wordpress_up.sh.
# Usage: wordpress_download.sh [SUITE=trixie]     `sid` has the current release. Remove its folder to get a newer one.
# The packages come from the Debian mirror that apt already uses. apt runs with a private state, so the machine's own
# sources and installed packages do not change. Idempotent.
set -euo pipefail

SUITE=${1:-trixie}
PACKAGES=(wordpress wordpress-theme-twentytwentyfive)
KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

if [ "$(id -u)" = 0 ]; then CACHE=/var/cache/remit; else CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/remit; fi
TARGET=$CACHE/wordpress-$SUITE
if [ -f "$TARGET/wp-load.php" ]; then
  echo "services: WordPress present in $TARGET"
  exit
fi

mkdir -p "$CACHE"
WORK=$(mktemp -d "$CACHE/wordpress-download.XXXXXX")
trap 'rm -rf "$WORK"' EXIT
cd "$WORK"
mkdir -p lists/partial cache root
PRIVATE=(-o "Dir::State::Lists=$WORK/lists" -o "Dir::Cache=$WORK/cache" -o Dir::State::Status=/dev/null
  -o "APT::Sandbox::User=$(id -un)" -o Acquire::Languages=none -o Acquire::Retries=3)

mirror() { # APT_OPTION...
  apt-get "$@" indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | sed -n 1p
}

MIRROR=$(mirror)
if [ -z "$MIRROR" ]; then # container images often have no package lists
  apt-get "${PRIVATE[@]}" -qq update
  MIRROR=$(mirror "${PRIVATE[@]}")
fi
if [ -z "$MIRROR" ]; then
  echo "services: WordPress comes from Debian, but apt's sources have no Debian mirror" >&2
  exit 1
fi

echo "deb [signed-by=$KEYRING] $MIRROR $SUITE main" >sources.list
PRIVATE+=(-o "Dir::Etc::SourceList=$WORK/sources.list" -o Dir::Etc::SourceParts=-)
apt-get "${PRIVATE[@]}" -qq --error-on=any update
# Debian replaces the libraries that WordPress bundles with links into other packages.
mapfile -t LIBRARIES < <(apt-cache "${PRIVATE[@]}" depends --important wordpress |
  sed -nE 's/.*Depends: (libjs-.*|libphp-.*|php-getid3)$/\1/p')
apt-get "${PRIVATE[@]}" -qq download "${PACKAGES[@]}" "${LIBRARIES[@]}"
for package in *.deb; do dpkg-deb -x "$package" root; done

find root -type l -lname '/*' | while read -r link; do ln -sfn "$WORK/root$(readlink "$link")" "$link"; done
find root -xtype l -delete # links to the configuration and to optional packages
cp -rL root/usr/share/wordpress site
mv -T site "$TARGET" # last, so that a folder with this name is complete
echo "services: WordPress $(dpkg-deb -f wordpress_*.deb Version) installed in $TARGET"
