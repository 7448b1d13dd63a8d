"""Recognizes a call that sends an email by its arguments, so that a page can show it as its reader gets it."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from server.operations.approvals.fields import exact_rows

_RECIPIENTS: Final = ("to", "cc", "bcc")
_BODIES: Final = ("text", "body")


@dataclass(frozen=True, slots=True, kw_only=True)
class Mail:
    """An email. `others` has the remaining arguments, so that none is left out."""

    headers: Sequence[tuple[str, str]]
    text: str
    others: Sequence[tuple[str, str]]


def mail_of(arguments: Mapping[str, Any], results: Iterable[Mapping[str, Any]] = ()) -> Mail | None:
    """Return None unless the call has addresses, a subject and one text. A check's result may name the sender."""
    bodies = [name for name in _BODIES if isinstance(arguments.get(name), str)]
    recipients = {name: found for name in _RECIPIENTS if (found := _addresses(arguments.get(name)))}
    if "to" not in recipients or len(bodies) != 1 or not _is_line(arguments.get("subject")):
        return None
    senders = [each["from"] for each in results if _addresses(each.get("from")) and "from" not in arguments]
    headers = [
        *(("From", str(sender)) for sender in senders[:1]),
        *((name.capitalize(), addresses) for name, addresses in recipients.items()),
        ("Subject", arguments["subject"]),
    ]
    others = {name: value for name, value in arguments.items() if name not in (*recipients, *bodies, "subject")}
    return Mail(headers=headers, text=arguments[bodies[0]], others=list(exact_rows(others)) if others else [])


def _addresses(value: object) -> str:
    """Join a value's addresses, or return an empty string if it is something else."""
    items: list[Any] = value if isinstance(value, list) else [value]
    return ", ".join(items) if all(_is_line(each) and "@" in each for each in items) else ""


def _is_line(value: object) -> bool:
    """A line break could imitate another header."""
    return isinstance(value, str) and len(value.splitlines()) == 1
