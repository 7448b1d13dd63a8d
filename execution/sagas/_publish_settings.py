"""The settings of publishing. Every decision records their hash, also in a home that never loads the saga."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from execution.sagas.publishing.plan import SiteRules


@dataclass(frozen=True, slots=True, kw_only=True)
class PublishSettings:
    """Publishing settings and saga timings.

    lists: mail addresses by list name.
    webhooks: the names of lists that are webhook receivers.
    archive, publications, monitoring, mail: whether each system is configured.
    pull_request: whether to open a pull request for an archived version.
    mail_domain: the domain part of Message-IDs.
    policy_version: the version of these rules, shown to approvers.
    """

    sites: Mapping[str, SiteRules]
    lists: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    webhooks: frozenset[str] = frozenset()
    archive: bool = False
    pull_request: bool = False
    publications: bool = False
    monitoring: bool = False
    monitoring_tags: tuple[str, ...] = ()
    mail: bool = False
    mail_domain: str = "remit.invalid"
    policy_version: str = "1"
    approval_ttl_s: float = 72 * 3_600.0
    deadline_s: float = 7 * 86_400.0
    max_lateness_s: float = 3_600.0
