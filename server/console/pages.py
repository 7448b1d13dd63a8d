"""Page handlers. They read the journal and never contact external systems."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Mapping
from types import MappingProxyType
from typing import Final
from urllib.parse import urlencode

from starlette.responses import Response

from execution.core.orphan import BY_HAND, OPTIONS
from execution.core.states import TERMINAL, State
from execution.store import authority, orphans
from execution.store.acts import recent
from execution.store.registry import Cursor, Filter
from execution.views.review_case import Option, open_case
from server.admin import approvals
from server.admin.apply_act import freezable
from server.admin.approval_rules import list_rules
from server.admin.diff import read_compared
from server.admin.event_text import gist, is_told, told
from server.admin.freezes import in_words, stopping
from server.admin.lookup import find, question_of
from server.admin.signing import as_document as act_document
from server.configuration.roles import ROLES, Role, Verb
from server.console import signing
from server.console.pending import needs_of
from server.console.rendering import Visit, rendered
from server.console.wording import STATES
from server.jobs.archive import journal_of
from server.operators import having, known_operators

LISTED_MAX: Final = 100
ACTS_MAX: Final = 100
_SOMETIMES: Final = (
    "customer",
    "difference",
    "featured_image",
    "hidden",
    "message",
    "product",
    "publish_at",
    "publish_at_local",
    "reason",
    "removed",
)
"""Optional fields of an approval's subject that the template uses."""


async def overview(visit: Visit) -> Response:
    """Show everything that needs an operator."""
    return rendered("overview.html", visit, needs=await needs_of(visit.at), frozen=await _restrictions(visit))


async def commands(visit: Visit) -> Response:
    """List recent commands, filtered by the query string."""
    query = visit.request.query_params
    chosen = {name: query.get(name, "") for name in ("site", "agent", "article", "state")}
    state = chosen["state"]
    ended = frozenset({State(state)} & TERMINAL) if state in set(State) else frozenset()
    wanted = Filter(
        tenant=visit.at.tenant,
        site=chosen["site"] or None,
        principal=f"agent:{chosen['agent'].removeprefix('agent:')}" if chosen["agent"] else None,
        object_id=chosen["article"] or None,
        states=ended,
        unfinished=state != "" and not ended,
    )
    views = await visit.at.status.listed(wanted, LISTED_MAX, _cursor(query.get("after", "")))
    shown = [view for view in views if state in ("", "open", view.state)]
    last = views[-1] if len(views) == LISTED_MAX else None
    older = urlencode({**chosen, "after": f"{last.created_at_ms}.{last.command_id}"}) if last else ""
    sites = visit.at.config.settings.places()
    return rendered("commands.html", visit, views=shown, chosen=chosen, sites=sites, states=STATES, older=older)


def _cursor(text: str) -> Cursor | None:
    """Parse a pagination cursor."""
    at_ms, _, command_id = text.partition(".")
    return Cursor(created_at_ms=int(at_ms), command_id=command_id) if at_ms.isdecimal() and len(at_ms) < 16 else None


async def command(visit: Visit) -> Response:
    """Show a command's state, steps and events."""
    view = await find(visit.at, visit.request.path_params["command_id"])
    saga = await visit.at.status.saga(view.command_id)
    assert saga is not None, "the command was found just now"
    names = {row.command_id: row.command_type for row in saga.members}
    events = [event for event in (await journal_of(visit.at, view.command_id)).events if is_told(event)]
    happened = [(event, names.get(event.command_id, ""), gist(event)) for event in reversed(events)]
    ended = saga.root.is_terminal
    known = {"happened": happened, "ended": ended, "stops": await stopping(visit.at, saga)}
    return rendered("command.html", visit, view=view, **known, may=_may(visit))


async def approval(visit: Visit) -> Response:
    """Show a proposal with forms to approve or reject it."""
    command_id = visit.request.path_params["command_id"]
    shown = await approvals.pending(visit.at, command_id)
    view = await find(visit.at, shown.approval.root_id)
    statement = approvals.statement(shown, visit.operator)
    return rendered(
        "approval_custom.html" if shown.sections() else "approval.html",
        visit,
        shown=shown,
        view=view,
        subject={**dict.fromkeys(_SOMETIMES), **shown.subject},
        held=approvals.held_until(visit.at, shown),
        stops=await stopping(visit.at, shown.saga),
        whole="full" in visit.request.query_params,
        named=approvals.named,
        technical=approvals.FOR_MACHINES,
        statement=statement.decode(),
        message=signing.approval_message(statement),
        may=_may(visit),
        approvers=having(visit.at.config.settings, Role.APPROVE),
    )


async def review(visit: Visit) -> Response:
    """Show a review's evidence and available verdicts."""
    at, review_id = visit.at, visit.request.path_params["review_id"]
    others, question = sorted(at.config.settings.operator), await question_of(at, review_id)
    orphan = await at.store.read(lambda conn: orphans.find(conn, review_id))
    if orphan is not None:
        facts, options = json.loads(orphan.review.facts), [Option(verdict=v, would=w) for v, w in OPTIONS.items()]
        known = {"orphan": orphan, "facts": facts, "options": options, "by_hand": BY_HAND}
        return rendered("orphan.html", visit, **known, others=others, may=_may(visit))
    case = await open_case(at.store, at.catalog, at.clock, question.review)
    view = await find(at, case.saga.root.command_id)
    compared = await read_compared(at.store, case.facts, whole="full" in visit.request.query_params)
    return rendered(
        "review.html",
        visit,
        case=case,
        url=view.reference or case.row.result_reference,
        view=view,
        facts=[
            (name, told(value))
            for name, value in {**case.facts, "arguments": case.arguments}.items()
            if value and name != "three_way"
        ],
        compared=compared,
        others=others,
        may=_may(visit),
    )


async def articles(visit: Visit) -> Response:
    """List recently changed articles and their status."""
    site = visit.request.query_params.get("site") or None
    found = await visit.at.status.articles(visit.at.tenant, site, LISTED_MAX)
    return rendered("articles.html", visit, articles=found, site=site, sites=sorted(visit.at.config.settings.site))


async def freezes(visit: Visit) -> Response:
    """List active restrictions, with a form to add a freeze."""
    found = await visit.at.store.read(authority.restrictions)
    scopes = [(name, in_words(name)) for name in freezable(visit.at)]
    in_force = {restriction.scope for restriction in found}
    offered = [scope for scope in scopes if scope[0] not in in_force]
    return rendered("freezes.html", visit, restrictions=found, offered=offered, known=dict(scopes), may=_may(visit))


async def rules(visit: Visit) -> Response:
    """List the approval rules and their usage."""
    return rendered("rules.html", visit, rules=await list_rules(visit.at))


async def deeds(visit: Visit) -> Response:
    """List operator actions and check their signatures."""
    believed = known_operators(visit.at.config.settings)
    acts = await visit.at.store.read(lambda conn: recent(conn, ACTS_MAX))
    return rendered("acts.html", visit, acts=[act_document(act, believed) for act in acts])


async def missing(visit: Visit) -> Response:
    """Show the 404 page."""
    return rendered("missing.html", visit, 404, said="Page not found.")


async def _restrictions(visit: Visit) -> list[authority.Restriction]:
    """Return active restrictions, excluding holds on single commands."""
    found = await visit.at.store.read(authority.restrictions)
    return [restriction for restriction in found if not restriction.scope.startswith("freeze:command:")]


def _may(visit: Visit) -> frozenset[Verb]:
    """Return the actions this operator's roles allow."""
    roles = visit.at.config.settings.operator[visit.operator].roles
    return frozenset(verb for verb, role in ROLES.items() if role in roles)


Page = Callable[[Visit], Awaitable[Response]]
PAGES: Final[Mapping[str, Page]] = MappingProxyType(
    {
        "/": overview,
        "/commands": commands,
        "/commands/{command_id}": command,
        "/approvals/{command_id}": approval,
        "/reviews/{review_id}": review,
        "/articles": articles,
        "/freezes": freezes,
        "/rules": rules,
        "/acts": deeds,
        "/sign/{act_id}": signing.show,
    }
)
"""Page handlers by route."""
