"""Prometheus metrics, served on their own port if the configuration enables them.

Each scrape reads the journal: gauges show its current state, and counters count what was written since this process
started. One exporting process per journal is enough. Labels come from fixed lists and from the names of configured
systems. They never contain ids, the names of people or agents, or user text.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, generate_latest
from prometheus_client.exposition import CONTENT_TYPE_LATEST
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp

from capabilities.errors import CredentialCode, ScopeCode
from execution.catalog import Catalog
from execution.core.events import FactType
from execution.core.states import TERMINAL, State
from execution.core.transitions import Trigger
from execution.ports import Clock
from execution.store.connection import Connection
from execution.store.maintenance.counters import (
    CounterPosition,
    EventCounts,
    StoreMetrics,
    UnfinishedStats,
    current_position,
    read_metrics,
)
from execution.store.maintenance.diagnostics import Backlog, wal_bytes
from execution.store.writer import Store
from server.configuration.loader import Config
from server.endpoints.http_guard import HttpRefused, RequestGuard, as_asgi_app, require_method
from server.endpoints.monitoring.backup_gauges import BackupGauges
from server.endpoints.monitoring.outage_gauges import OutageFacts, OutageGauges, read_outage_facts
from server.gateway.errors import KNOWN_CODES, standard_refusal
from server.jobs.backups.status import load_record

PATH: Final = "/metrics"
OVERDUE_MS: Final = 60_000
OTHER: Final = "other"
"""A name that this release does not know."""
_WAITS_S: Final = (1, 5, 15, 60, 300, 900, 3_600, 14_400, 86_400, 259_200)
_DOUBTS_S: Final = (0.1, 0.5, 1, 5, 15, 30, 60, 120, 300, 900, 3_600)
_PREVENTED: Final[Mapping[str, str]] = {Trigger.ADOPTED: "first_look", Trigger.FOUND_PRESENT: "reconciliation"}
_TAKEN: Final = (Trigger.LEASE_LOST, FactType.TAKEN_OVER)
_TYPES: Final = frozenset({*Trigger, *FactType})
_CODES: Final = frozenset({*KNOWN_CODES, *CredentialCode, *ScopeCode})


class Metrics:
    """The metrics of one journal. `deduplicated` counts duplicate proposals to this process.

    `catalog` is needed to report failing systems, and `config` to report on backups and the disk.
    """

    def __init__(
        self,
        store: Store,
        clock: Clock,
        tenant: str,
        deduplicated: Callable[[], int],
        *,
        catalog: Catalog | None = None,
        config: Config | None = None,
    ) -> None:
        self._catalog = catalog
        self._scraping = asyncio.Lock()
        self._store = store
        self._clock = clock
        self._tenant = tenant
        self._deduplicated = deduplicated
        self._repeated = 0
        self._position: CounterPosition | None = None
        self._registry = CollectorRegistry()
        self._gauges = _create_gauges(self._registry)
        self._outages = OutageGauges(self._registry)
        self._backups = None if config is None else BackupGauges(self._registry, config)
        self._found = Histogram(
            "remit_reconcile_seconds",
            "Time from a lost response until its outcome was established.",
            registry=self._registry,
            buckets=_DOUBTS_S,
        )
        self._decided = Histogram(
            "remit_approval_wait_seconds",
            "Time from an approval request to the decision.",
            registry=self._registry,
            buckets=_WAITS_S,
        )
        self._prevented = self._register_counter(
            "remit_duplicates_prevented", "Duplicates prevented, by detection stage.", "by"
        )
        self._events = self._register_counter("remit_events", "Journal events, by type.", "type")
        self._refusals = self._register_counter("remit_refusals", "Calls that were refused, by code.", "code")
        self._lost = self._register_counter("remit_leases_lost", "Sagas that another worker took over.")
        for by in ("proposal", *_PREVENTED.values()):
            self._prevented.labels(by)

    async def begin(self) -> None:
        """Start counting at the journal's current end. Raises StoreError."""
        self._position = await self._store.read(current_position)

    async def text(self) -> bytes:
        """Everything, in Prometheus' text format. Raises StoreError."""
        async with self._scraping:  # two scrapes that began at the same position would both count what follows it
            now_ms = self._clock.now_ms()
            read, outages = await self._store.read(lambda conn: self._read_journal(conn, now_ms))
            self._position = read.happened.position
            self._count_events(read.happened)
            self._update_gauges(read.stands, read.unfinished, now_ms)
            self._outages.update(outages, now_ms)
            if self._backups is not None:
                await asyncio.to_thread(self._backups.update, await self._store.read(load_record), now_ms)
            return generate_latest(self._registry)

    def _read_journal(self, conn: Connection, now_ms: int) -> tuple[StoreMetrics, OutageFacts]:
        assert self._position is not None, "initialized before first use"
        read = read_metrics(conn, self._tenant, self._position, now_ms - OVERDUE_MS)
        return read, read_outage_facts(conn, self._catalog, self._tenant, now_ms)

    def _register_counter(self, name: str, text: str, *labels: str) -> Counter:
        return Counter(name, text, labels, registry=self._registry)

    def _count_events(self, happened: EventCounts) -> None:
        for kind, count in happened.events.items():
            self._events.labels(kind if kind in _TYPES else OTHER).inc(count)
        for kind, by in _PREVENTED.items():
            self._prevented.labels(by).inc(happened.events.get(kind, 0) - happened.skipped.get(kind, 0))
        repeated = self._deduplicated()
        self._prevented.labels("proposal").inc(repeated - self._repeated)
        self._repeated = repeated
        self._lost.inc(sum(happened.events.get(kind, 0) for kind in _TAKEN))
        for code, count in happened.refusals.items():
            self._refusals.labels(code if code in _CODES else OTHER).inc(count)
        for seconds in happened.doubts_s:
            self._found.observe(seconds)
        for seconds in happened.approvals_s:
            self._decided.observe(seconds)

    def _update_gauges(self, stands: Backlog, open_: UnfinishedStats, now_ms: int) -> None:
        def age_s(since_ms: int | None) -> float:
            return 0.0 if since_ms is None else max(0, now_ms - since_ms) / 1000

        for state in State:
            self._set_gauge("remit_commands", stands.states.get(state, 0), state.value)
            if state not in TERMINAL:
                self._set_gauge("remit_oldest_seconds", age_s(open_.oldest_ms.get(state)), state.value)
        waiting = {
            "approval": (stands.approvals, stands.oldest_approval_ms),
            "review": (stands.reviews, stands.oldest_review_ms),
            "worker": (stands.overdue, stands.overdue_since_ms),
        }
        for what, (count, since_ms) in waiting.items():
            self._set_gauge("remit_waiting", count, what)
            self._set_gauge("remit_waiting_seconds", age_s(since_ms), what)
        self._set_gauge("remit_steps_in_doubt", open_.in_doubt)
        self._set_gauge("remit_attempts_watched", stands.watched)
        self._set_gauge("remit_outbox_unsent", stands.unsent)
        self._set_gauge("remit_wal_bytes", wal_bytes(self._store.engine))
        self._set_gauge("remit_worker_seen_seconds", age_s(stands.seen_ms))

    def _set_gauge(self, name: str, value: float, *labels: str) -> None:
        gauge = self._gauges[name]
        (gauge.labels(*labels) if labels else gauge).set(value)


def _create_gauges(registry: CollectorRegistry) -> Mapping[str, Gauge]:
    described: Mapping[str, tuple[str, tuple[str, ...]]] = {
        "remit_commands": ("Commands by state.", ("state",)),
        "remit_oldest_seconds": ("Age of the oldest unfinished command of a state.", ("state",)),
        "remit_waiting": ("Pending approvals, open reviews and commands overdue for a worker.", ("what",)),
        "remit_waiting_seconds": ("Age of the oldest item in remit_waiting.", ("what",)),
        "remit_steps_in_doubt": ("Steps whose outcome is not known.", ()),
        "remit_attempts_watched": ("Attempts whose outcome has not been confirmed.", ()),
        "remit_outbox_unsent": ("Outbox entries that no worker has checked yet. Workers check every 5 seconds.", ()),
        "remit_wal_bytes": ("Size of the write-ahead log; 0 where there is none.", ()),
        "remit_worker_seen_seconds": ("Time since the last worker heartbeat.", ()),
    }
    return {name: Gauge(name, text, labels, registry=registry) for name, (text, labels) in described.items()}


def metrics_app(metrics: Metrics, guard: RequestGuard) -> ASGIApp:
    """`GET /metrics` and nothing else, for the hosts that are allowed."""

    async def handle_request(request: Request) -> Response:
        await guard(request)
        if request.url.path != PATH:
            raise HttpRefused(404, standard_refusal("not_found"))
        require_method(request, "GET", "HEAD")
        return Response(await metrics.text(), media_type=CONTENT_TYPE_LATEST)

    return as_asgi_app(handle_request)
