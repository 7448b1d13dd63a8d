"""The terminal approval screen: the request, the content or its diff, cautions, and the commands to decide.

Every signed field is shown; digests and IDs appear only with `--full`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from rich.console import RenderableType
from rich.padding import Padding
from rich.table import Table

from execution.admission.repeat import proposed_by
from execution.text.timestamps import age
from execution.views.status import approval_of
from server.admin._argument_layout import Block
from server.admin._revisions import Revision
from server.admin.approvals import FOR_MACHINES, SHOWN_SEPARATELY, CustomShown, Shown, named
from server.admin.diff import shortened
from server.admin.html_text import as_read
from server.agent_api.results import moment
from server.cli.output import fields, line

_ASKS: Final = {
    "first": "to publish a new article",
    "edit": "to edit an existing post",
    "draft": "to save a draft",
    "publish_draft": "to publish an existing post that is not public",
    "update": "to update a live article",
    "take_over": "to take over and replace an existing article",
    "recreate": "to republish an article that was deleted in WordPress",
    "republish": "to republish a withdrawn article or publish a saved draft",
    "withdraw": "to withdraw an article",
    "provision": "to provision a customer's service",
}
_IN_WORDS: Final = frozenset({"article_id", "version", "site", "target.mode"})
"""Fields that the heading and the `article` row already show."""
_CHANGES: Final = {"+": "green", "-": "red", "@": "dim"}


def rendered(
    shown: Shown, *, whole: bool, now_ms: int, held: str | None = None, revision: Revision | None = None
) -> list[RenderableType]:
    """Render the request. `held` is the end of a freeze window that would delay it."""
    approval, subject = shown.approval, shown.subject
    does, article = shown.action or "your approval", _article(subject)
    left_s = (shown.deadline_ms - now_ms) / 1000
    facts = [
        ("article", None if whole else article),
        ("when", shown.unauthorized or _when(subject, held)),
        *shown.facts(() if whole else FOR_MACHINES | SHOWN_SEPARATELY | (_IN_WORDS if article else set())),
        ("rules", approval.reason),
        ("approved by", approval_of(shown.saga).progress),
        ("expires", f"{f'in {age(left_s)}' if left_s > 0 else 'deadline passed'}, {moment(shown.deadline_ms)}"),
        ("hash", approval.content_hash),
    ]
    told = [part for name in shown.changes() for part in _changed(shown, name, whole=whole)]
    if isinstance(shown, CustomShown):
        told += _custom(shown, now_ms)
    return [
        line(f"{proposed_by(shown.saga.root)} asks {_ASKS.get(does, f'for {does}')}:\n", "bold"),
        fields(facts),
        *told,
        *_content(shown, whole=whole),
        *(_revision(revision, whole=whole) if revision else ()),
        *_cautions(shown),
        line(""),
    ]


def _revision(revision: Revision, *, whole: bool) -> Iterator[RenderableType]:
    yield line(f"\n{revision.heading} ({revision.rejection.root_id}):", "bold")
    yield _quoted(f"Comment: {revision.rejection.reason}".splitlines(), {})
    for name, diff in revision.diffs(whole=whole).items():
        yield _quoted([f"{name}:", *diff])
    if revision.note:
        yield line(revision.note, "yellow")


def _custom(shown: CustomShown, now_ms: int) -> Iterator[RenderableType]:
    """The diff follows the arguments, so that a long text cannot scroll it out of view."""
    for block in shown.blocks():
        yield from _block(block)
    if diff := shown.diff(whole=True):
        yield from (line("\nChanges to the current value:", "bold"), _quoted(diff))
    if shown.recent:
        yield line("\nRecent calls of this tool:", "bold")
    for each in shown.recent:
        yield line(f"  {each.command_id}, {age((now_ms - each.created_at_ms) / 1000)} ago, {each.state}")
        yield _quoted([" ".join(each.title.split())], {})


def _block(block: Block) -> Iterator[RenderableType]:
    yield line(f"\n{block.heading}:", "bold")
    if block.lines:
        yield _quoted(block.lines, {})
    elif block.columns:
        drawn = Table(box=None, pad_edge=False)
        for name in block.columns:
            drawn.add_column(line(name), overflow="fold")
        for row in block.rows:
            drawn.add_row(*map(line, row))
        yield Padding.indent(drawn, 2)
    else:
        yield fields((f"  {name}", value) for name, value in block.rows)


def _when(subject: Mapping[str, Any], held: str | None) -> str | None:
    """Say when the change takes effect. A scheduled time has its own row."""
    if held:
        return f"once it is approved, and not before a freeze window ends: {held}"
    return None if subject.get("publish_at") else "as soon as it is approved"


def _article(subject: Mapping[str, Any]) -> str | None:
    """Name the article, if the subject is one."""
    article, version, site = map(subject.get, ("article_id", "version", "site"))
    return f"{article} version {version} on {site}" if article and version and site else None


def answers(shown: Shown, options: Iterable[str], *, whole: bool) -> list[RenderableType]:
    """Render the approve and reject commands. `options` are appended to both."""
    approval, source = shown.approval, "the HTML and " if shown.proposed else ""
    approve = [f"remit approve {approval.root_id}", f"--hash {approval.content_hash}", *options]
    reject = [f"remit reject {approval.root_id}", "--because other --reason 'what is wrong'", *options]
    folded = [" \\\n    ".join(words) for words in (approve, reject)]
    return [
        line("To approve exactly this:", "bold"),
        line(f"  {folded[0]}"),
        line("To reject (`remit reject --help` lists the reasons):", "bold"),
        line(f"  {folded[1]}"),
        line("To have the agent revise it, use `remit request-changes`."),
        *([] if whole else [line(f"Use --full to see {source}all signed fields.", "dim")]),
    ]


def _content(shown: Shown, *, whole: bool) -> Iterator[RenderableType]:
    """Show new content as text and an update as a diff. With `whole`, show the source."""
    if shown.live is None and not shown.proposed:
        return
    if shown.live is None and not whole:
        yield line("\nContent (new):", "bold")
        yield _quoted(shortened(as_read(shown.proposed), whole=False), {})
        return
    heading = "Content (new):" if shown.live is None else "Content, compared with the live article:"
    yield line(f"\n{heading}", "bold")
    yield _quoted((shown.diff(whole=True) if whole else shown.text_diff(whole=False)) or ["(no difference)"])


def _cautions(shown: Shown) -> Iterator[RenderableType]:
    """These come last, next to the prompt, so that a long article cannot scroll them out of view."""
    for heading, items in shown.cautions().items():
        yield line(f"\n{heading}:", "bold yellow")
        yield _quoted(items, {})


def _changed(shown: Shown, name: str, *, whole: bool) -> Iterator[RenderableType]:
    yield line(f"\n{named(name)[:1].upper()}{named(name)[1:]}, compared with the live article:", "bold")
    yield _quoted(shown.difference(name, whole=whole))


def _quoted(lines: Iterable[str], styles: Mapping[str, str] = _CHANGES) -> Table:
    """Indent untrusted text behind a bar, so that even wrapped lines cannot imitate Remit's output."""
    drawn = Table(box=None, pad_edge=False, show_header=False, padding=(0, 1, 0, 0))
    drawn.add_column()
    drawn.add_column(overflow="fold")
    for text in lines:
        drawn.add_row("  |", line(text, styles.get(text[:1], "")))
    return drawn
