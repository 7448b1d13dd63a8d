"""Finds the release of the package that a server's command runs, from the command and the installed files.

A server's handshake cannot be used, because many report the same version in every release.
"""

import hashlib
import json
import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from importlib.metadata import distributions
from pathlib import Path
from typing import Final

_PINNED: Final = re.compile(r"(?:--[\w-]+=)?(?P<name>.+?)(?:@|==|:)v?(?P<version>\d+\.\d+\.\d+)")
_MANIFEST_LEVELS_MAX: Final = 4


def package_version(packages: Collection[str], command: Sequence[str], directory: Path, env: Mapping[str, str]) -> str:
    """Return the version, or an empty string if it is not known. If several could run, the oldest is returned."""
    pins = (found for found in map(_PINNED.fullmatch, command) if found and found["name"] in packages)
    if pin := next(pins, None):
        return pin["version"]
    found = [version for word in command for version in _installed_at(directory / word, packages)]
    if command and Path(command[0]).stem == "npx":
        found += [
            version for word in command[1:] for version in _run_by_npx(word, packages, command[0], directory, env)
        ]
    return min(found, key=version_key, default="")


def version_key(version: str) -> tuple[int, ...]:
    """Return a value by which versions sort."""
    return tuple(map(int, re.findall(r"\d{1,12}", version)))


def _installed_at(path: Path, packages: Collection[str]) -> Iterator[str]:
    """Yield the version if the path is a program of one of the packages."""
    if not os.path.isfile(path):
        return
    program = path.resolve()
    for folder in program.parents[:_MANIFEST_LEVELS_MAX]:
        yield from _npm_version(folder, packages)
    if program.name in packages:
        libraries = [str(each) for each in program.parent.parent.glob("lib/python*/site-packages")]
        yield from (each.version for each in distributions(name=program.name, path=libraries))
        if program.parent.name == ".bin":  # some package managers write a script there instead of a link
            yield from (version for name in packages for version in _npm_version(program.parents[1] / name, packages))


def _run_by_npx(
    spec: str, packages: Collection[str], npx: str, directory: Path, env: Mapping[str, str]
) -> Iterator[str]:
    """npx takes a package from the project, from the global folder, or from a cache folder named by the spec's hash."""
    name = spec[:1] + spec[1:].partition("@")[0]
    if name not in packages:
        return
    cache = Path(env.get("npm_config_cache") or env.get("NPM_CONFIG_CACHE") or Path.home() / ".npm")
    folders = [cache / "_npx" / hashlib.sha512(spec.encode()).hexdigest()[:16]]
    if spec == name:
        folders += [directory, *directory.parents, Path(npx).parent.parent / "lib"]
    for folder in folders:
        yield from _npm_version(folder / "node_modules" / name, packages)


def _npm_version(folder: Path, packages: Collection[str]) -> Iterator[str]:
    with suppress(OSError, ValueError):
        match json.loads((folder / "package.json").read_bytes()):
            case {"name": str(name), "version": str(version)} if name in packages and version_key(version):
                yield version
