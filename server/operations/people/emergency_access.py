"""Gives and takes the right to approve one's own change in an emergency."""

from collections.abc import Sequence
from typing import Any

from _remit.error_codes import ErrorCode
from execution.store.approvals import loosening_log
from server.configuration.loader import load_config
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings
from server.exits import CommandFailed, ExitCode
from server.operations.people.operator_config import edit_config
from server.permissions.operators import named_operator
from server.runtime.installation import Installation


async def set_emergency_access(at: Installation, names: Sequence[str], *, allowed: bool, by: str = "") -> Settings:
    """Give or take the right, and return the new settings. Raises CommandFailed."""
    before = at.config.settings
    people = [named_operator(before, name) for name in names]
    if allowed:
        _check_can_use_it(before, people)

    def edit_document(document: Any, settings: Settings) -> None:
        for name in people:
            section = document["operator"][named_operator(settings, name)]
            section.pop("emergency", None)
            if allowed:
                section["emergency"] = True

    edit_config(at.config.home, edit_document, by=by)
    for name in people:
        if allowed and not before.operator[name].emergency:
            await _record_notice(at, name)
    return load_config(at.config.home).settings


def _check_can_use_it(settings: Settings, people: Sequence[str]) -> None:
    if not settings.team.is_shared:
        said = "This server is not shared, so people can already approve their own agents' changes."
        raise CommandFailed(ErrorCode.USAGE, said, "To share it, run `remit up --url URL`.", ExitCode.USAGE)
    for name in people:
        if OperatorRole.APPROVE not in settings.operator[name].roles:
            fix = f"Run `remit people set {name} --approve` first."
            raise CommandFailed(ErrorCode.ROLE_MISSING, f"{name} is not an approver.", fix, ExitCode.AUTH)


async def _record_notice(at: Installation, name: str) -> None:
    notice = loosening_log.Loosening(
        kind="emergency",
        subject=name,
        at_ms=at.clock.now_ms(),
        text=f"{name} can now approve their own changes in an emergency.",
        advice=f"To end that, run `remit people emergency {name} --off`.",
    )
    await at.store.transact(lambda conn: loosening_log.add(conn, notice), locks=loosening_log.LOCKS)


def people_with_emergency_access(settings: Settings) -> list[str]:
    """Return their names."""
    return sorted(name for name, section in settings.operator.items() if section.emergency)
