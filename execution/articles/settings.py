"""The settings of publishing. Every decision records their hash, also in a home that never loads the saga."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from execution.articles.purge_urls import BATCHES_MAX, max_batch_count
from execution.core.definition import APPROVAL_TTL_S
from execution.policy.risk import NOTHING, RiskMinimum

REQUIRABLE: Final = frozenset(
    {"featured_image", "links_https", "meta_description", "sources", "structured_data", "title"}
)


@dataclass(frozen=True, slots=True, kw_only=True)
class SiteRules:
    """One site. system: where it is written to. url: an article's address with `{slug}` in it; empty: not known.
    require: what its gate insists on. timezone: in which people there read times; empty: UTC alone is shown. purge:
    what the cache in front of it is to forget, as `execution.articles.purge_urls` reads it; empty: there is
    none. keeps_description: it has a place for a meta description. least: what is asked of a publication there.
    """

    system: str = ""
    url: str = ""
    require: frozenset[str] = frozenset({"title"})
    timezone: str = ""
    purge: tuple[str, ...] = ()
    purge_batch: int = 30
    keeps_description: bool = False
    least: RiskMinimum = NOTHING
    verify_page: bool = True
    create_tags: bool = True
    keep_draft_edits: bool = False
    post_types: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The custom post types that agents may write, with their REST bases."""
    custom_fields: tuple[str, ...] = ()
    image_hosts: tuple[str, ...] = ()
    create_categories: bool = False

    def __post_init__(self) -> None:
        if self.require - REQUIRABLE:
            raise ValueError(f"a site cannot require {sorted(self.require - REQUIRABLE)}")
        if max_batch_count(self.purge, self.purge_batch) > BATCHES_MAX:
            raise ValueError(f"too many URLs to purge: they must fit in {BATCHES_MAX} requests")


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
    approval_ttl_s: float = APPROVAL_TTL_S
    deadline_s: float = 7 * 86_400.0
    max_lateness_s: float = 3_600.0
