"""The interfaces through which the engine and the sagas use external systems.

Adapters implement the system ports; the composition root supplies the clock, ids and randomness. The simulation's fakes
implement the same protocols.

A write returns a `Prepared` request (`execution.core.request`): the engine builds the bytes, connects, commits the
fence and then sends. A read returns a lookup result and never raises because of the external system. Each adapter also
has a `probe()` for `remit doctor` (`execution.ports.probes`).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from execution.core.outcomes import Receipt
from execution.ports.artifacts import Artifacts
from execution.ports.cache import PageCache
from execution.ports.journal import JournalCipher, JournalReader
from execution.ports.links import LinkChecker
from execution.ports.listing import Listing, ListsMarkedObjects, MarkedObject
from execution.ports.machine import Clock, IdGenerator, RandomSource
from execution.ports.mail import MailMessage, MailSender
from execution.ports.media import Image, MediaLibrary
from execution.ports.monitoring import Monitoring, MonitoringCheck
from execution.ports.probes import Severity, SupportsProbe, Symptom
from execution.ports.publications import Incident, PublicationRecord, Publications
from execution.ports.repository import BRANCHES, ArchivedFile, ContentVersion, PullRequest, Repository
from execution.ports.services import Application, Service, ServiceRecords
from execution.ports.webhook import Webhook, WebhookEvent


@dataclass(frozen=True, slots=True, kw_only=True)
class Ports:
    """All adapters that sagas use.

    media, caches: by site name. services: by service name. recipients, webhooks: by list name.
    links: None if link checks are off. intents: what each `catalog.CatalogEntry.ports` opened, by intent name.
    """

    artifacts: Artifacts
    caches: Mapping[str, PageCache] = field(default_factory=dict)
    monitoring: Monitoring | None = None
    media: Mapping[str, MediaLibrary] = field(default_factory=dict)
    repository: Repository | None = None
    publications: Publications | None = None
    mail: MailSender | None = None
    recipients: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    webhooks: Mapping[str, Webhook] = field(default_factory=dict)
    links: LinkChecker | None = None
    services: Mapping[str, ServiceRecords] = field(default_factory=dict)
    intents: Mapping[str, Any] = field(default_factory=dict)
    journal: JournalReader | None = None
    """Set by the worker, for steps that need what another command or an earlier attempt has stored."""
    cipher: JournalCipher | None = None
    """None only where there is no home, as in a simulation. Saved values are then not encrypted."""


__all__ = [
    "BRANCHES",
    "Application",
    "ArchivedFile",
    "Artifacts",
    "Clock",
    "ContentVersion",
    "IdGenerator",
    "Image",
    "Incident",
    "LinkChecker",
    "Listing",
    "ListsMarkedObjects",
    "MailMessage",
    "MailSender",
    "MarkedObject",
    "MediaLibrary",
    "Monitoring",
    "MonitoringCheck",
    "PageCache",
    "Ports",
    "PublicationRecord",
    "Publications",
    "PullRequest",
    "RandomSource",
    "Receipt",
    "Repository",
    "Service",
    "ServiceRecords",
    "Severity",
    "SupportsProbe",
    "Symptom",
    "Webhook",
    "WebhookEvent",
]
