"""The publishing saga, SEO_ARTICLE_PUBLISH: the order of its steps.

Everything before the pivot can be compensated: the staged record is cancelled, the draft is trashed, and images and the
archive branch are deleted. The pivot publishes the approved content. After it, recovery only goes forward: purge the
cache, register monitoring, complete the record, trash the staged draft, and last send the notifications, which cannot
be recalled. A step is left out if its system is not configured or the proposal does not need it.

Version 3 adds edits and drafts. Version 4 adds footnotes, undo and the parts of a site that are not posts. New
proposals use version 5, which archives and announces an editor's corrections, and gives the draft of an edit the post's
terms and featured image. Earlier versions finish the commands that started on them. The shared steps tell them apart
by `PublishParams.exact` (from version 2) and `PublishParams.shared` (from version 3).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import CatalogEntry
from execution.core.definition import Part, SagaDefinition, StepDefinition
from execution.core.outcomes import BASE_CHANGED
from execution.ports import Ports
from execution.sagas.follow_ups import FINISH_BY_HAND, TAKE_AWAY_BY_HAND
from execution.sagas.publishing._edits.calls import EDITS_IN_GROUPS
from execution.sagas.publishing._edits.editable_draft import prepare_editable_draft
from execution.sagas.publishing._edits.steps import for_version_4
from execution.sagas.publishing._gates.edit_checks import MARKUP_STRIPPED, NOTHING_TO_CHANGE
from execution.sagas.publishing._gates.fields import CHECK_POST_FIELDS, FIELD_REFUSED
from execution.sagas.publishing._gates.gates import HUMAN_APPROVAL, VALIDATE_PUBLICATION
from execution.sagas.publishing._gates.pictures import PICTURE_GATES
from execution.sagas.publishing._planning.plan import (
    PublishSettings,
    plan_publication,
    publishing_policy_hash,
    risk_minimum,
)
from execution.sagas.publishing._site.draft_state import read_draft_state
from execution.sagas.publishing._site.links import CHECK_SITE_LINKS
from execution.sagas.publishing._site.search.field_effects import warnings_for_plans
from execution.sagas.publishing._site.take_over import check_take_over
from execution.sagas.publishing._site.target import FIND_EXISTING_POST
from execution.sagas.publishing._steps.cache_purge import PURGE_STEPS
from execution.sagas.publishing._steps.corrected_archive import ARCHIVE_CORRECTED_VERSION, OPEN_CORRECTION_PULL_REQUEST
from execution.sagas.publishing._steps.draft_revision import draft_revision
from execution.sagas.publishing._steps.featured_image import UPLOAD_FEATURED_IMAGE
from execution.sagas.publishing._steps.git_archive import ARCHIVE_CONTENT_VERSION, OPEN_ARCHIVE_PULL_REQUEST
from execution.sagas.publishing._steps.image_uploads import INLINE_IMAGE_STEPS
from execution.sagas.publishing._steps.mail import SEND_NOTIFICATION
from execution.sagas.publishing._steps.monitoring import REGISTER_MONITORING
from execution.sagas.publishing._steps.records import RECORD_PUBLICATION, STAGE_PUBLICATION_RECORD
from execution.sagas.publishing._steps.terms import CHECK_TERMS, TAG_STEPS
from execution.sagas.publishing._steps.webhook import SEND_WEBHOOK, SEND_WEBHOOK_WITH_CORRECTIONS
from execution.sagas.publishing._steps.wordpress import (
    CREATE_WORDPRESS_DRAFT,
    PUBLISH_WORDPRESS_POST,
    TRASH_STAGED_DRAFT,
)
from execution.sagas.publishing._undo.proposals import ArticleUndo
from execution.sagas.publishing._undo.written_values import read_article_values

SEO_ARTICLE_PUBLISH_V1: Final[SagaDefinition[Ports]] = SagaDefinition(
    name="SEO_ARTICLE_PUBLISH",
    version=1,
    intent="propose_publish",
    operation="publish",
    past="published",
    summary="publish one approved version of an article",
    target="site/{site}/{article_id}",
    follow_ups=(FINISH_BY_HAND, TAKE_AWAY_BY_HAND),
    parts=(
        ARCHIVE_CONTENT_VERSION,
        OPEN_ARCHIVE_PULL_REQUEST,
        UPLOAD_FEATURED_IMAGE,
        CREATE_WORDPRESS_DRAFT,
        STAGE_PUBLICATION_RECORD,
        VALIDATE_PUBLICATION,
        HUMAN_APPROVAL,
        PUBLISH_WORDPRESS_POST,
        *PURGE_STEPS,
        REGISTER_MONITORING,
        RECORD_PUBLICATION,
        TRASH_STAGED_DRAFT,
        SEND_NOTIFICATION,
        SEND_WEBHOOK,
    ),
)

SEO_ARTICLE_PUBLISH_V2: Final[SagaDefinition[Ports]] = replace(
    SEO_ARTICLE_PUBLISH_V1,
    version=2,
    parts=(
        FIND_EXISTING_POST,
        CHECK_TERMS,
        ARCHIVE_CONTENT_VERSION,
        OPEN_ARCHIVE_PULL_REQUEST,
        UPLOAD_FEATURED_IMAGE,
        *INLINE_IMAGE_STEPS,
        CREATE_WORDPRESS_DRAFT,
        STAGE_PUBLICATION_RECORD,
        replace(VALIDATE_PUBLICATION, ends=frozenset({ErrorCode.SLUG_TAKEN})),
        HUMAN_APPROVAL,
        PUBLISH_WORDPRESS_POST,
        *TAG_STEPS,
        *PURGE_STEPS,
        REGISTER_MONITORING,
        RECORD_PUBLICATION,
        TRASH_STAGED_DRAFT,
        SEND_NOTIFICATION,
        SEND_WEBHOOK,
    ),
)

SEO_ARTICLE_PUBLISH_V3: Final[SagaDefinition[Ports]] = replace(
    SEO_ARTICLE_PUBLISH_V1,
    version=3,
    parts=(
        FIND_EXISTING_POST,
        CHECK_POST_FIELDS,
        CHECK_TERMS,
        *PICTURE_GATES,
        CHECK_SITE_LINKS,
        ARCHIVE_CONTENT_VERSION,
        OPEN_ARCHIVE_PULL_REQUEST,
        UPLOAD_FEATURED_IMAGE,
        *INLINE_IMAGE_STEPS,
        CREATE_WORDPRESS_DRAFT,
        STAGE_PUBLICATION_RECORD,
        replace(
            VALIDATE_PUBLICATION,
            ends=frozenset({ErrorCode.SLUG_TAKEN, BASE_CHANGED, MARKUP_STRIPPED, FIELD_REFUSED, NOTHING_TO_CHANGE}),
        ),
        replace(HUMAN_APPROVAL, revision=draft_revision),
        PUBLISH_WORDPRESS_POST,
        *TAG_STEPS,
        *PURGE_STEPS,
        REGISTER_MONITORING,
        RECORD_PUBLICATION,
        TRASH_STAGED_DRAFT,
        SEND_NOTIFICATION,
        SEND_WEBHOOK,
    ),
)

SEO_ARTICLE_PUBLISH_V4: Final[SagaDefinition[Ports]] = replace(
    SEO_ARTICLE_PUBLISH_V3, version=4, parts=tuple(map(for_version_4, SEO_ARTICLE_PUBLISH_V3.parts))
)


def _for_version_5(part: Part[Ports]) -> tuple[Part[Ports], ...]:
    if isinstance(part, StepDefinition) and part.name == CREATE_WORDPRESS_DRAFT.name:
        return (replace(part, action=replace(part.action, forward=prepare_editable_draft)),)
    if part is SEND_NOTIFICATION:
        return (ARCHIVE_CORRECTED_VERSION, OPEN_CORRECTION_PULL_REQUEST, part)
    if part is SEND_WEBHOOK:
        return (SEND_WEBHOOK_WITH_CORRECTIONS,)
    return (part,)


SEO_ARTICLE_PUBLISH_V5: Final[SagaDefinition[Ports]] = replace(
    SEO_ARTICLE_PUBLISH_V4,
    version=5,
    parts=tuple(part for earlier in SEO_ARTICLE_PUBLISH_V4.parts for part in _for_version_5(earlier)),
)


def publish_intent(settings: PublishSettings) -> CatalogEntry:
    """Return the `propose_publish` intent for this configuration."""
    *older, current = (
        replace(
            definition,
            deadline_s=settings.deadline_s,
            approval_ttl_s=settings.approval_ttl_s,
            max_lateness_s=settings.max_lateness_s,
        )
        for definition in (
            SEO_ARTICLE_PUBLISH_V1,
            SEO_ARTICLE_PUBLISH_V2,
            SEO_ARTICLE_PUBLISH_V3,
            SEO_ARTICLE_PUBLISH_V4,
            SEO_ARTICLE_PUBLISH_V5,
        )
    )
    return CatalogEntry(
        name=current.intent,
        operation=current.operation,
        system="remit",
        object_kind="article",
        admit=check_take_over,
        revised_by="version",
        stored=("featured_image",),
        definition=current,
        older=tuple(older),
        plan=partial(plan_publication, settings),
        policy=partial(publishing_policy_hash, settings),
        least=partial(risk_minimum, settings),
        unchecked=_checked_by_site,
        undo=ArticleUndo(),
        learned_warnings=warnings_for_plans,
        written_values=read_article_values,
        draft_state=read_draft_state,
        in_group=EDITS_IN_GROUPS,
    )


def _checked_by_site(params: Mapping[str, Any]) -> tuple[str, ...]:
    return ("slug", *(name for name in ("categories", "tags") if params.get(name)), "rendering")
