"""The ports for registering published pages with a monitoring system and reporting their status to it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Protocol, runtime_checkable

from execution.core.outcomes import LookupResult
from execution.core.quiescence import Bounds
from execution.core.request import Prepared

SHARED: Final = "shared_check"
"""Set in a receipt when the article is covered by the shared check instead of its own."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MonitoringCheck:
    """A request to monitor one article at its URL.

    key: one per article, the same for all versions; lower case, digits and hyphens. tags: contain no spaces. shared:
    the article is already known to be covered by the shared check.
    """

    key: str
    name: str
    url: str
    tags: tuple[str, ...]
    site: str
    article_id: str
    version: int
    shared: bool = False


class Monitoring(Protocol):
    """Checks by key. Registering is an upsert, so a later version replaces the earlier one's check."""

    @property
    def bounds(self) -> Bounds: ...

    def register(self, check: MonitoringCheck) -> Prepared: ...

    async def observe(self, check: MonitoringCheck) -> LookupResult:
        """Look up the check.

        Present: it matches (`rows` counts duplicates), or the shared check covers the article. Absent with a receipt:
        it has other values, such as an earlier version's. Absent: it does not exist.
        """
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class PageReport:
    """The result of one run of the page check. Articles are identified by their check keys.

    shared_key: the installation's shared check. every_s: time until the next run. articles: all known articles.
    checked: those fetched in this run. failing: a line of text for each page that failed when it was last fetched.
    """

    shared_key: str
    shared_name: str
    every_s: int
    articles: frozenset[str]
    checked: frozenset[str]
    failing: Mapping[str, str]


@runtime_checkable
class ReceivesReports(Protocol):
    """A monitoring system that does not fetch pages itself and has to be sent the results."""

    async def report(self, report: PageReport) -> str | None:
        """Send the results. Returns None, or a code for why a failure may not alert anyone."""
        ...
