"""The Systems page: each wrapped server with its tools, the other systems, and the workers."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from starlette.responses import Response

from _remit.error_codes import ErrorCode
from execution.catalog import ServerTool, ToolServer
from execution.core.principals import PERSON
from execution.store.fleet import conditions, server_checks, workers
from execution.store.fleet.server_checks import ServerCheck
from execution.views.waits.conditions import Condition
from server.configuration.roles import OperatorVerb
from server.console.health import SystemHealth, systems_health
from server.console.inbox import load_views
from server.console.notices import active_restrictions
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed
from server.jobs.server_checks import checked_places
from server.runtime.conditions import held
from server.runtime.conditions.current import current_conditions


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerCard:
    """A wrapped server. `systems` has what its calls have shown, for each place."""

    name: str
    writes: Mapping[str, ServerTool]
    reads: Mapping[str, ServerTool]
    off: Sequence[str]
    checks: Sequence[ServerCheck]
    problems: Sequence[Condition]
    systems: Sequence[SystemHealth]
    targets: Sequence[str]

    @property
    def is_mcp(self) -> bool:
        """Whether a worker checks it. An HTTP API is only contacted for calls."""
        return any(tool.is_mcp for tool in (*self.writes.values(), *self.reads.values()))

    @property
    def badge(self) -> tuple[str, str]:
        """The label and CSS class of its condition."""
        if self.problems:
            return self.problems[0].label, "ask" if self.problems[0].is_usable else "bad"
        if waiting := [each for each in self.systems if each.outage or each.pause]:
            return waiting[0].badge
        if self.checks:
            return "works", "good"
        written = [each for each in self.systems if each.last_write]
        return written[0].badge if written else ("not checked", "quiet")


async def systems_page(visit: OperatorRequest) -> Response:
    """Show the health of the connected systems and the live workers."""
    at = visit.at
    systems = await at.store.read(partial(systems_health, at, visit.now_ms))
    places = checked_places(at)
    checks = [each for each in await at.store.read(server_checks.load) if (each.server, each.place) in places]
    problems = await at.store.read(partial(current_conditions, at.catalog, visit.now_ms))
    cards = [_server_card(server, checks, problems, systems) for server in at.catalog.servers.values()]
    on_cards = {system.name for card in cards for system in card.systems}
    written = await load_views(visit, [system.last_write.root_id for system in systems if system.last_write])
    return render_page(
        "systems.html",
        visit,
        servers=sorted(cards, key=lambda card: (not card.problems, card.name)),
        systems=[system for system in systems if system.name not in on_cards],
        conditions={each.system: each for each in problems},
        titles={view.command_id: view.short_title for view in written},
        workers=await at.store.read(lambda conn: workers.live_workers(conn, visit.now_ms)),
        frozen=await active_restrictions(visit),
        held_prefix=held.SOURCE_PREFIX,
        may_decide=_may_decide(visit),
    )


async def decide_held(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Record whether agents get what a connector holds back. Workers carry it out."""
    if not _may_decide(visit):
        raise CommandFailed(ErrorCode.ROLE_MISSING, "Only an administrator decides what agents can read.")
    system, _, place = form.get("system", "").partition("/")
    source = form.get("source", "")
    report = await visit.at.store.read(lambda conn: conditions.find(conn, system, place, source))
    if report is None or not source.startswith(held.SOURCE_PREFIX):
        raise CommandFailed(ErrorCode.USAGE, "This was already decided, or has changed. Reload the page.")
    is_allowed = form.get("decision") == "allow"
    by = PERSON + visit.operator
    record = partial(held.record_decision, report=report, is_allowed=is_allowed, by=by, now_ms=visit.now_ms)
    await visit.at.store.transact(record, locks=held.LOCKS)
    outcome = "Agents can read it in a moment." if is_allowed else "It stays hidden from agents."
    visit.session.told = f"Your decision was recorded. {outcome}"
    return "/systems"


def _may_decide(visit: OperatorRequest) -> bool:
    return OperatorVerb.DECISION_OPEN in visit.verbs


def _server_card(
    server: ToolServer,
    checks: Sequence[ServerCheck],
    problems: Sequence[Condition],
    systems: Sequence[SystemHealth],
) -> ServerCard:
    return ServerCard(
        name=server.grant,
        writes={name: tool for name, tool in server.tools.items() if not tool.read_only},
        reads={name: tool for name, tool in server.tools.items() if tool.read_only},
        off=server.off,
        targets=list(server.targets.values()),
        checks=[each for each in checks if each.server == server.grant],
        problems=[each for each in problems if each.server == server.grant],
        systems=[each for each in systems if each.name.partition("/")[0] in (server.grant, *server.systems)],
    )
