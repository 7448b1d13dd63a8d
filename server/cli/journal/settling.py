"""The steps between a restore and the end of its freeze.

`remit restore` and `remit move-to-postgresql` print the first. `remit checkpoint --restart` prints the others, because
it also follows a failover, and finds the journal as its recovery has left it.
"""

from typing import TYPE_CHECKING, Final

from server.configuration.roles import OperatorVerb

if TYPE_CHECKING:
    from execution.store.connection import Connection

FREEZE_STEPS: Final = (
    "\nReads and writes are frozen, because Remit cannot know what was sent after the backup.",
    "If Remit did not run after the backup, run `remit confirm-move`, which lifts the freeze.",
    "Otherwise run `remit checkpoint --restart`, which prints the steps that are left for this journal.",
)
_START: Final = (
    "Start Remit if it is not running. Wait until the old processes have been stopped for two minutes, so that no "
    "request is still in flight."
)
_UNFINISHED: Final = (
    "Remit looks up what it can of the unfinished commands. Wait until the list of `remit review ls` stops growing.",
    "Check each listed write in its own system. For each that happened, run "
    '`remit review rule REVIEW present --reason "found it"`.',
    "Then let Remit send all the others. A write that you have overlooked is sent twice. Run "
    '`remit review rule --kind OUTCOME_UNKNOWN --as absent --limit 500 --pace 0 --reason "checked" --yes`.',
    "If `remit review ls` still lists something, such as a plan, its review says what to do. Check the list again when "
    "a system that was down is back.",
    "Approved commands in `remit ls` will run, so cancel any that you stopped after the backup.",
)
_LIFT: Final = (
    "Check who has access with `remit access ls`. Repeat each later limit, revocation or removal that was lost.",
    "Run `remit freeze off`.",
    "Issue new tokens where Remit does not renew them, and sign in again to hosted MCP servers.",
)
_RULES: Final = "Add your approval rules again, because a restore ends them. `remit rule ls` lists them."


def settling_steps(tenant: str, conn: Connection) -> list[str]:
    """Return the numbered steps that this journal needs, or none if no restore has frozen it."""
    from execution.policy.restore_freeze import frozen_by_restore_ms
    from execution.store.access.people import unfinished_root_ids
    from execution.store.approvals import pending
    from execution.store.commands import acts

    if frozen_by_restore_ms(conn) is None:
        return []
    steps = [_START]
    if unfinished_root_ids(conn, tenant) or pending.open_reviews(conn, pending.ReviewFilter(tenant=tenant), 1).count:
        steps += _UNFINISHED
    steps += _LIFT
    if acts.recent_with_verbs(conn, {OperatorVerb.RULE_ADD.value}):
        steps.append(_RULES)
    return [f"{number}. {step}" for number, step in enumerate(steps, 1)]
