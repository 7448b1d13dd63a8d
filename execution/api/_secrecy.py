"""Judges whether a column or a setting holds secrets, from its name and a sample of its values."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum

from execution.api._credentials import find_secrets


class Secrecy(Enum):
    """Whether a column or a setting holds secrets."""

    ORDINARY = "ordinary"
    UNSURE = "unsure"
    SECRET = "secret"  # noqa: S105 - not a password


@dataclass(frozen=True)
class Judgment:
    """The result of `judge_values`. The reason is a short phrase that never quotes a value."""

    secrecy: Secrecy
    reason: str


def judge_values(name: str, values: Iterable[str], *, container: str = "", is_key: bool = False) -> Judgment:
    """Judge a column or a setting by its name and by the format and randomness of its values.

    Args:
        name: The name of the column or setting.
        values: A sample of its values, which may be empty.
        container: The name of its table.
        is_key: Whether it is a primary or a foreign key.
    """
    if re.search(r"(password|secret|token)$", name.lower()):
        return Judgment(Secrecy.SECRET, "named like a secret")
    if any(find_secrets(value, name=name) for value in values):
        return Judgment(Secrecy.SECRET, "holds credentials")
    return Judgment(Secrecy.ORDINARY, "no sign of a secret")
