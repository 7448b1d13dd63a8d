"""The screen on which a person decides: who asks for what, then the text or what would change, then how to answer.

Everything that the approved hash covers is on it; digests and ids, which say nothing to people, only where the whole is
asked for. What differs from what is live is shown field by field.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from rich.console import RenderableType
from rich.table import Table

from execution.admission.repeat import proposed_by
from execution.text.timestamps import age
from execution.views.status import approval_of
from server.admin.approvals import FOR_MACHINES, Shown, named
from server.admin.diff import shortened
from server.agent_api.results import moment
from server.cli.html_text import as_read
from server.cli.output import fields, line

_ASKS: Final = {
    "first": "to publish a new article",
    "update": "to publish over what is live",
    "republish": "to publish again what was taken down",
    "withdraw": "to take an article down",
    "provision": "to open a customer's service",
}
_IN_WORDS: Final = frozenset({"article_id", "version", "site", "target.mode"})
"""What is said in a sentence instead."""
_CHANGES: Final = {"+": "green", "-": "red", "@": "dim"}


def rendered(shown: Shown, *, whole: bool, now_ms: int, held: str | None = None) -> list[RenderableType]:
    """For a person. held: until when a freeze window lets nothing go live."""
    approval, subject = shown.approval, shown.subject
    does, article = subject.get("target", {}).get("mode", "your approval"), _article(subject)
    left_s = (shown.deadline_ms - now_ms) / 1000
    facts = [
        ("article", None if whole else article),
        ("when", shown.unauthorized or _when(subject, held)),
        *shown.facts(() if whole else FOR_MACHINES | (_IN_WORDS if article else set())),
        ("given", approval_of(shown.saga).progress),
        ("expires", f"{f'in {age(left_s)}' if left_s > 0 else 'deadline passed'}, {moment(shown.deadline_ms)}"),
        ("hash", approval.content_hash),
    ]
    told = [part for name in shown.changes() for part in _changed(shown, name, whole=whole)]
    return [
        line(f"{proposed_by(shown.saga.root)} asks {_ASKS.get(does, f'for {does}')}:\n", "bold"),
        fields(facts),
        *told,
        *_content(shown, whole=whole),
        line(""),
    ]


def _when(subject: Mapping[str, Any], held: str | None) -> str | None:
    """What is scheduled says so itself."""
    if held:
        return f"once it is approved, and not before a freeze window ends: {held}"
    return None if subject.get("publish_at") else "as soon as it is approved"


def _article(subject: Mapping[str, Any]) -> str | None:
    """Which one it is, where the subject says all of it."""
    article, version, site = map(subject.get, ("article_id", "version", "site"))
    return f"{article} version {version} on {site}" if article and version and site else None


def answers(shown: Shown, options: Iterable[str], *, whole: bool) -> list[RenderableType]:
    """What to type next. options: of every command here; whole: it was shown whole."""
    approval = shown.approval
    approve = [f"remit approve {approval.root_id}", f"--hash {approval.content_hash}", *options]
    reject = [f"remit reject {approval.root_id}", "--because other --reason 'what is wrong'", *options]
    folded = [" \\\n    ".join(words) for words in (approve, reject)]
    return [
        line("To approve exactly this:", "bold"),
        line(f"  {folded[0]}"),
        line("To say no (`remit reject --help` lists what it can be):", "bold"),
        line(f"  {folded[1]}"),
        *([] if whole else [line("Its source, and the digests and ids that the hash covers too: --full", "dim")]),
    ]


def _content(shown: Shown, *, whole: bool) -> Iterator[RenderableType]:
    """A text that is new is read, and a change of what is live looked at in its source."""
    if shown.live is None and not shown.proposed:
        return
    if shown.live is None and not whole:
        yield line("\nContent (nothing is live):", "bold")
        yield _quoted(shortened(as_read(shown.proposed), whole=False), {})
        return
    heading = "Content (nothing is live):" if shown.live is None else "Content, compared with what is live:"
    yield line(f"\n{heading}", "bold")
    yield _quoted(shown.diff(whole=whole) or ["(no difference)"])


def _changed(shown: Shown, name: str, *, whole: bool) -> Iterator[RenderableType]:
    yield line(f"\n{named(name).capitalize()}, compared with what is live:", "bold")
    yield _quoted(shown.difference(name, whole=whole))


def _quoted(lines: Iterable[str], styles: Mapping[str, str] = _CHANGES) -> Table:
    """Words of others, behind a bar: also where a line is folded, they never stand where ours do."""
    drawn = Table(box=None, pad_edge=False, show_header=False, padding=(0, 1, 0, 0))
    drawn.add_column()
    drawn.add_column(overflow="fold")
    for text in lines:
        drawn.add_row("  |", line(text, styles.get(text[:1], "")))
    return drawn
