"""The frozen parameters of a withdrawal, planned from the journal's record of the publication.

An operator names the command that published the article, so it cannot remove a different version by mistake. The post,
its expected version, its row and its recipients all come from that record, never from the caller.
An agent names the article. For a post that Remit did not create, the plan starts from the agent's read of it.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from html import unescape
from typing import Any, Final
from urllib.parse import unquote

from _remit.error_codes import ErrorCode
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.site_parts import part_kind
from execution.articles.publishing.params import PublishParams, article_resource
from execution.articles.publishing.planning.plan import POST_TYPES
from execution.articles.publishing.steps.mail import NOTIFY
from execution.articles.publishing.steps.monitoring import REGISTER
from execution.articles.publishing.steps.records import RECORD
from execution.articles.publishing.steps.webhook import SEND
from execution.articles.purge_urls import fill_url_templates, live_url, url_origin
from execution.articles.settings import PublishSettings
from execution.articles.withdrawal.redirect import redirect_target
from execution.bundled.frozen_params import frozen_fields, frozen_json, params_digest
from execution.catalog import Plan, PreviousVersion
from execution.core.calls.undo import NOTHING_TO_UNDO
from execution.core.root_kinds import UNDOES
from execution.proposal import IntakeRefused, Proposal

REASON_CHARS_MAX: Final = 500
_OF_NEWEST_VERSION: Final = ("version", "base_version", "publication", "publication_generation", "recorded")
"""The parameters that name the article's newest version, which may be an earlier undo of the same plan."""
_AGENT_REASON: Final = "proposed by an agent"


@dataclass(frozen=True, slots=True, kw_only=True)
class WithdrawParams:
    """The frozen parameters of a withdrawal.

    publication, publication_generation: the publishing command and its generation.
    base_version: the post version expected before our write.
    incidents: whether the customer records incidents.
    recorded: whether there is a publication row to update.
    purge: the URLs to purge.
    monitored: whether the article has a monitoring check.
    recipients, webhook: who was notified of the publication and gets the correction.
    by_agent: an agent proposed it, for the post as it is now rather than for one version.
    rest_base: the REST route of a custom post type.
    redirect_to: the URL to which the post's own URL will redirect.
    undoes: the publication that this reverses. left: the `version`, `raw_hash` and `stamps` that it gave the post.
    stays: its effects that cannot be recalled.
    """

    site: str
    article_id: str
    version: int
    title: str
    slug: str
    url: str
    post_id: str
    base_version: str
    publication: str
    publication_generation: str
    incidents: bool
    recorded: bool
    purge: tuple[str, ...]
    purge_batch: int
    monitored: bool
    monitoring_tags: tuple[str, ...]
    recipients: tuple[str, ...]
    webhook: str
    mail_domain: str
    reason: str
    policy_version: str
    post_type: str = "post"
    by_agent: bool = False
    rest_base: str = ""
    redirect_to: str = ""
    undoes: str = ""
    left: Mapping[str, Any] | None = None
    stays: tuple[str, ...] = ()

    @property
    def proposal_hash(self) -> str:
        """SHA-256 of everything above."""
        return params_digest(self)

    def to_json(self) -> dict[str, Any]:
        """Return the parameters as JSON values."""
        return {name: value for name, value in frozen_json(self).items() if value or name != UNDOES}

    @classmethod
    def of(cls, params: Mapping[str, Any]) -> WithdrawParams:
        """The typed view of stored parameters."""
        values = frozen_fields(cls, params)
        lists: dict[str, Any] = {
            name: tuple(values[name]) for name in ("purge", "monitoring_tags", "recipients", "stays") if name in values
        }
        return cls(**{**values, **lists})


def plan_withdrawal(
    settings: PublishSettings, proposal: Proposal, content_sha256: str, previous: PreviousVersion
) -> Plan:
    """The plan of one withdrawal. Raises IntakeRefused."""
    reason = str(proposal.arguments.get("reason") or "")
    if len(reason) > REASON_CHARS_MAX:
        raise IntakeRefused("too_long", field="reason", limit=REASON_CHARS_MAX, actual=len(reason))
    if proposal.site not in settings.sites:
        raise IntakeRefused("unknown_site", field="site")
    if UNDOES in proposal.arguments:
        frozen = _undo_params(settings, proposal, previous)
    elif proposal.arguments.get("unpublish"):
        frozen = _agent_params(settings, proposal, previous)
        if given := proposal.arguments.get("redirect_to"):
            frozen = replace(frozen, redirect_to=redirect_target(given, frozen.url))
    elif previous.live and proposal.arguments.get("publication") == previous.command_id:
        frozen = _params_from_publication(settings, proposal, previous, reason)
    else:
        raise IntakeRefused("not_live", field="publication")
    params = frozen.to_json()
    resources = (article_resource(params), f"slug/{frozen.site}/{frozen.slug}")
    return Plan(params=params, resources=resources, base_version=None if frozen.by_agent else frozen.base_version)


def _undo_params(settings: PublishSettings, proposal: Proposal, previous: PreviousVersion) -> WithdrawParams:
    """An undo gets the checks and the minimum risk of an agent's proposal, whoever asks for it."""
    arguments = proposal.arguments
    if not previous.live or previous.post_id != arguments["left"]["post_id"]:
        raise IntakeRefused(NOTHING_TO_UNDO, detail="The post that this command published is no longer public.")
    known = _params_from_publication(settings, proposal, previous, f"undo of {arguments[UNDOES]}")
    if proposal.base is not None:
        known = _as_first_published(known, settings, proposal, PreviousVersion(**proposal.base))
    return replace(
        known, by_agent=True, undoes=arguments[UNDOES], left=arguments["left"], stays=tuple(arguments["stays"])
    )


def _as_first_published(
    newest: WithdrawParams, settings: PublishSettings, proposal: Proposal, published: PreviousVersion
) -> WithdrawParams:
    """In a plan, earlier undos take the article back to `published`, so that decides what the approver signs."""
    signed = _params_from_publication(settings, proposal, published, newest.reason)
    return replace(signed, **{name: getattr(newest, name) for name in _OF_NEWEST_VERSION})


def _agent_params(settings: PublishSettings, proposal: Proposal, previous: PreviousVersion) -> WithdrawParams:
    if proposal.version < previous.version:
        raise IntakeRefused(
            ErrorCode.STALE_VERSION, field="version", limit=previous.version + 1, actual=proposal.version
        )
    post = None if proposal.base is None else LivePost.from_json(proposal.base)
    if post is not None and (post.cannot_edit or part_kind(post.post_id)):
        detail = post.cannot_edit or "Only posts and pages can be unpublished. Edit its text instead."
        raise IntakeRefused("not_editable", field="unpublish", detail=detail)
    if post is not None and post.post_id != (
        previous.post_id or proposal.object_id.removeprefix("post-").partition("-")[0]
    ):
        detail = "This article_id belongs to another post. Use the arguments that the read of the post returned."
        raise IntakeRefused("post_already_managed", field="article_id", detail=detail)
    if previous.live:
        known = _params_from_publication(settings, proposal, previous, _AGENT_REASON)
        now = known if post is None else _params_from_post(settings, proposal, post)  # a person may have renamed it
        return replace(known, by_agent=True, title=now.title, slug=now.slug, url=now.url, purge=now.purge)
    if post is None:
        detail = (
            "Remit has no published version of this article. If the post is public, read it with query_command_status "
            "and send its `edit.arguments` with `unpublish`. The user can cancel a schedule in the console."
        )
        raise IntakeRefused("not_live", field="article_id", detail=detail)
    if post.status not in ("publish", "future"):
        detail = "The post is neither published nor scheduled. Tell the user."
        raise IntakeRefused("not_live", field="unpublish", detail=detail)
    return _params_from_post(settings, proposal, post)


def _params_from_post(settings: PublishSettings, proposal: Proposal, post: LivePost) -> WithdrawParams:
    """Remit did not announce, record or monitor this publication, so only the post and the cache change."""
    rules, slug = settings.sites[proposal.site], unquote(post.slug)
    if post.post_type not in (*POST_TYPES, *rules.post_types):
        raise IntakeRefused("invalid_post_type", field="base_version")
    url = live_url(post.url, rules.url.replace("{slug}", slug))
    return WithdrawParams(
        site=proposal.site,
        article_id=proposal.object_id,
        version=proposal.version,
        title=unescape(post.title),
        slug=slug,
        url=url,
        post_id=post.post_id,
        base_version=post.version,
        publication="",
        publication_generation="",
        incidents=False,
        recorded=False,
        purge=fill_url_templates(rules.purge, url),
        purge_batch=rules.purge_batch,
        monitored=False,
        monitoring_tags=(),
        recipients=(),
        webhook="",
        mail_domain=settings.mail_domain,
        reason=_AGENT_REASON,
        policy_version=settings.policy_version,
        post_type=post.post_type,
        rest_base=rules.post_types.get(post.post_type, ""),
        by_agent=True,
    )


def _params_from_publication(
    settings: PublishSettings, proposal: Proposal, previous: PreviousVersion, reason: str
) -> WithdrawParams:
    if previous.post_id is None or not previous.external_version:
        raise IntakeRefused("not_live", field="publication")
    published = PublishParams.of(previous.plan)
    rules, url = settings.sites[proposal.site], previous.url or published.url
    expected = published.url
    if rules.url and url_origin(url) not in map(url_origin, (rules.system, rules.url)):  # the site has moved
        url = rules.url.replace("{slug}", previous.slug or published.slug)
        expected = url
    return WithdrawParams(
        site=proposal.site,
        article_id=proposal.object_id,
        version=previous.version,
        title=previous.corrected_title or published.title,
        slug=previous.slug or published.slug,
        url=url,
        post_id=previous.post_id,
        base_version=previous.external_version,
        publication=previous.command_id or "",
        publication_generation=previous.generation,
        incidents=settings.publications,
        recorded=settings.publications and RECORD in previous.steps,
        purge=fill_url_templates(rules.purge, live_url(url, expected)),
        purge_batch=rules.purge_batch,
        monitored=settings.monitoring and REGISTER in previous.steps,
        monitoring_tags=settings.monitoring_tags,
        recipients=published.recipients if settings.mail and NOTIFY in previous.steps else (),
        webhook=published.webhook if published.webhook in settings.webhooks and SEND in previous.steps else "",
        mail_domain=settings.mail_domain,
        reason=reason,
        policy_version=settings.policy_version,
        post_type=published.post_type,
        rest_base=published.rest_base,
    )
