"""What a lock pins, and what the pinned distributions require in turn, on every system that the locks are for."""

import re
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from importlib import metadata
from itertools import product
from typing import Any, Final

from packaging.markers import default_environment
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.repo.tree import text

HASH: Final = re.compile(r"--hash=sha256:([0-9a-f]{64})")
SYSTEMS: Final = (
    {"sys_platform": "linux", "platform_system": "Linux", "os_name": "posix"},
    {"sys_platform": "darwin", "platform_system": "Darwin", "os_name": "posix"},
    {"sys_platform": "win32", "platform_system": "Windows", "os_name": "nt"},
)
PYTHONS: Final = ("3.14", "3.15")
Environment = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Pin:
    requirement: Requirement
    hashes: tuple[str, ...]

    @property
    def version(self) -> str:
        (pinned,) = self.requirement.specifier
        return pinned.version


def pins(path: str) -> dict[str, Pin]:
    """By normal name."""
    found: dict[str, Pin] = {}
    for entry in re.split(r"\n(?=\S)", text(path)):
        head, *rest = entry.split("\\\n")
        requirement = Requirement(head)
        found[canonicalize_name(requirement.name)] = Pin(requirement, tuple(HASH.findall("".join(rest))))
    return found


def environments() -> Iterator[Environment]:
    here = {name: str(value) for name, value in default_environment().items()}
    for system, python in product(SYSTEMS, PYTHONS):
        yield here | system | {"python_version": python, "python_full_version": f"{python}.0"}


def holds(requirement: Requirement, environment: Environment, extras: Iterable[str] = ()) -> bool:
    """Whether it counts there, for a distribution that is wanted with those extras."""
    marker = requirement.marker
    return marker is None or any(marker.evaluate({**environment, "extra": extra}) for extra in ("", *extras))


@cache
def requirements_of(name: str) -> tuple[Requirement, ...]:
    """What an installed distribution asks for; nothing of one that is not installed here."""
    try:
        return tuple(map(Requirement, metadata.requires(name) or ()))
    except metadata.PackageNotFoundError:
        return ()


def needed(wanted: Iterable[Requirement], environment: Environment) -> Iterator[Requirement]:
    """All of it there, and whatever that needs in turn."""
    waiting = [each for each in wanted if holds(each, environment)]
    seen: set[tuple[str, frozenset[str]]] = set()
    while waiting:
        requirement = waiting.pop()
        yield requirement
        extras = frozenset(requirement.extras)
        if (requirement.name, extras) in seen:
            continue
        seen.add((requirement.name, extras))
        waiting += [each for each in requirements_of(requirement.name) if holds(each, environment, extras)]


def project() -> Mapping[str, Any]:
    """pyproject.toml."""
    return tomllib.loads(text("pyproject.toml"))


def declared(lock: str) -> list[Requirement]:
    """What that lock is made from."""
    found = project()
    building = [line for line in text("build-requirements.in").splitlines() if not line.startswith("#")]
    names = [*found["project"]["dependencies"], *building]
    if lock == "requirements-dev.lock":
        extras = found["project"]["optional-dependencies"].values()
        names += [*found["dependency-groups"]["dev"], *(name for extra in extras for name in extra)]
    return [Requirement(name) for name in names]
