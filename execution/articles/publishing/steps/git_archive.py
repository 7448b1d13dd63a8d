"""Archive each version on its own Git branch before anything is written to the site.

The branch holds the source, the rendered content and the metadata. It stays if the publication succeeds; otherwise it
is deleted, unless someone has pushed to it. The optional pull request is a separate step, opened after the branch is
created and closed before it is deleted.
"""

import hashlib
from typing import Any, Final

from execution.articles.publishing.params import (
    PublishParams,
    article_resource,
    artifact_ref,
    content_of,
    generation_of,
)
from execution.articles.publishing.site.deleted_posts import accept_missing_with_receipt
from execution.core.command import StepContext
from execution.core.definition import Action, LookupContract, StepDefinition
from execution.core.events import canonical
from execution.core.outcomes import FailureClass, LookupResult, Receipt, Unprepared, require_value
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import BRANCHES, ArchivedFile, ContentVersion, Ports, PullRequest, Repository

SYSTEM: Final = "github"
ARCHIVE: Final = "ARCHIVE_CONTENT_VERSION"
DELETE: Final = "DELETE_ARCHIVE_BRANCH"
REQUEST: Final = "OPEN_ARCHIVE_PULL_REQUEST"
CLOSE: Final = "CLOSE_ARCHIVE_PULL_REQUEST"
DEADLINE_S: Final = 30.0
"""Three requests, the first with the content in it."""
_RETRY: Final = RetryPolicy(attempts_max=5, base_s=2.0)
_SUFFIXES: Final = {"markdown": "md", "html": "html", "blocks": "html", "text": "txt"}
_METADATA: Final = (
    *("site", "article_id", "version", "title", "slug", "url", "excerpt", "meta_description", "categories", "tags"),
    *("sources", "structured_data", "featured_image", "publish_at", "content_format", "content_bytes"),
    *("content_sha256", "source_sha256", "policy_version"),
)
"""The parameters to archive. Recipient addresses are excluded, because a repository has a wider audience."""

_MAY_WRITE: Final = "the token must be able to write to the repository and read its base branch"
_UNCACHED: Final = "authenticated, Cache-Control: no-cache; a replica's lag is declared as staleness"
_BRANCH: Final = LookupContract(
    strength="strong",
    covers="the branch with that name and its head commit",
    authority=_MAY_WRITE,
    cache_bypass=_UNCACHED,
)
_PULLS: Final = LookupContract(
    strength="strong",
    covers="every pull request from the version's branch, open or not, whoever opened it",
    authority=_MAY_WRITE,
    cache_bypass=_UNCACHED,
)


def require_repository(ports: Ports) -> Repository:
    return require_value(ports.repository, "repository_not_configured")


def version_path(context: StepContext) -> str:
    """Return the version's path, such as `blog/article-0028/v1`, plus the generation for a repeat."""
    params = PublishParams.of(context.params)
    suffix = generation_of(context.key).replace("#", "-")
    return f"{params.site}/{params.article_id}/v{params.version}{suffix}"


def branch_name(context: StepContext) -> str:
    """Return the version's branch, escaping what Git forbids (`a..b`, `a.`, `a.lock`) without collisions."""
    return "/".join((BRANCHES, *(_escape_branch_part(part) for part in version_path(context).split("/"))))


def _escape_branch_part(name: str) -> str:
    forbidden = ".." in name or name.endswith((".", ".lock"))
    return name.replace(".", "=2e") if forbidden else name


async def content_version(ports: Ports, context: StepContext) -> ContentVersion:
    """Build the version to archive from frozen parameters and content, identically on every attempt."""
    params, place = PublishParams.of(context.params), version_path(context)
    source = await ports.artifacts.get(artifact_ref(params.source_sha256))
    if hashlib.sha256(source).hexdigest() != params.source_sha256:
        raise Unprepared(FailureClass.PERMANENT, "artifact_altered")
    return ContentVersion(
        marker=context.marker,
        branch=branch_name(context),
        subject=f"Archive {place}",
        date_s=context.accepted_at_ms // 1000,
        files=(
            ArchivedFile(path=f"{place}/source.{_SUFFIXES[params.content_format]}", content=source.decode()),
            ArchivedFile(path=f"{place}/content.html", content=await content_of(ports.artifacts, params)),
            ArchivedFile(path=f"{place}/metadata.json", content=canonical(archived_metadata(context))),
        ),
    )


def archived_metadata(context: StepContext) -> dict[str, Any]:
    kept = {name: context.params[name] for name in _METADATA}
    return {**kept, "proposal_hash": PublishParams.of(context.params).proposal_hash, "command_id": context.root_id}


def _archive_receipt(context: StepContext) -> Receipt:
    return require_value(context.receipts.get(ARCHIVE), "archive_missing")


def _expected_commit(context: StepContext) -> str:
    """Return the head that compensation expects. A ruling may have changed it."""
    return context.expected_version or _archive_receipt(context).version


async def _prepare_archive(ports: Ports, context: StepContext) -> Prepared:
    return await require_repository(ports).archive(await content_version(ports, context))


async def _find_archived(ports: Ports, context: StepContext) -> LookupResult:
    known = context.receipts.get(ARCHIVE)
    version = await content_version(ports, context)
    return await require_repository(ports).observe_archived(version, known_commit=known.version if known else None)


async def _verify_archived(ports: Ports, context: StepContext, receipt: Receipt) -> LookupResult:
    version = await content_version(ports, context)
    return await require_repository(ports).observe_archived(version, known_commit=receipt.version)


async def _prepare_branch_deletion(ports: Ports, context: StepContext) -> Prepared:
    return require_repository(ports).delete_branch(branch=_archive_receipt(context).resource_id)


async def _find_deleted(ports: Ports, context: StepContext) -> LookupResult:
    branch, commit = _archive_receipt(context).resource_id, _expected_commit(context)
    return accept_missing_with_receipt(
        await require_repository(ports).observe_deleted(branch=branch, commit=commit), context, DELETE
    )


def build_pull_request(context: StepContext) -> PullRequest:
    """Build the pull request, with a summary instead of the content.

    Proposal text is quoted so that it cannot trigger mentions or references.
    """
    params, archived = PublishParams.of(context.params), _archive_receipt(context)
    lines = (
        f"Version {params.version} of `{params.article_id}` for the site `{params.site}`.",
        f"* title: `{params.title.replace('`', chr(39))}`",
        f"* content: {params.content_bytes} bytes, SHA-256 `{params.content_sha256}`",
        f"* proposal: `{params.proposal_hash}`",
        f"* command: `{context.root_id}`",
    )
    return PullRequest(
        marker=context.marker,
        branch=archived.resource_id,
        commit=archived.version,
        title=f"Archive {version_path(context)}",
        body="\n\n".join((lines[0], "\n".join(lines[1:]))),
    )


def _pull_request_receipt(context: StepContext) -> Receipt:
    return require_value(context.receipts.get(REQUEST), "pull_request_missing")


async def _prepare_pull_request(ports: Ports, context: StepContext) -> Prepared:
    return require_repository(ports).open_pull_request(build_pull_request(context))


async def _find_pull_request(ports: Ports, context: StepContext) -> LookupResult:
    return await require_repository(ports).observe_pull_request(build_pull_request(context))


async def _prepare_pull_request_closure(ports: Ports, context: StepContext) -> Prepared:
    return require_repository(ports).close_pull_request(number=_pull_request_receipt(context).resource_id)


async def _find_closed(ports: Ports, context: StepContext) -> LookupResult:
    expected = context.expected_version or _pull_request_receipt(context).version
    return await require_repository(ports).observe_closed(
        number=_pull_request_receipt(context).resource_id, commit=expected
    )


ARCHIVE_CONTENT_VERSION: Final[StepDefinition[Ports]] = StepDefinition(
    name=ARCHIVE,
    effect=EffectClass.COMPENSABLE,
    action=Action(
        system=SYSTEM,
        operation="archive",
        forward=_prepare_archive,
        observe=_find_archived,
        verify=_verify_archived,
        adopts=False,
        repeat=ResendPolicy.BY_KEY,
        retry=_RETRY,
        deadline_s=DEADLINE_S,
        lookup=_BRANCH,
    ),
    compensation=Action(
        system=SYSTEM,
        operation="delete_branch",
        expects=True,
        forward=_prepare_branch_deletion,
        observe=_find_deleted,
        repeat=ResendPolicy.NEVER,
        retry=_RETRY,
        lookup=_BRANCH,
    ),
    compensation_type=DELETE,
    compensable_while="nobody pushed to the branch",
    resource=article_resource,
    when=lambda params: bool(params["archive"]),
    receipt_columns=("commit_sha", "branch", "artifact_hash"),
    summary="commit the version to its own branch",
    manual="look for the branch remit/SITE/ARTICLE/vN; delete it when nothing was published and nobody pushed to it",
)

OPEN_ARCHIVE_PULL_REQUEST: Final[StepDefinition[Ports]] = StepDefinition(
    name=REQUEST,
    effect=EffectClass.COMPENSABLE,
    action=Action(
        system=SYSTEM,
        operation="open_pull_request",
        forward=_prepare_pull_request,
        observe=_find_pull_request,
        adopts=False,
        repeat=ResendPolicy.NEVER,
        retry=_RETRY,
        lookup=_PULLS,
    ),
    compensation=Action(
        system=SYSTEM,
        operation="close_pull_request",
        expects=True,
        forward=_prepare_pull_request_closure,
        observe=_find_closed,
        repeat=ResendPolicy.NEVER,
        retry=_RETRY,
        lookup=_PULLS,
    ),
    compensation_type=CLOSE,
    compensable_while="it is not merged, and nobody pushed to its branch",
    resource=article_resource,
    when=lambda params: bool(params["pull_request"]),
    receipt_columns=("state",),
    summary="open a pull request for the version's branch",
    manual="look at the pull requests of the branch remit/SITE/ARTICLE/vN; close it when nothing was published",
)
