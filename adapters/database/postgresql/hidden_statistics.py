"""Tells the agent when one of the server's own views hides values from the reader, so that all seems idle or empty."""

from typing import Final

from adapters.database.connection.session import Rows
from adapters.database.settings import Settings
from adapters.database.statement.maintenance_advice import ACTIVITY

# The transaction holds a lock on each view that it has read, also through another view or a function.
RESTRICTED_VIEWS: Final = """
SELECT relname::text FROM pg_class
WHERE oid IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid()) AND relkind = 'v' AND CASE
  WHEN relname ~ '^pg_stat_(activity|replication|wal_receiver|ssl|gssapi|statements|progress_.*)$'
    THEN NOT pg_has_role('pg_read_all_stats', 'USAGE')
  WHEN relname = 'pg_sequences'
    THEN EXISTS (SELECT FROM pg_sequence WHERE NOT has_sequence_privilege(seqrelid, 'SELECT, USAGE'))
END
ORDER BY 1
"""
_SEQUENCES: Final = "pg_sequences"


def statistics_notes(restricted: Rows, settings: Settings) -> list[str]:
    """Explain the rows of `RESTRICTED_VIEWS`. No note advises a grant, because sessions' queries can hold secrets."""
    views = [name for (name,) in restricted.rows]
    notes = []
    if activity := ", ".join(name for name in views if name != _SEQUENCES):
        notes.append(
            f"PostgreSQL hides the state, waits and queries of other logins' sessions in {activity} from Remit's "
            "reader, so rows may be missing and a busy server may look idle. Tell the user. pg_locks and "
            "pg_blocking_pids(pid) show who waits for whom."
        )
    if _SEQUENCES in views:
        notes.append(
            "In pg_sequences, last_value is null for a sequence that Remit's reader may not read, also if it has been "
            "used. Tell the user. max() of its column shows the highest stored value."
        )
    if notes and not settings.read_only:
        notes.append(ACTIVITY.advice(settings))
    return notes
