"""Checks that Remit's packages are not shadowed by others of the same name or writable by other users."""

import os
import stat
from collections.abc import Iterator
from importlib import metadata, util
from pathlib import Path
from typing import Final

from execution.ports import Severity, Symptom
from execution.text.plurals import list_first

PACKAGES: Final = ("server", "adapters", "execution", "capabilities")
MIXED: Final = "packages_mixed"
"""This code stops all other checks, which would run code from another package."""
_WRITABLE_BY_OTHERS: Final = 0o022
LISTED_MAX: Final = 3


def check_packages() -> tuple[Symptom, ...]:
    """Check the packages that this process would load."""
    places = {name: found for name in PACKAGES if (found := _package_folder(name)) is not None}
    return (_check_package_origin(places), _check_package_permissions(places))


def _package_folder(name: str) -> Path | None:
    spec = util.find_spec(name)
    return None if spec is None or spec.origin is None else Path(spec.origin).resolve().parent


def _check_package_origin(places: dict[str, Path]) -> Symptom:
    parents = {place.parent for place in places.values()}
    if len(places) != len(PACKAGES) or len(parents) != 1:
        detail = ", ".join(f"{name} from {place.parent}" for name, place in places.items())
        fix = "Another package has the same name. Install Remit in its own environment, and unset PYTHONPATH."
        return Symptom(code=MIXED, severity=Severity.PROBLEM, detail=detail, fix=fix)
    (parent,) = parents
    if parent in _installed_places():
        return Symptom(code="packages_as_installed", detail=str(parent))
    how = "the working directory" if parent == Path.cwd() else "PYTHONPATH"
    fix = "Run the installed `remit` command with PYTHONPATH unset."
    detail = f"loaded from {parent} through {how}, not from the installed release"
    return Symptom(code="packages_shadowed", severity=Severity.WARNING, detail=detail, fix=fix)


def _installed_places() -> frozenset[Path]:
    """Where the installed distribution keeps its packages; an editable one keeps them where its source is."""
    try:
        found = metadata.distribution("remit")
    except metadata.PackageNotFoundError:
        return frozenset()
    named = [Path(str(found.locate_file(""))), *(Path(line) for line in _path_files(found))]
    return frozenset(place.resolve() for place in named)


def _path_files(found: metadata.Distribution) -> Iterator[str]:
    """Folders that the distribution's own .pth file puts on the path (site, "path configuration files")."""
    for file in found.files or ():
        if file.name.endswith(".pth") and os.path.exists(str(file.locate())):
            yield from (line.strip() for line in file.read_text().splitlines() if line.strip().startswith("/"))


def _check_package_permissions(places: dict[str, Path]) -> Symptom:
    open_ = sorted({str(path) for place in places.values() for path in _paths_writable_by_others(place)})
    if not open_:
        return Symptom(code="packages_protected", detail="only their owner and root can change them")
    detail = list_first(open_, LISTED_MAX)
    fix = "Run `chmod -R go-w` on these paths. Anyone who can change this code can read every credential."
    return Symptom(code="packages_writable", severity=Severity.WARNING, detail=detail, fix=fix)


def _paths_writable_by_others(place: Path) -> Iterator[Path]:
    """Yield modules that other users can modify, and parent folders through which they could be replaced."""
    for path in (*place.rglob("*.py"), *place.rglob("*/"), place, *place.parents):
        try:
            mode = os.lstat(path).st_mode
        except OSError:
            continue
        if mode & _WRITABLE_BY_OTHERS and not (stat.S_ISDIR(mode) and mode & stat.S_ISVTX) and not stat.S_ISLNK(mode):
            yield path
