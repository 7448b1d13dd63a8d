"""Where an upgrade keeps its copy of the journal, which no erasure reaches and nothing expires."""

from pathlib import Path
from typing import Final

_FOLDER: Final = "backups"
_PREFIX: Final = "remit-schema-"


def new_copy_path(home: Path, version: str, stamp: str) -> Path:
    return home / _FOLDER / f"{_PREFIX}{version}-{stamp}.db"


def upgrade_copies(home: Path) -> list[Path]:
    return sorted((home / _FOLDER).glob(f"{_PREFIX}*.db"))


def describe_copies(copies: list[Path]) -> str:
    return f"These copies of the journal from upgrades were not erased: {', '.join(map(str, copies))}."


def delete_copy(copy: Path) -> None:
    """Opening a copy can leave a log beside it. Raises OSError."""
    for suffix in ("-wal", "-shm", ""):
        Path(f"{copy}{suffix}").unlink(missing_ok=True)
