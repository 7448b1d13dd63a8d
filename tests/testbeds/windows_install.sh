#!/usr/bin/env bash
# Usage: windows_install.sh FOLDER, from the root of the repository.
# Installs Wine, Windows' Python and this checkout of Remit. FOLDER/python then starts that interpreter.
# Needs root, Debian, micromamba and uv (or its path in UV).
set -euo pipefail
into=$(realpath -m "$1")
version=$(cat .python-version)
mkdir -p "$into"
export WINEPREFIX=$into/prefix WINEDEBUG=-all WINEDLLOVERRIDES="mscoree,mshtml="

# Extensions written in Rust need ProcessPrng, which Wine 8 lacks. RtlGenRandom has the same signature.
add_random_function() (
  cd "$into"
  printf '.globl DllMain\nDllMain: movl $1, %%eax\nret\n' | x86_64-w64-mingw32-as -o entry.o
  printf 'EXPORTS\nProcessPrng = advapi32.SystemFunction036\n' >exports.def
  x86_64-w64-mingw32-ld --shared -e DllMain entry.o exports.def -o prefix/drive_c/windows/system32/bcryptprimitives.dll
)

if [ ! -x "$into/python" ]; then
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends wine wine64 binutils-mingw-w64-x86-64 >/dev/null
  rm -rf "$into/env"
  micromamba create --quiet --yes --prefix "$into/env" --platform win-64 --override-channels --channel conda-forge "python=$version"
  wine winecfg -v win10 </dev/null >"$into/wine.log" 2>&1
  add_random_function
  # This extension calls VariantToString, which Wine 8 lacks too. Python's `platform` works without it.
  rm "$into/env/DLLs/_wmi.pyd"
  # Under Wine, Python does not start if its output goes to a file.
  cat >"$into/python" <<SCRIPT
#!/bin/bash
WINEPREFIX="$WINEPREFIX" WINEDEBUG=-all exec wine "$into/env/python.exe" "\$@" > >(cat) 2> >(cat >&2)
SCRIPT
  chmod +x "$into/python"
fi

install=("${UV:-uv}" pip install --quiet --no-deps --python-platform windows --python-version "$version" --target "$into/env/Lib/site-packages")
"${install[@]}" --require-hashes --only-binary=:all: -r requirements.lock
"${install[@]}" --reinstall .
