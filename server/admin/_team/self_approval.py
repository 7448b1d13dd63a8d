"""Sets and explains where people may approve their own agents' changes. `execution.policy.approvers` enforces it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from execution.core._reviews.verdicts import PERSON
from execution.core.command import Command, SagaState
from execution.policy.approvers import is_forbidden_self_approval, is_proposer
from execution.store._approvals import loosening_log
from server.admin._operator_config import edit_config
from server.configuration.loader import load_config
from server.configuration.settings import Settings
from server.exits import CommandFailed, ExitCode
from server.installation import Installation
from server.operators import approvers_for, approvers_of


async def set_self_approval(at: Installation, systems: Sequence[str], *, allowed: bool) -> Settings:
    """Allow or forbid self-approval on these systems, and return the new settings. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        before = set(settings.team.self_approval)
        known = {*settings.intent, *settings.site, *settings.service, *before}
        for name in systems:
            if name not in known:
                fix = f"Use one of: {', '.join(sorted(known))}." if known else "Add it first with `remit wrap`."
                raise CommandFailed("unknown_system", f'Unknown system "{name}".', fix, ExitCode.USAGE)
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
    if not settings.team.self_approval:
        return "Nobody can approve their own agent's changes."
    return f"Approvers can approve their own agents' changes only on {', '.join(settings.team.self_approval)}."


def is_barred_as_owner(settings: Settings, root: Command, name: str) -> bool:
    """Whether the operator cannot approve the command because it is their own undo or their own agent's."""
    return is_forbidden_self_approval(root, PERSON + name, approvers_of(settings))


def possible_approvers(settings: Settings, saga: SagaState) -> tuple[str, ...]:
    """Return the operators whose approval of this command workers would accept."""
    approvers = approvers_of(settings)
    return tuple(
        name
        for name in approvers_for(settings, saga.root)
        if not is_proposer(saga, (name, *settings.operator[name].aliases))
        and not is_forbidden_self_approval(saga.root, PERSON + name, approvers)
    )


def whom_to_ask(settings: Settings, saga: SagaState) -> str:
    """Tell someone who cannot approve their own command who can."""
    names = possible_approvers(settings, saga)
    if not names:
        return "Nobody else can yet: an administrator can run `remit people invite` or `remit people self-approval`."
    return f"Ask {' or '.join(names)}, at {settings.team.url}/approvals/{saga.root.command_id}"
