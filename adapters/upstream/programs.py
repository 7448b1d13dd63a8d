"""Finds a server's program and its interpreter outside the shell that wrapped it, and after an upgrade of Node."""

import glob
import os
import re
import shutil
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

LAUNCHERS: Final = frozenset({"bun", "bunx", "deno", "node", "npm", "npx", "pipx", "pnpm", "pnpx", "uv", "uvx", "yarn"})
_RUNTIME_VERSION: Final = re.compile(
    r"(?P<before>.*/(?:(?:node|nodejs|node-versions|node@\d+|\.?nvm|\.nodenv/versions|bun|deno|uv)/|node-))"
    r"v?\d+(?:[._]\d+)*(?P<after>(?:[/-].*)?)"
)
"""The folder of one version, as nvm, fnm, asdf, mise, Volta and Homebrew name it."""
_SCRIPT_BYTES_READ: Final = 4096


def current_program(program: str, search_path: str) -> str:
    """Return the program, or what has replaced it. Other versioned folders are not searched: they may be pinned."""
    if not os.path.isabs(program) or os.path.exists(program):
        return program
    name = os.path.basename(program)
    by_name = shutil.which(name, path=search_path) if name in LAUNCHERS or _RUNTIME_VERSION.fullmatch(program) else None
    return _newest_version(program) or by_name or program


def search_path_for(program: str, folders: Sequence[str], inherited: str) -> str:
    """Return PATH with those folders first, and with the program's own if it holds the interpreter."""
    own = os.path.dirname(program)
    needs_own = os.path.isabs(own) and any(shutil.which(name, path=own) for name in programs_named_in(program))
    current = [folder if os.path.isdir(folder) else _newest_version(folder) for folder in folders]
    is_missing = own not in inherited.split(os.pathsep) and (needs_own or os.path.basename(program) in LAUNCHERS)
    return os.pathsep.join(filter(None, [own if is_missing else None, *current, inherited]))


def programs_named_in(program: str) -> list[str]:
    """Return the programs that a script looks up in PATH: its interpreter, and the launchers that a shell runs."""
    with suppress(OSError), open(program, "rb") as file:
        first, _, rest = os.fsdecode(file.read(_SCRIPT_BYTES_READ)).partition("\n")
        interpreter = re.match(r"#!\s*\S*/env\s+(?:-\S+\s+|\w+=\S*\s+)*(\S+)", first)
        is_shell = re.match(r"#!.*\b(?:ba|da|z)?sh\b", first)
        return [*(interpreter.groups() if interpreter else ()), *(launchers_in(rest) if is_shell else ())]
    return []


def launchers_in(script: str) -> list[str]:
    return [word for word in re.findall(r"[\w./-]+", script) if word in LAUNCHERS]


def _newest_version(path: str) -> str | None:
    if not (found := _RUNTIME_VERSION.fullmatch(path)):
        return None
    candidates = glob.glob(f"{glob.escape(found['before'])}[v0-9]*{glob.escape(found['after'])}")
    return max(candidates, key=lambda each: list(map(int, re.findall(r"\d+", each))), default=None)
