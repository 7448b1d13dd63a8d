"""Formats the tables of `remit ls`. Similar approvals and reviews are grouped into one row."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from functools import partial
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from rich.console import RenderableType

from _remit.error_codes import ErrorCode
from execution.core.calls.batches import SKIPPED_SOME
from execution.core.states import Blocker, State
from execution.store.approvals import pending
from execution.store.objects.search import OPEN
from execution.text.timestamps import format_age, format_timestamp
from execution.views.ending import state_remark
from execution.views.search import SearchCriteria, search
from execution.views.titles import quoted_title
from server.cli.options import distinct_values, with_home
from server.cli.output import render_table, text_line
from server.exits import CommandFailed, ExitCode
from server.jobs.alerts.pending_groups import ALIKE_SHOWN, suggested_command
from server.jobs.alerts.reminders import load_reminders
from server.operations.history.lookup import find_status

if TYPE_CHECKING:
    from execution.articles.status.objects import ArticleView
    from execution.proposal import CommandView
    from server.runtime.installation import Installation

COLUMNS: Final = ("command", "state", "about", "by")


_ARTICLE_COLUMNS = ("site", "article", "status", "version", "since", "url", "in progress")


async def article_listing(
    at: Installation, site: str | Sequence[str] | None, limit: int
) -> tuple[dict[str, Any], RenderableType]:
    """Return the article list as JSON data and as a table."""
    found = [
        each for name in distinct_values(site) or [None] for each in await at.status.articles(at.tenant, name, limit)
    ]
    _check_sites(distinct_values(site), {*at.config.settings.site, *(each.site for each in found)})
    documents = [_article_json(each) for each in found]
    rows = [
        (
            d["site"],
            d["article_id"],
            d["content"],
            d["version"],
            d["since"],
            d["url"],
            _describe_pending_versions(article),
        )
        for d, article in zip(documents, found, strict=True)
    ]
    return {"articles": documents}, render_table(_ARTICLE_COLUMNS, rows) if rows else text_line("No articles yet.")


async def matching_commands(
    at: Installation, principal: str | None, sites: tuple[str, ...], states: Sequence[str], limit: int
) -> list[CommandView]:
    """Return the newest commands that are shown with one of `states`, or with any if there are none.

    Among themselves, those that await approval are in the order proposed, because people approve from the top.
    """
    found: dict[str, CommandView] = {}
    for state, site in product(_parse_states(states) or [""], sites or [""]):
        wanted = SearchCriteria(tenant=at.tenant, state=state, site=site, principal=principal or "")
        ids, after = await at.store.read(partial(search, wanted=wanted, limit=limit))
        while after is not None and len(ids) < limit:
            more, after = await at.store.read(partial(search, wanted=wanted, limit=limit - len(ids), after=after))
            ids += more
        found |= {each: await find_status(at, each) for each in ids}
    _check_sites(sites, {*at.config.settings.places(), *(view.site for view in found.values())})
    newest = sorted(found.values(), key=lambda view: (view.created_at_ms, view.command_id), reverse=True)[:limit]
    waiting = (view for view in reversed(newest) if view.state == Blocker.AWAITING_APPROVAL)
    return [next(waiting) if view.state == Blocker.AWAITING_APPROVAL else view for view in newest]


def _parse_states(names: Sequence[str]) -> set[str]:
    known: set[str] = {*State, *Blocker}
    named = {part.strip().upper().replace("-", "_") for name in names for part in name.split(",")}
    if unknown := named - known - {"OPEN"}:
        fix = f"Use open (any unfinished state) or one of: {', '.join(sorted(known)).lower()}."
        raise CommandFailed(ErrorCode.USAGE, f'Unknown state "{min(unknown).lower()}".', fix, ExitCode.USAGE)
    return {name if name in known else OPEN for name in named}


def _check_sites(sites: Sequence[str], known: set[str]) -> None:
    if unknown := set(sites) - known:
        fix = f"Use one of: {', '.join(sorted(known))}."
        raise CommandFailed("unknown_site", f'Unknown site "{min(unknown)}".', fix, ExitCode.USAGE)


def _describe_pending_versions(article: ArticleView) -> str | None:
    described = (
        f"v{each.version} {each.state} {each.command_id}"
        + (f" for {format_timestamp(each.scheduled_ms)}" if each.scheduled_ms else "")
        + (f" ({'approved, ' * each.approved}waiting for {each.waiting_for})" if each.waiting_for else "")
        for each in article.under_way
    )
    return ", ".join(described) or None


def _article_json(article: ArticleView) -> dict[str, Any]:
    return {
        "site": article.site,
        "article_id": article.object_id,
        "content": article.content,
        "version": article.version,
        "command_id": article.command_id,
        "since": None if article.since_ms is None else format_timestamp(article.since_ms),
        "url": article.reference,
        "under_way": [
            {"command_id": each.command_id, "version": each.version, "state": each.state} for each in article.under_way
        ],
    }


async def pending_listing(
    at: Installation, principal: str | None, home: Path | None = None
) -> tuple[list[dict[str, Any]], list[RenderableType]]:
    """Return pending approvals and reviews as JSON data and as a table, which is omitted if empty."""
    now_ms = at.clock.now_ms()
    every = await at.store.read(lambda conn: pending.group_pending(conn, at.tenant, after_ms=0, until_ms=now_ms))
    groups = [group for group in every if principal in (None, group.principal)]
    documents = [{name: value for name, value in asdict(group).items() if name != "fresh"} for group in groups]
    rows = [
        (
            group.count,
            group.asked,
            _where(group.intent, group.site),
            group.principal,
            format_age((now_ms - group.oldest_ms) / 1000),
            with_home(suggested_command(group, at.config.settings), home),
        )
        for group in groups
    ]
    if not rows:
        return documents, []
    told = render_table(("waiting", "for", "where", "by", "age", "next step"), rows)
    return documents, [told, text_line("")]


def command_rows(views: Sequence[CommandView], *, lists_all: bool = False) -> Iterator[tuple[object, ...]]:
    """Yield a row per command. Without `lists_all`, similar waiting commands are reduced to a count."""
    alike = Counter(map(_grouping_key, views))
    listed: Counter[object] = Counter()
    for view in views:
        same = _grouping_key(view)
        listed[same] += 1
        more = alike[same] - ALIKE_SHOWN
        if lists_all or same is None or more == 1 or listed[same] <= ALIKE_SHOWN:
            about = _name_of(view) if view.site == "default" else f"{_name_of(view)} on {view.site}"
            about += f" ({view.shown_kind})" if view.shown_kind else ""
            about += " (withdrawal)" if view.takes_down else ""
            about += f" for {format_timestamp(view.scheduled_ms)}" if view.scheduled_ms else ""
            yield view.command_id, _format_state(view), about, view.proposed_by
        elif listed[same] == ALIKE_SHOWN + 1:
            yield f"and {more} more", view.state, f"on {_where(view.intent, view.site)}", view.proposed_by


def _where(command_type: str, site: str) -> str:
    """A system with a single place calls it `default`."""
    from execution.policy.people import system_of

    if site != "default" or not command_type:
        return site
    return system_of(command_type, site)


def _name_of(view: CommandView) -> str:
    """Plans, undos and the calls of wrapped tools have generated keys, so people know them by their titles."""
    if view.group or view.undoes or "." in view.intent:
        return quoted_title(view.short_title)
    return f"{view.object_label or view.object_id} v{view.object_version}"


def _format_state(view: CommandView) -> str:
    """Format the state, with the approval count or the end of a freeze window where relevant."""
    if view.waiting_for is not None and view.waiting_for.window_ends_ms is not None:
        return f"{view.state} until {format_timestamp(view.waiting_for.window_ends_ms)}"
    if view.error_code == SKIPPED_SOME and not view.undo_ids:
        return f"{view.state}, some rows skipped"
    if remark := state_remark(view):
        return f"{view.state}, {remark}"
    if view.progress:
        from execution.views.results.batches import describe_count

        return f"{view.state} ({describe_count(view.progress)})"
    if view.done and view.ending in ("withdrawn", "rejected", "cancelled"):
        return f"{view.state}, {view.ending}"
    several = view.approval.progress if view.state == "AWAITING_APPROVAL" else None
    return f"{view.state}, {several}" if several else view.state


def _grouping_key(view: CommandView) -> object:
    """Return the grouping key of a command that waits for an operator, else None."""
    if view.waiting_for is None or not view.waiting_for.needs_person:
        return None
    return view.principal, view.decision_id, view.site, view.intent, view.state


async def _reminder_listing(at: Installation, home: Path | None) -> tuple[list[dict[str, str]], list[RenderableType]]:
    """Return what has expired or soon will, as JSON and as text. The text has only the first few of each kind."""
    reminders = await at.store.read(partial(load_reminders, at.config.settings, at.catalog, at.clock.now_ms()))
    lines = []
    for kind in dict.fromkeys(each.kind for each in reminders):
        alike = [each.text for each in reminders if each.kind == kind]
        lines += alike[:ALIKE_SHOWN]
        if len(alike) > ALIKE_SHOWN:
            lines.append(f"`remit ls --json` lists {len(alike) - ALIKE_SHOWN} more of these.")
    documents = [{"kind": each.kind, "subject": each.subject, "text": each.text} for each in reminders]
    return documents, [text_line(with_home(line, home)) for line in lines]
