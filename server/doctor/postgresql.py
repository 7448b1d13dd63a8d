"""Checks the server of a PostgreSQL journal: durability, replication and capacity."""

from collections.abc import Iterator
from typing import Final

from execution.ports import Severity, Symptom
from execution.store.drivers import history
from execution.store.drivers import server_probes as probes
from execution.store.drivers.engine import display_name
from execution.store.drivers.history import ServerWitness, SynchronousStandbys
from execution.store.maintenance import diagnostics
from execution.store.maintenance.diagnostics import ServerCondition
from execution.store.opening import HEAD
from execution.text.sizes import format_size
from server.jobs.journal.archive import archive_folder
from server.runtime.installation import Installation

CONNECTIONS_USED_MAX: Final = 0.8
TRANSACTION_OLD_S: Final = 600
_UNDETECTED: Final = {
    probes.CLUSTER_ID.name: "a dump loaded into another cluster that gives it the same object and transaction IDs",
    probes.TIMELINE.name: "point-in-time recovery or the promotion of an asynchronous standby",
    probes.WAS_STANDBY.name: "point-in-time recovery of a server with a synchronous standby",
    probes.STANDBYS.name: "the promotion of an asynchronous standby that ran beside a synchronous one",
}
"""The restores that look harmless from inside the database without each function or view."""


async def check_postgresql(at: Installation) -> tuple[Symptom, ...]:
    """Check the server, and the files that this host keeps beside it."""
    found = await at.store.read(diagnostics.examine_server)
    server, known = await at.store.read(lambda conn: (history.describe_server(conn), history.stored_witness(conn)))
    detail = f"{display_name(at.store.engine.url)}, version {found.version}, {format_size(found.bytes)}"
    return (
        Symptom(code="database_readable", detail=detail),
        _check_durability(found),
        *_check_certificate(at),
        *_check_replication(found, server, known),
        *_check_restore_detection(found),
        *_check_capacity(found),
        *_check_local_files(at),
    )


def _check_certificate(at: Installation) -> Iterator[Symptom]:
    # These load the driver, which a SQLite home does not need.
    from adapters.database.postgresql.tls import CHECK_ADVICE, is_remote_and_unchecked
    from execution.store.drivers.postgresql import connection_parameters

    url = at.store.engine.url
    if is_remote_and_unchecked(connection_parameters(url)):
        detail = f"the URL of {display_name(url)} does not ask for a check of the server's certificate"
        yield Symptom(code="certificate_unchecked", severity=Severity.WARNING, detail=detail, fix=CHECK_ADVICE)


def _check_durability(found: ServerCondition) -> Symptom:
    if not found.fsync:
        fix = "A power cut can lose commands. Set fsync = on in postgresql.conf."
        return Symptom(code="commits_not_durable", severity=Severity.PROBLEM, detail="fsync is off", fix=fix)
    if not found.full_page_writes:
        fix = "Set full_page_writes = on in postgresql.conf, unless the storage prevents torn pages."
        return Symptom(code="commits_not_durable", severity=Severity.WARNING, detail="full_page_writes is off", fix=fix)
    return Symptom(code="commits_are_durable", detail=f"schema {HEAD}, fsync on")


def _check_replication(found: ServerCondition, server: ServerWitness, known: ServerWitness) -> Iterator[Symptom]:
    if probes.TIMELINE.name in found.withheld or probes.STANDBYS.name in found.withheld:
        detail = "the server does not show its replication, so a failover freezes writes if a worker does not answer"
        if server.synchronous == SynchronousStandbys.NONE and not _hides_promotions(found):
            detail = "there is no synchronous standby, so promoting a standby freezes all writes"
        fix = "After a failover that lost nothing, run `remit confirm-move`."
        yield Symptom(code="failover_needs_operator", severity=Severity.NOTE, detail=detail, fix=fix)
    elif server.synchronous == SynchronousStandbys.NONE:
        yield Symptom(
            code="failover_needs_operator",
            severity=Severity.WARNING if found.standbys else Severity.NOTE,
            detail="there is no synchronous standby, so promoting a standby freezes all writes",
            fix="For unattended failover, run a standby and set synchronous_standby_names.",
        )
    elif not found.standbys:
        detail = "synchronous_standby_names is set but no standby is connected, so commits wait"
        fix = "Start the standby, or clear synchronous_standby_names."
        yield Symptom(code="standby_missing", severity=Severity.PROBLEM, detail=detail, fix=fix)
    else:
        yield Symptom(code="replication_synchronous", detail=f"{server.synchronous} standbys are synchronous")
    if known.absent:
        detail = f"the server changed, and sends are waiting for {len(known.absent)} worker hosts to check the journal"
        fix = f"No action is needed. The wait ends within {history.ROLL_CALL_MS // 1000} seconds."
        yield Symptom(code="waiting_for_workers", severity=Severity.NOTE, detail=detail, fix=fix)


def _hides_promotions(found: ServerCondition) -> bool:
    return probes.TIMELINE.name in found.withheld and probes.WAS_STANDBY.name in found.withheld


def _check_restore_detection(found: ServerCondition) -> Iterator[Symptom]:
    if not found.withheld:
        return
    undetected = {name: _UNDETECTED[name] for name in found.withheld}
    if _hides_promotions(found):
        undetected = {name: text for name, text in undetected.items() if name != probes.WAS_STANDBY.name}
    elif probes.TIMELINE.name in undetected:
        undetected[probes.TIMELINE.name] = "point-in-time recovery"
    yield Symptom(
        code="restore_detection_limited",
        severity=Severity.WARNING,
        detail=f"the server refuses {', '.join(found.withheld)}, so Remit cannot detect these from the database alone: "
        + "; ".join(undetected.values()),
        fix="Keep worker homes on persistent disks, because their records still reveal lost commits. After restoring "
        "a backup yourself, run `UPDATE store_meta SET witness = ''` before you start Remit.",
    )


def _check_capacity(found: ServerCondition) -> Iterator[Symptom]:
    if found.connections > found.connections_max * CONNECTIONS_USED_MAX:
        detail = f"{found.connections} of {found.connections_max} connections are in use"
        fix = "Raise max_connections, or connect through PgBouncer."
        yield Symptom(code="few_connections_left", severity=Severity.WARNING, detail=detail, fix=fix)
    if not found.autovacuum:
        detail, fix = "old row versions and erased content stay on disk", "Set autovacuum = on in postgresql.conf."
        yield Symptom(code="autovacuum_off", severity=Severity.WARNING, detail=detail, fix=fix)
    if found.oldest_transaction_s > TRANSACTION_OLD_S:
        detail = f"a transaction has been open for {found.oldest_transaction_s} s, which holds back vacuum"
        fix = "Find it in pg_stat_activity and end it."
        yield Symptom(code="long_transaction", severity=Severity.WARNING, detail=detail, fix=fix)


def _check_local_files(at: Installation) -> Iterator[Symptom]:
    if at.config.database.exists():
        fix = f"Erasing content does not reach this file. Once PostgreSQL is backed up, delete {at.config.database}."
        yield Symptom(code="sqlite_journal_left", severity=Severity.NOTE, detail="it is no longer used", fix=fix)
    if at.config.settings.retention.older_than_days is not None and not archive_folder(at.config).is_dir():
        detail = f"{archive_folder(at.config)} does not exist, so this host does not archive"
        fix = "Create that folder on durable storage for at least one worker."
        yield Symptom(code="archive_folder_missing", severity=Severity.NOTE, detail=detail, fix=fix)
