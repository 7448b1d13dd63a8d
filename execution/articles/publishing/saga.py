"""The publishing saga, SEO_ARTICLE_PUBLISH: the order of its steps.

Everything before the pivot can be compensated: the staged record is cancelled, the draft is trashed, and images and the
archive branch are deleted. The pivot publishes the approved content. After it, recovery only goes forward: purge the
cache, register monitoring, complete the record, trash the staged draft, and last send the notifications, which cannot
be recalled. A step is left out if its system is not configured or the proposal does not need it.

New proposals use the version below. Those in `earlier_versions.py` finish the commands that started on them.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from execution.articles.publishing.earlier_versions import (
    SEO_ARTICLE_PUBLISH_V1,
    SEO_ARTICLE_PUBLISH_V2,
    SEO_ARTICLE_PUBLISH_V3,
    SEO_ARTICLE_PUBLISH_V4,
    SEO_ARTICLE_PUBLISH_V5,
)
from execution.articles.publishing.edits.calls import EDITS_IN_GROUPS
from execution.articles.publishing.edits.steps import (
    APPROVE_POST_OR_PART,
    FIND_POST_OR_PART,
    TRASH_DRAFT_OF_POST,
    VALIDATE_POST_OR_PART,
)
from execution.articles.publishing.gates.fields import CHECK_POST_FIELDS
from execution.articles.publishing.gates.pictures import PICTURE_GATES
from execution.articles.publishing.picture_visibility import CREATE_DRAFT_WITH_PICTURES, PUBLISH_WITH_PICTURES
from execution.articles.publishing.planning.plan import plan_publication, publishing_policy_hash, risk_minimum
from execution.articles.publishing.site.links import CHECK_SITE_LINKS
from execution.articles.publishing.site.search.field_effects import warnings_for_plans
from execution.articles.publishing.site.take_over import check_take_over
from execution.articles.publishing.steps.cache_purge import PURGE_STEPS
from execution.articles.publishing.steps.corrected_archive import (
    ARCHIVE_CORRECTED_VERSION,
    OPEN_CORRECTION_PULL_REQUEST,
)
from execution.articles.publishing.steps.featured_image import UPLOAD_PRIVATE_FEATURED_IMAGE
from execution.articles.publishing.steps.git_archive import ARCHIVE_CONTENT_VERSION, OPEN_ARCHIVE_PULL_REQUEST
from execution.articles.publishing.steps.image_uploads import PRIVATE_INLINE_IMAGE_STEPS
from execution.articles.publishing.steps.mail import SEND_NOTIFICATION
from execution.articles.publishing.steps.monitoring import REGISTER_MONITORING
from execution.articles.publishing.steps.records import RECORD_PUBLICATION, STAGE_PUBLICATION_RECORD
from execution.articles.publishing.steps.terms import CHECK_TERMS, TAG_STEPS
from execution.articles.publishing.steps.waiting_edit import read_waiting_state
from execution.articles.publishing.steps.webhook import SEND_WEBHOOK_WITH_CORRECTIONS
from execution.articles.publishing.undo.later_edits import is_independent_edit
from execution.articles.publishing.undo.proposals import ArticleUndo
from execution.articles.publishing.undo.written_values import read_article_values
from execution.articles.settings import PublishSettings
from execution.catalog import CatalogEntry
from execution.core.definition import SagaDefinition
from execution.intents.manual_tasks import FINISH_BY_HAND, TAKE_AWAY_BY_HAND
from execution.ports import Ports

SEO_ARTICLE_PUBLISH_V6: Final[SagaDefinition[Ports]] = SagaDefinition(
    name="SEO_ARTICLE_PUBLISH",
    version=6,
    intent="propose_publish",
    operation="publish",
    past="published",
    summary="publish one approved version of an article",
    target="site/{site}/{article_id}",
    follow_ups=(FINISH_BY_HAND, TAKE_AWAY_BY_HAND),
    parts=(
        # Check the proposal against the site. Nothing is written yet.
        FIND_POST_OR_PART,
        CHECK_POST_FIELDS,
        CHECK_TERMS,
        *PICTURE_GATES,
        CHECK_SITE_LINKS,
        # Prepare the publication. Each of these steps has a compensation.
        ARCHIVE_CONTENT_VERSION,
        OPEN_ARCHIVE_PULL_REQUEST,
        UPLOAD_PRIVATE_FEATURED_IMAGE,
        *PRIVATE_INLINE_IMAGE_STEPS,
        CREATE_DRAFT_WITH_PICTURES,
        STAGE_PUBLICATION_RECORD,
        # Check what was prepared, and wait for its approval.
        VALIDATE_POST_OR_PART,
        APPROVE_POST_OR_PART,
        # The pivot.
        PUBLISH_WITH_PICTURES,
        # From here on, recovery only goes forward.
        *TAG_STEPS,
        *PURGE_STEPS,
        REGISTER_MONITORING,
        RECORD_PUBLICATION,
        TRASH_DRAFT_OF_POST,
        ARCHIVE_CORRECTED_VERSION,
        OPEN_CORRECTION_PULL_REQUEST,
        # These cannot be recalled, so they come last.
        SEND_NOTIFICATION,
        SEND_WEBHOOK_WITH_CORRECTIONS,
    ),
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
            SEO_ARTICLE_PUBLISH_V6,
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
        is_independent=is_independent_edit,
        learned_warnings=warnings_for_plans,
        written_values=read_article_values,
        draft_state=read_waiting_state,
        in_group=EDITS_IN_GROUPS,
    )


def _checked_by_site(params: Mapping[str, Any]) -> tuple[str, ...]:
    return ("slug", *(name for name in ("categories", "tags") if params.get(name)), "rendering")
