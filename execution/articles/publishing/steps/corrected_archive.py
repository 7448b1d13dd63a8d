"""Archive an editor's corrections after the pivot, on a branch of their own.

The agent's version was archived before the approval, and a second commit on its branch would look like drift. If
nobody has corrected the draft, these steps succeed without a request.
"""

import hashlib
from dataclasses import replace
from typing import Any, Final

from execution.articles.publishing.params import article_of
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.draft_revision import revised_subject
from execution.articles.publishing.steps.finishing import finishing_step
from execution.articles.publishing.steps.git_archive import (
    ARCHIVE_CONTENT_VERSION,
    OPEN_ARCHIVE_PULL_REQUEST,
    archived_metadata,
    branch_name,
    require_repository,
    version_path,
)
from execution.articles.publishing.steps.image_uploads import NoRequest
from execution.core.command import StepContext
from execution.core.definition import StepDefinition
from execution.core.editor_changes import corrected_fields
from execution.core.events import canonical
from execution.core.outcomes import LookupResult, Present, Receipt, require_value
from execution.core.request import Prepared
from execution.ports import ArchivedFile, ContentVersion, Ports, PullRequest

ARCHIVE_CORRECTION: Final = "ARCHIVE_CORRECTED_VERSION"
REQUEST_CORRECTION: Final = "OPEN_CORRECTION_PULL_REQUEST"
_SUFFIX: Final = "-corrected"
_NOT_NEEDED: Final = Present(receipt=Receipt(resource_id="none", data={"status": "not_needed"}), skipped=True)
_OF_THE_SOURCE: Final = ("source_sha256", "structured_data")
"""The corrected content has no source, and holds its structured data itself."""


def _is_archived(context: StepContext) -> bool:
    """A text that the editor has put behind a password is not for the repository's readers."""
    return bool(corrected_fields(context.revision)) and "protected" not in context.revision["changed"]


async def _corrected_version(ports: Ports, context: StepContext) -> ContentVersion:
    """Build the version from the frozen plan and the signed revision, identically on every attempt."""
    place = version_path(context) + _SUFFIX
    content = (await article_of(ports, context)).content
    return ContentVersion(
        marker=context.marker,
        branch=branch_name(context) + _SUFFIX,
        subject=f"Archive {place}",
        date_s=context.accepted_at_ms // 1000,
        files=(
            ArchivedFile(path=f"{place}/content.html", content=content),
            ArchivedFile(path=f"{place}/metadata.json", content=canonical(_corrected_metadata(context, content))),
        ),
    )


def _corrected_metadata(context: StepContext, content: str) -> dict[str, Any]:
    proposed = {name: value for name, value in archived_metadata(context).items() if name not in _OF_THE_SOURCE}
    revised = revised_subject({"revision": context.revision})
    return {
        **proposed,
        **{name: value for name, value in revised.items() if name in proposed},
        "content_format": "html",
        "content_bytes": len(content.encode()),
        "content_sha256": hashlib.sha256(content.encode()).hexdigest(),
        "editor_changes": list(corrected_fields(context.revision)),
        "corrects": version_path(context),
    }


async def _prepare_archive(ports: Ports, context: StepContext) -> Prepared:
    if not _is_archived(context):
        return NoRequest()
    return await require_repository(ports).archive(await _corrected_version(ports, context))


async def _find_archived(ports: Ports, context: StepContext) -> LookupResult:
    return await _verify_archived(ports, context, context.receipts.get(ARCHIVE_CORRECTION))


async def _verify_archived(ports: Ports, context: StepContext, receipt: Receipt | None) -> LookupResult:
    if not _is_archived(context):
        return _NOT_NEEDED
    version = await _corrected_version(ports, context)
    return await require_repository(ports).observe_archived(version, known_commit=receipt.version if receipt else None)


def _pull_request(context: StepContext) -> PullRequest:
    archived = require_value(context.receipts.get(ARCHIVE_CORRECTION), "archive_missing")
    place = version_path(context)
    return PullRequest(
        marker=context.marker,
        branch=archived.resource_id,
        commit=archived.version,
        title=f"Archive {place}{_SUFFIX}",
        body=f"The approved version of `{place}`, with an editor's changes.\n\n* command: `{context.root_id}`",
    )


async def _prepare_pull_request(ports: Ports, context: StepContext) -> Prepared:
    if not _is_archived(context):
        return NoRequest()
    return require_repository(ports).open_pull_request(_pull_request(context))


async def _find_pull_request(ports: Ports, context: StepContext) -> LookupResult:
    if not _is_archived(context):
        return _NOT_NEEDED
    return await require_repository(ports).observe_pull_request(_pull_request(context))


ARCHIVE_CORRECTED_VERSION: Final[StepDefinition[Ports]] = finishing_step(
    name=ARCHIVE_CORRECTION,
    action=replace(
        ARCHIVE_CONTENT_VERSION.action,
        operation="archive_correction",
        forward=_prepare_archive,
        observe=_find_archived,
        verify=_verify_archived,
    ),
    requires=(PUBLISH,),
    when=lambda params: bool(params["archive"] and params.get("keep_draft_edits")),
    receipt_columns=ARCHIVE_CONTENT_VERSION.receipt_columns,
    summary="commit an editor's corrections, if there are any, to their own branch",
    manual="look for the branch remit/SITE/ARTICLE/vN-corrected; the public post does not depend on it",
)

OPEN_CORRECTION_PULL_REQUEST: Final[StepDefinition[Ports]] = finishing_step(
    name=REQUEST_CORRECTION,
    action=replace(
        OPEN_ARCHIVE_PULL_REQUEST.action,
        operation="open_correction_request",
        forward=_prepare_pull_request,
        observe=_find_pull_request,
    ),
    requires=(PUBLISH, ARCHIVE_CORRECTION),
    when=lambda params: ARCHIVE_CORRECTED_VERSION.when(params) and bool(params["pull_request"]),
    receipt_columns=OPEN_ARCHIVE_PULL_REQUEST.receipt_columns,
    summary="open a pull request for an editor's corrections, if there are any",
    manual="open a pull request for the branch remit/SITE/ARTICLE/vN-corrected by hand",
)
