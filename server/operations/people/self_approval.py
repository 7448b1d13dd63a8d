"""Sets and explains where people may approve their own agents' changes. `execution.policy.approvers` enforces it."""

from collections.abc import Sequence
from typing import Any

from execution.store.approvals import loosening_log
from server.configuration.loader import load_config
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings
from server.configuration.system_limits import known_systems, require_known_systems
from server.operations.people.operator_config import edit_config
from server.permissions.operators import operators_with_role
from server.runtime.installation import Installation


async def set_self_approval(at: Installation, systems: Sequence[str], *, allowed: bool) -> Settings:
    """Allow or forbid self-approval on these systems, and return the new settings. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        before = set(settings.team.self_approval)
        require_known_systems(systems, {*known_systems(settings), *before})
        document.setdefault("team", {})
        document["team"]["self_approval"] = sorted(before.union(systems) if allowed else before.difference(systems))

    edit_config(at.config.home, edit_document)
    for name in systems:
        if allowed and name not in at.config.settings.team.self_approval:
            await _record_notice(at, name)
    return load_config(at.config.home).settings


async def _record_notice(at: Installation, system: str) -> None:
    notice = loosening_log.Loosening(
        kind="self_approval",
        subject=system,
        at_ms=at.clock.now_ms(),
        text=f"Approvers can now approve their own agents' changes on {system}.",
        advice=f"To end that, run `remit people self-approval {system} --off`.",
    )
    await at.store.transact(lambda conn: loosening_log.add(conn, notice), locks=loosening_log.LOCKS)


def describe_policy(settings: Settings) -> str:
    """Say where people may approve their own agents' changes."""
    if not settings.team.is_shared:
        return "This server is not shared, so people can approve their own agents' changes."
    approvers = operators_with_role(settings, OperatorRole.APPROVE)
    in_emergency = ", ".join(name for name in approvers if settings.operator[name].emergency)
    exception = f", except {in_emergency} in an emergency" if in_emergency else ""
    if not settings.team.self_approval:
        return f"Nobody can approve their own agent's changes{exception}."
    systems = ", ".join(settings.team.self_approval)
    return f"Approvers can approve their own agents' changes only on {systems}{exception}."
