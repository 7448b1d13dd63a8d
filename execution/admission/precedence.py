"""Precedence between commands for the same object.

A later version supersedes an earlier one that has not reached its pivot's fence. A withdrawal supersedes any such
publication, and nothing supersedes a withdrawal. A command past its pivot's fence is never superseded: while its
outcome is unknown, later proposals are refused and must be retried.
"""

from _remit.error_codes import ErrorCode
from execution.admission.history import ObjectHistory
from execution.catalog import Catalog, CatalogEntry
from execution.core.command import Command
from execution.core.states import Phase
from execution.proposal import IntakeRefused
from execution.store.connection import Connection
from execution.store.objects import history as object_history


def next_version(conn: Connection, tenant: str, workflow: str) -> int:
    """Return the first version above every proposal for an object, including failed and unfinished ones."""
    version, _ = object_history.highest_version(conn, tenant, workflow) or (0, 0)
    return version + 1


def superseded_commands(
    history: ObjectHistory, intent: CatalogEntry, version: int, catalog: Catalog
) -> tuple[Command, ...]:
    """Return the commands that a proposal supersedes. Raises IntakeRefused if it is stale or must wait."""
    for root in history.unfinished:
        if _is_withdrawal_command(root, catalog):
            raise IntakeRefused(ErrorCode.WITHDRAWAL_UNDER_WAY, field="version", retryable=True)
        if root.object_version > version and not intent.definition.takes_down:
            raise IntakeRefused(ErrorCode.STALE_VERSION, field="version", limit=root.object_version, actual=version)
        if root.phase is Phase.POST_PIVOT and root.command_id != history.previous.command_id:
            raise IntakeRefused(ErrorCode.EARLIER_VERSION_IN_DOUBT, field="version", retryable=True)
    if history.version_pending:
        detail = (
            f"Version {history.previous.version} is in effect but is still being completed. Retry after it finishes."
        )
        raise IntakeRefused(ErrorCode.EARLIER_VERSION_IN_DOUBT, field="version", retryable=True, detail=detail)
    return tuple(root for root in history.unfinished if root.phase is Phase.PRE_PIVOT and root.ending is None)


def _is_withdrawal_command(root: Command, catalog: Catalog) -> bool:
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    return definition is not None and definition.takes_down
