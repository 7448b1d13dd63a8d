"""Finds what would let the person's account control an isolated service, or keep that service from working."""

import os
import re
import shutil
import ssl
import stat
import sys
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final

from server.configuration.loader import Config, _secret_variables
from server.setup.backup.backup import named_paths
from server.setup.clients.moved_entries import Connection, wrapped_connections
from server.setup.installing.database_files import sqlite_files, tls_files
from server.setup.wrapping.hidden_home import PROGRAM_SUFFIXES
from server.setup.wrapping.known_servers import KUBECONFIG_SECRET

_CODE_OPTIONS: Final = ("--directory", "--project", "--prefix", "--from", "--with", "--with-editable", "--package")
_CODE_VARIABLES: Final = re.compile(
    r"(PYTHON|NODE_|CLASS|LD_LIBRARY_)?PATH|LD_PRELOAD|NODE_OPTIONS|PYTHONHOME|BASH_ENV"
)
_PATH: Final = re.compile(r"(?<![\w.:/~-])/[^\s:'\",;]+")


def obstacles(config: Config) -> Iterator[str]:
    """Yield sentences. This must run as the person, from the copy of Remit that the service will use."""
    mapped = re.findall(r"(?m) (/.*\.so[.\d]*)$", Path("/proc/self/maps").read_text())
    for path in filter(None, map(_changeable_part, (sys.executable, *sys.path, *mapped, *_openssl_files()))):
        yield f"Python would use {path}, which you can change. Install this Python version from your distribution."
        break
    for name in _secret_variables(config.settings.model_dump()):
        yield f"A service cannot read your variable {name}. Save that secret in the home, and name it with *_file."
    links = [path for path in config.home.rglob("*") if path.is_symlink()]
    for path in (*named_paths(config), *links):
        if path.is_symlink() or not path.resolve().is_relative_to(config.home.resolve()):
            yield f"{path} is outside the home or is a link. Copy the file into the home, and name it there."
    for name in _clusters_with_own_sign_in(config):
        yield (
            f"{name} signs in to its cluster with a program or token file of your account. Wrap it again with a "
            "context that contains a token or a client certificate."
        )
    for name, path in (*sqlite_files(config), *tls_files(config)):
        if path.resolve().is_relative_to(config.home.resolve()):
            yield f"{name} uses {path}, and the home will move. Move that file out, and wrap it again."
    servers = changeable_servers(config)
    for name, paths in servers.items():
        yield f"The server {name} runs code from {', '.join(paths)}, which you can change."
    if servers:
        yield "Install each such program as root, for example under /usr/local, and run `remit wrap NAME` with it."


def _clusters_with_own_sign_in(config: Config) -> Iterator[str]:
    """A copied context that names a plugin or a token file would let this account choose what the service uses."""
    for name in config.settings.intent:
        copies = (config.home.glob(f"secrets/{name}.{key}") for key in ("credential*", f"{KUBECONFIG_SECRET}*"))
        if any(re.search(rb'"(exec|tokenFile)": ', file.read_bytes()) for files in copies for file in files):
            yield name


def changeable_servers(config: Config) -> dict[str, list[str]]:
    """Return the servers that run code which this account can change, each with the paths to that code."""
    found = {
        name: list(dict.fromkeys(str(path) for path in map(_changeable_part, _code_paths(connection)) if path))
        for name, connection in wrapped_connections(config)
    }
    return {name: paths for name, paths in found.items() if paths}


def unreachable_paths(config: Config) -> Iterator[str]:
    """Yield a sentence for each file or folder that a server is given and this account cannot use."""
    for name, path in sqlite_files(config):
        if not all(os.access(each, os.R_OK | os.W_OK) for each in (path, path.parent)):
            yield f"{name} could not write {path} and its folder. Let the group remit-shared write both."
    for name, path in tls_files(config):
        if not os.access(path, os.R_OK):
            yield f"{name} could not read {path}. Move it to a folder of the group remit-shared."
    for name, connection in wrapped_connections(config):
        for text in (*connection.command[1:], *connection.env.values()):
            path = Path(text.rpartition("=")[2])
            if path.is_absolute() and os.path.lexists(Path(*path.parts[:2])) and ":" not in str(path):
                existing = next(each for each in (path, *path.parents) if os.path.exists(each))
                if not os.access(existing, os.R_OK if existing == path else os.W_OK):
                    yield f"The server {name} could not use {path}. Move it to a folder of the group remit-shared."


def _code_paths(connection: Connection) -> Iterator[str]:
    """Yield the program, its interpreter, and the scripts and projects that it is given."""
    words: Sequence[str] = connection.command
    folder = connection.directory or Path()
    for program in words[:1]:
        yield (found := str(folder / program) if "/" in program else shutil.which(program) or f"/usr/bin/{program}")
        if os.path.isfile(found) and os.access(found, os.R_OK):
            with open(found, "rb") as file:
                first = file.readline(256)
            yield from _PATH.findall(os.fsdecode(first[2:])) if first.startswith(b"#!") else ()
    for before, word in pairwise(words):
        option, _, value = word.partition("=") if word.startswith("-") else (before, "", word)
        if option == "-m" and any((folder / value).with_suffix(each).exists() for each in ("", ".py")):
            yield str(folder / value)
        for path in map(str, (folder / value, *_PATH.findall(word))):
            is_program = os.path.isfile(path) and (path.endswith(PROGRAM_SUFFIXES) or os.access(path, os.X_OK))
            if is_program or (option in _CODE_OPTIONS and os.path.exists(path)):
                yield path
    for name, value in connection.env.items():
        yield from _PATH.findall(value.replace(":", " ")) if _CODE_VARIABLES.fullmatch(name) else ()


def _openssl_files() -> tuple[str | Path, ...]:
    """A copy of Python still reads OpenSSL's settings and authorities from the original's folder."""
    paths = ssl.get_default_verify_paths()
    return paths.openssl_cafile, paths.openssl_capath, Path(paths.openssl_cafile).with_name("openssl.cnf")


def _changeable_part(named: str | Path) -> Path | None:
    """Return the file, or a folder above it or above a link on the way, that this account could replace."""
    path = Path(os.path.abspath(named))
    for part in (each for start in (path, Path(os.path.realpath(path))) for each in (start, *start.parents)):
        if os.path.exists(part):
            found = part.stat()
            is_protected = stat.S_ISDIR(found.st_mode) and found.st_mode & stat.S_ISVTX and part != path
            if found.st_uid == os.geteuid() or (
                os.access(part, os.W_OK) and not (is_protected and os.path.exists(path))
            ):
                return part
    return None
