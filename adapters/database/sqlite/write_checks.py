"""What SQLite's writer may do."""

from adapters.database.preview.deletion_order import Failure, check_deletion_order
from adapters.database.preview.prediction import Effect
from adapters.database.preview.write_checks import WriteChecks
from adapters.database.rows.references import References


class SqliteWriteChecks(WriteChecks):
    """SQLite has no privileges, so the writer may make every change."""

    async def require_allowed(self, effect: Effect) -> None:
        await check_deletion_order(self._source, effect, _first_failure, rules=("restrict",))


def _first_failure(references: References) -> Failure | None:
    """Only RESTRICT is checked before the statement ends, and in an order that SQLite does not define."""
    for key, parent, child in references.blocking():
        if key.on_delete == "restrict" and parent != child:
            return Failure(references.conflict(key, parent, child), is_certain=False)
    return None
