"""The gauges that show why work has stopped: workers, freezes, failing systems and the journal's size."""

from dataclasses import dataclass

from prometheus_client import CollectorRegistry, Gauge

from execution.catalog import Catalog
from execution.policy.restore_freeze import frozen_by_restore_ms
from execution.store.access import authority
from execution.store.connection import Connection
from execution.store.fleet.absence import is_worker_running
from execution.store.maintenance.counters import count_retrying
from execution.store.maintenance.diagnostics import used_bytes
from execution.views.waits.conditions import WEBHOOK_FAILING, Condition
from server.operations.access.freezes import freezes_widest_first
from server.runtime.conditions.current import current_conditions


@dataclass(frozen=True, slots=True, kw_only=True)
class OutageFacts:
    """What the gauges show, from one snapshot of the journal."""

    has_worker: bool
    is_frozen_by_restore: bool
    freezes: int
    retrying: int
    journal_bytes: int
    conditions: tuple[Condition, ...]


def read_outage_facts(conn: Connection, catalog: Catalog | None, tenant: str, now_ms: int) -> OutageFacts:
    """Without a catalog, no system is reported."""
    conditions = [] if catalog is None else current_conditions(catalog, now_ms, conn)
    return OutageFacts(
        has_worker=is_worker_running(conn, now_ms),
        is_frozen_by_restore=frozen_by_restore_ms(conn) is not None,
        freezes=len(freezes_widest_first(authority.restrictions(conn))),
        retrying=count_retrying(conn, tenant),
        journal_bytes=used_bytes(conn),
        # A webhook's condition names its agent, which no label may do.
        conditions=tuple(each for each in conditions if each.code != WEBHOOK_FAILING),
    )


class OutageGauges:
    """Registers the gauges and keeps them current."""

    def __init__(self, registry: CollectorRegistry) -> None:
        def gauge(name: str, text: str, *labels: str) -> Gauge:
            return Gauge(name, text, labels, registry=registry)

        self._worker_up = gauge("remit_worker_up", "1 if a worker is running, otherwise 0.")
        self._restored = gauge("remit_frozen_after_restore", "1 while a restore or failover keeps everything frozen.")
        self._freezes = gauge("remit_freezes", "Freezes in force, without holds on single commands.")
        self._retrying = gauge("remit_commands_retrying", "Unfinished commands with a step that is being retried.")
        self._journal_bytes = gauge("remit_journal_bytes", "Size of the journal's tables and indexes.")
        self._failing = gauge(
            "remit_system_failing_seconds", "Time for which a system has been in this state.", "system", "state"
        )
        self._waiting = gauge("remit_system_waiting_steps", "Steps that wait for a failing system.", "system")

    def update(self, facts: OutageFacts, now_ms: int) -> None:
        """A system that works again loses its series."""
        self._worker_up.set(facts.has_worker)
        self._restored.set(facts.is_frozen_by_restore)
        self._freezes.set(facts.freezes)
        self._retrying.set(facts.retrying)
        self._journal_bytes.set(facts.journal_bytes)
        self._failing.clear()
        self._waiting.clear()
        # Several jobs can report on one system. The oldest report is set last, so it wins.
        for condition in sorted(facts.conditions, key=lambda each: each.since_ms, reverse=True):
            lasted_s = max(0, now_ms - condition.since_ms) / 1000
            self._failing.labels(condition.name, condition.state.value).set(lasted_s)
            self._waiting.labels(condition.name).inc(condition.steps)
