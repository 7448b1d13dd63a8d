"""The choice that an undo leaves to its approver: to keep what the system changes by itself, or to have it put back.

An undo that meets such a change is rolled back with `choice_needed`, and previewed again. The approver changes the
choice by asking for another preview, so it is always part of what is signed.
"""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from execution.core.calls.check_fields import PreviewData
from execution.core.command import SagaState
from execution.core.events import canonical

PUT_BACK: Final = "put_back:"
"""Starts the reason with which a request is voided for another choice. The names follow as JSON."""
_CHOSEN: Final = ContextVar[frozenset[str] | None]("put_back", default=None)


@dataclass(frozen=True, slots=True)
class Choice:
    """A field that the system changes by itself during an undo, as a trigger does.

    Args:
        name: The field, such as `product.stock`. It is never erased, so it must not quote the system's content.
        values: For each object its name, the value before the undo, and what the system made of it.
        is_put_back: The undo puts back the values from before it. Otherwise it keeps the system's.
        is_sample: The choice also covers this field in objects that `values` does not list.
    """

    name: str
    values: Sequence[Sequence[str]]
    is_put_back: bool = False
    is_sample: bool = False


def choices_to_json(choices: Iterable[Choice]) -> str:
    """Return the text that a preview stores."""
    return canonical([asdict(choice) for choice in choices])


def choices_in(results: Iterable[Mapping[str, Any]]) -> tuple[Choice, ...]:
    """Return the choices in the results of a call's checks."""
    stored = (PreviewData.of(data).choices_json or "[]" for data in results)
    return tuple(Choice(**each) for text in stored for each in json.loads(text))


def merged_choices(choices: Iterable[Choice]) -> list[Choice]:
    """Join the choices of a plan's calls, so that each field is decided once."""
    merged: dict[str, Choice] = {}
    for choice in choices:
        first = merged.get(choice.name)
        merged[choice.name] = replace(first, values=[*first.values, *choice.values]) if first else choice
    return list(merged.values())


def put_back_reason(names: Collection[str]) -> str:
    """Return the reason that asks for a preview in which these fields are put back, and the others kept."""
    return PUT_BACK + canonical(sorted(names))


@contextmanager
def choosing(saga: SagaState) -> Iterator[None]:
    """Give the previews that run inside it the approver's latest choice."""
    reasons = [approval.reason or "" for approval in saga.approvals]
    latest = next((reason for reason in reversed(reasons) if reason.startswith(PUT_BACK)), None)
    previous = _CHOSEN.get()
    _CHOSEN.set(None if latest is None else frozenset(json.loads(latest.removeprefix(PUT_BACK))))
    try:
        yield
    finally:
        _CHOSEN.set(previous)  # a token would fail if another context closes the coroutine


def chosen_names() -> frozenset[str] | None:
    """Return the fields to put back, or None unless the approver has asked for this preview."""
    return _CHOSEN.get()
