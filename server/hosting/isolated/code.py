"""Copies this installation of Remit and its dependencies to a folder that only root can change."""

import os
import re
import shutil
import stat
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from importlib import metadata, util
from pathlib import Path
from typing import Final

from server.exits import CommandFailed

PACKAGES: Final = ("remit", "_remit", "server", "capabilities", "execution", "adapters")
_VERSION: Final = f"python{sys.version_info.major}.{sys.version_info.minor}"
_UNUSED: Final = ("site-packages", "test", "include", "share")
_STEPS: Final = "server.hosting.isolated.steps"
_STEPS_UP_TO_0_13: Final = "server._isolated.steps"


def copy_code(target: Path) -> None:
    """Create a virtual environment with `bin/python` and `bin/remit`. Raises CommandFailed, OSError."""
    target.mkdir(mode=0o755, parents=True)
    run_as_root(_interpreter(target), "-I", "-m", "venv", "--without-pip", target)
    libraries = target / "lib" / _VERSION / "site-packages"
    for source, name in _files_to_copy():
        (libraries / name).parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        _copy_file(source, libraries / name)
    (target / "bin/remit").write_text(f"#!{target}/bin/python -I\nfrom remit.__main__ import main\n\nmain()\n")
    (target / "bin/remit").chmod(0o755)
    # The service cannot write bytecode here. A file that does not compile is one that it never imports.
    subprocess.run([target / "bin/python", "-I", "-m", "compileall", "-qq", "-j0", libraries], check=False)  # noqa: S603 (our copy)


def steps_module(code: Path) -> str:
    """Return the name of `steps` in a copy, which has the release and the Python of the service's last installation."""
    earlier_file = f"lib/python*/site-packages/{_STEPS_UP_TO_0_13.replace('.', '/')}.py"
    return _STEPS_UP_TO_0_13 if any(code.glob(earlier_file)) else _STEPS


def run_as_root(*command: str | Path) -> None:
    """Raises CommandFailed."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, cwd="/", check=False)  # noqa: S603 (fixed programs)
    if done.returncode:
        raise CommandFailed("isolation_failed", f"`{Path(command[0]).name}` failed: {done.stderr.strip()}")


def _interpreter(target: Path) -> Path:
    """Use a system Python of this version. Without one, as with uv's own Pythons, copy this one."""
    for folder in (Path(sys.base_prefix, "bin"), Path("/usr/bin"), Path("/usr/local/bin")):
        if (program := (folder / _VERSION).resolve()).exists() and all(
            map(_only_root_changes, (program, *program.parents))
        ):
            return program
    shutil.copytree(sys.base_prefix, target / "python", ignore=_not_copied, copy_function=_copy_file)
    for copied, _, _ in os.walk(target / "python"):
        os.chmod(copied, 0o755)  # noqa: S103 (the service must read its code)
    return target / "python/bin" / _VERSION


def _not_copied(folder: str, names: list[str]) -> list[str]:
    """Dangling links are found here, because `ignore_dangling_symlinks` also drops a library's relative links."""
    return [name for name in names if name in _UNUSED or not Path(folder, name).exists()]


def _only_root_changes(path: Path) -> bool:
    found = path.stat()
    return found.st_uid == 0 and not found.st_mode & 0o022 and bool(found.st_mode & stat.S_IXOTH)


def _copy_file(source: str | Path, target: str | Path) -> None:
    shutil.copyfile(source, target)
    found = os.stat(source)
    os.chmod(target, 0o755 if found.st_mode & stat.S_IXUSR else 0o644)
    os.utime(target, ns=(found.st_atime_ns, found.st_mtime_ns))  # keeps its bytecode valid


def _files_to_copy() -> Iterator[tuple[Path, Path]]:
    """Remit's own packages are found by import, because an editable installation does not list their files."""
    for spec in filter(None, map(util.find_spec, PACKAGES)):
        folder = Path(spec.origin or "").parent
        yield from ((path, path.relative_to(folder.parent)) for path in folder.rglob("*") if path.is_file())
    for distribution in _needed_distributions():
        for name in distribution.files or ():
            source = Path(str(distribution.locate_file(name)))
            if name.parts[0] not in ("..", *PACKAGES) and name.suffix != ".pth" and source.is_file():
                yield source, Path(name)


def _needed_distributions() -> list[metadata.Distribution]:
    """Return Remit, the installed intents, and whatever is installed of their requirements."""
    plugins = [each.dist.name for each in metadata.entry_points(group="remit.intents") if each.dist]
    waiting, seen, found = [(name, "") for name in ("remit", *plugins)], set(), {}
    with suppress(metadata.PackageNotFoundError):
        waiting += [("remit", extra) for extra in metadata.metadata("remit").get_all("Provides-Extra") or ()]
    while waiting:
        if (wanted := waiting.pop()) in seen:
            continue
        seen.add(wanted)
        with suppress(metadata.PackageNotFoundError):
            distribution = metadata.distribution(wanted[0])
            found[distribution.name] = distribution
            for requirement in distribution.requires or ():
                only_for = re.findall(r"""extra\s*==\s*["']([^"']+)""", requirement)
                named = re.match(r"([\w.-]+)\s*(?:\[([^\]]*)\])?", requirement)
                if named and (not only_for or wanted[1] in only_for):
                    waiting += [(named[1], extra.strip()) for extra in ("", *(named[2] or "").split(","))]
    return list(found.values())
