"""Points a WordPress site's section at another URL. Articles belong to the site's name, so they keep their history."""

from contextlib import aclosing
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from adapters.wordpress import WordPressSite
from adapters.wordpress.detection import DetectedSite
from execution.admission.history import load_object_history
from execution.articles.publishing.site.target import for_post_type
from execution.catalog import PreviousVersion
from execution.core.command import SagaState
from execution.core.outcomes import CannotTell, Present
from execution.core.plans.groups import listed_calls
from execution.core.quiescence import Bounds
from execution.core.root_kinds import Kind
from execution.policy.schedules import approved_until_ms
from execution.store.access import authority, people
from execution.store.commands import registry
from execution.store.connection import Connection
from server.configuration.loader import Config
from server.configuration.settings import Settings, SiteSection
from server.exits import CommandFailed
from server.operations.approvals.blockers import is_revoked
from server.operations.people.operator_config import edit_config
from server.permissions.operators import known_operators
from server.runtime.installation import Installation

_ARTICLES_COMPARED_MAX: Final = 10
_ARTICLES_SCANNED_MAX: Final = 500


@dataclass(slots=True)
class Comparison:
    """The IDs of the newest articles, by what the new URL has under the post ID that Remit recorded."""

    same: list[str] = field(default_factory=list)
    edited: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)


def moved_section(site: SiteSection, detected: DetectedSite) -> SiteSection:
    """Move the URLs below the site's own. A public URL on another host is a separate front end, and stays."""

    def moved(url: str) -> str:
        former = site.url.rstrip("/")
        is_below = url == former or url.startswith((f"{former}/", f"{former}?"))
        return detected.url + url.removeprefix(former) if is_below else url

    public_url = moved(site.public_url)
    if public_url != site.public_url or not public_url:
        public_url = detected.public_url if detected.permalinks else public_url
    changes: dict[str, Any] = {"url": detected.url, "public_url": public_url}
    if site.cloudflare is not None:
        changes["cloudflare"] = site.cloudflare.model_copy(update={"purge": tuple(map(moved, site.cloudflare.purge))})
    return site.model_copy(update=changes)


async def compare_articles(at: Installation, name: str, section: SiteSection) -> Comparison:
    """Look for the newest published articles at the new URL. Raises CommandFailed if the site cannot be read."""
    articles = await at.status.articles(at.tenant, name, _ARTICLES_SCANNED_MAX)
    comparison = Comparison()
    password = at.config.site_password(name).value
    network = at.config.network()
    site = WordPressSite(
        section.url, section.user, password, Bounds(), own_posts_only=section.own_posts_only, network=network
    )
    async with aclosing(site):
        for article in [each for each in articles if each.command_id][:_ARTICLES_COMPARED_MAX]:
            known = await at.store.read(partial(_last_write, article.command_id or ""))
            if not (known.live and known.post_id and known.post_id.isdecimal()):
                continue
            seen = await for_post_type(site, known.plan).read(post_id=known.post_id)
            if isinstance(seen, CannotTell):
                problem = f"Cannot read post {known.post_id} at {section.url} ({seen.code})."
                raise CommandFailed(seen.code, problem, "Nothing was changed. Try again when the site responds.")
            if not isinstance(seen, Present) or seen.receipt.data.get("slug") != known.slug:
                comparison.missing.append(article.object_id)
            elif seen.receipt.version != known.external_version:
                comparison.edited.append(article.object_id)
            else:
                comparison.same.append(article.object_id)
    return comparison


def _last_write(command_id: str, conn: Connection) -> PreviousVersion:
    root = registry.load_saga(conn, command_id).root
    return load_object_history(conn, root.tenant, root.workflow_id).previous


def save_section(config: Config, name: str, section: SiteSection) -> None:
    """Write the moved URLs to remit.toml. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        table = document["site"][name]
        table["url"] = section.url
        table["public_url"] = section.public_url
        if section.cloudflare is not None and section.cloudflare != settings.site[name].cloudflare:
            table["cloudflare"]["purge"] = list(section.cloudflare.purge)

    edit_config(config.home, edit_document)


def unfinished_commands(at: Installation, name: str, conn: Connection) -> dict[str, int | None]:
    """Return when the authorization of each unfinished command on the site ends. Call this before the move.

    None means that something else has already stopped the command, which a move must not override.
    """
    commands = {}
    for root_id in people.unfinished_root_ids(conn, tenant=at.tenant):
        saga = registry.load_saga(conn, root_id)
        sites = [call["site"] for call in listed_calls(saga.root)] if saga.kind is Kind.PLAN else [saga.root.site]
        intent = at.config.settings.intent.get(saga.root.object_kind)
        if name in sites and not saga.root.role.is_in_plan and (intent is None or intent.for_site == name):
            commands[root_id] = _authorized_until_ms(at, saga, conn)
    return commands


def _authorized_until_ms(at: Installation, saga: SagaState, conn: Connection) -> int | None:
    grant = authority.find_grant(conn, saga.root.command_id)
    if grant is None or grant.policy_hash not in ("", at.catalog.policy_hash(saga.root)):
        return None
    if is_revoked(at, conn, saga.root):
        return None
    until_ms = max(grant.grant_until_ms, approved_until_ms(saga, known_operators(at.config.settings)))
    return until_ms if until_ms > at.clock.now_ms() else None
