"""Sets and explains which changes need two approvers. `execution.engine.approval.two_approvers` enforces it."""

from collections.abc import Sequence
from typing import Any

from _remit.error_codes import ErrorCode
from execution.policy.size_limits import ALL_SYSTEMS
from execution.store.approvals import loosening_log
from server.configuration.loader import load_config
from server.configuration.settings import Settings
from server.configuration.system_limits import known_systems, require_known_systems
from server.configuration.team import TwoApproversSection
from server.exits import CommandFailed, ExitCode
from server.operations.people.operator_config import edit_config
from server.permissions.operators import approvers_within
from server.runtime.installation import Installation


async def set_two_approvers(
    at: Installation, systems: Sequence[str], limit: TwoApproversSection | None, *, replace: bool = False
) -> Settings:
    """Change or remove the limit of these systems, and return the new settings. Raises CommandFailed.

    Without a system, set the limit for all systems, or remove every limit. With `replace`, the earlier
    conditions that `limit` lacks are removed.
    """
    before = at.config.settings.team.two_approvers
    names = systems or ([ALL_SYSTEMS] if limit else list(before))

    def edit_document(document: Any, settings: Settings) -> None:
        require_known_systems(systems, {*known_systems(settings), *settings.team.two_approvers})
        if limit is not None:
            _check_can_be_met(settings, systems or list(settings.intent))
        limits = {name: each for name, each in settings.team.two_approvers.items() if name not in names}
        if limit is not None:
            earlier = {} if replace else settings.team.two_approvers
            given = limit.model_dump(exclude_defaults=True)
            limits |= {name: earlier.get(name, limit).model_copy(update=given) for name in names}
        document.setdefault("team", {})
        document["team"].pop("two_approvers", None)
        if limits:
            document["team"]["two_approvers"] = {
                name: each.model_dump(exclude_defaults=True) for name, each in sorted(limits.items())
            }
        elif not document["team"]:  # tomlkit omits an empty table that had no header, so the edit would not verify
            del document["team"]

    edit_config(at.config.home, edit_document)
    after = load_config(at.config.home).settings
    for name in loosened_limits(at.config.settings, after):
        await _record_notice(at, name, before[name])
    return after


def loosened_limits(before: Settings, after: Settings) -> dict[str, str]:
    """Describe each limit that was raised or removed, by its system."""
    return {
        name: f"two were needed for {_conditions(old)} {_where(name)}"
        for name, old in before.team.two_approvers.items()
        if _is_looser(after.team.two_approvers.get(name, TwoApproversSection()), old)
    }


def _check_can_be_met(settings: Settings, systems: Sequence[str]) -> None:
    for name in systems:
        if name != ALL_SYSTEMS and not limited_intents(settings, [name]):
            fix = 'To require two approvers there, set risk = "high" and approvals = 2.'
            raise CommandFailed(ErrorCode.USAGE, f"Changes to {name} have no rows to count.", fix, ExitCode.USAGE)
    if short := [name for name in limited_intents(settings, systems) if approver_count(settings, name) < 2]:
        said = f"Fewer than two people can approve changes to {', '.join(short)}."
        raise CommandFailed("too_few_approvers", said, "Add an approver with `remit people invite`.", ExitCode.AUTH)


def limited_intents(settings: Settings, systems: Sequence[str]) -> list[str]:
    """Return the intents whose changes count towards the limits of these systems."""
    on_sites = {name for system in systems for name in settings.site_intents(system)}
    return [name for name in settings.intent if name in systems or name in on_sites]


def approver_count(settings: Settings, system: str) -> int:
    """Return how many people can approve changes to the system."""
    return len(approvers_within(settings, (system,), settings.places(system)))


def _is_looser(new: TwoApproversSection, old: TwoApproversSection) -> bool:
    pairs = ((new.rows, old.rows), (new.deleted_rows, old.deleted_rows))
    is_raised = any(before is not None and (after is None or after > before) for after, before in pairs)
    return is_raised or (old.irreversible and not new.irreversible)


async def _record_notice(at: Installation, system: str, old: TwoApproversSection) -> None:
    notice = loosening_log.Loosening(
        kind="two_approvers",
        subject=system,
        at_ms=at.clock.now_ms(),
        text=f"One person can now approve more {_where(system)}. Two were needed for {_conditions(old)}.",
        advice="To require two again, run `remit people two-approvers`.",
    )
    await at.store.transact(lambda conn: loosening_log.add(conn, notice), locks=loosening_log.LOCKS)


def describe_limits(settings: Settings) -> list[str]:
    """Return a sentence for each limit."""
    sentences = []
    for system, limit in sorted(settings.team.two_approvers.items()):
        on_site = ", ".join(sorted(settings.site_intents(system)))
        extent = f" (through {on_site}, and not for articles)" if on_site else ""
        sentences.append(f"Two people must approve {_conditions(limit)} {_where(system)}{extent}.")
    return sentences


def _where(system: str) -> str:
    return "on any system" if system == ALL_SYSTEMS else f"on {system}"


def _conditions(limit: TwoApproversSection) -> str:
    parts = [] if limit.rows is None else [f"changes of more than {limit.rows:,} rows"]
    if limit.deleted_rows is not None:
        parts.append(f"deletions of more than {limit.deleted_rows:,} rows a day" if limit.deleted_rows else "deletions")
    if limit.irreversible:
        parts.append("changes that cannot be undone")
    return " and ".join(parts) or "nothing"
