"""The versions of the publishing saga that only finish the commands that started on them. None of them may change.

Version 3 adds edits and drafts. Version 4 adds footnotes, undo and the parts of a site that are not posts. Unlike
version 5, it does not archive or announce an editor's corrections, and the draft of an edit lacks the post's terms and
featured image. Up to version 5, only Remit's plugin hides the uploads from visitors. The shared steps tell the versions
apart by `PublishParams.exact` (from version 2) and `PublishParams.shared` (from version 3).
"""

from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.publishing.edits.steps import (
    APPROVE_POST_OR_PART,
    CREATE_DRAFT_OF_POST,
    CREATE_EDITABLE_DRAFT_OF_POST,
    FIND_POST_OR_PART,
    PUBLISH_POST_OR_PART,
    TRASH_DRAFT_OF_POST,
    VALIDATE_POST_OR_PART,
)
from execution.articles.publishing.gates.edit_checks import MARKUP_STRIPPED, NOTHING_TO_CHANGE
from execution.articles.publishing.gates.fields import CHECK_POST_FIELDS, FIELD_REFUSED
from execution.articles.publishing.gates.gates import HUMAN_APPROVAL, VALIDATE_PUBLICATION
from execution.articles.publishing.gates.pictures import PICTURE_GATES
from execution.articles.publishing.site.links import CHECK_SITE_LINKS
from execution.articles.publishing.site.target import FIND_EXISTING_POST
from execution.articles.publishing.steps.cache_purge import PURGE_STEPS
from execution.articles.publishing.steps.corrected_archive import (
    ARCHIVE_CORRECTED_VERSION,
    OPEN_CORRECTION_PULL_REQUEST,
)
from execution.articles.publishing.steps.draft_revision import draft_revision
from execution.articles.publishing.steps.featured_image import UPLOAD_FEATURED_IMAGE
from execution.articles.publishing.steps.git_archive import ARCHIVE_CONTENT_VERSION, OPEN_ARCHIVE_PULL_REQUEST
from execution.articles.publishing.steps.image_uploads import INLINE_IMAGE_STEPS
from execution.articles.publishing.steps.mail import SEND_NOTIFICATION
from execution.articles.publishing.steps.monitoring import REGISTER_MONITORING
from execution.articles.publishing.steps.records import RECORD_PUBLICATION, STAGE_PUBLICATION_RECORD
from execution.articles.publishing.steps.terms import CHECK_TERMS, TAG_STEPS
from execution.articles.publishing.steps.webhook import SEND_WEBHOOK, SEND_WEBHOOK_WITH_CORRECTIONS
from execution.articles.publishing.steps.wordpress import (
    CREATE_WORDPRESS_DRAFT,
    PUBLISH_WORDPRESS_POST,
    TRASH_STAGED_DRAFT,
)
from execution.core.definition import SagaDefinition
from execution.core.outcomes import BASE_CHANGED
from execution.intents.manual_tasks import FINISH_BY_HAND, TAKE_AWAY_BY_HAND
from execution.ports import Ports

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
    SEO_ARTICLE_PUBLISH_V1,
    version=4,
    parts=(
        FIND_POST_OR_PART,
        CHECK_POST_FIELDS,
        CHECK_TERMS,
        *PICTURE_GATES,
        CHECK_SITE_LINKS,
        ARCHIVE_CONTENT_VERSION,
        OPEN_ARCHIVE_PULL_REQUEST,
        UPLOAD_FEATURED_IMAGE,
        *INLINE_IMAGE_STEPS,
        CREATE_DRAFT_OF_POST,
        STAGE_PUBLICATION_RECORD,
        VALIDATE_POST_OR_PART,
        APPROVE_POST_OR_PART,
        PUBLISH_POST_OR_PART,
        *TAG_STEPS,
        *PURGE_STEPS,
        REGISTER_MONITORING,
        RECORD_PUBLICATION,
        TRASH_DRAFT_OF_POST,
        SEND_NOTIFICATION,
        SEND_WEBHOOK,
    ),
)

SEO_ARTICLE_PUBLISH_V5: Final[SagaDefinition[Ports]] = replace(
    SEO_ARTICLE_PUBLISH_V1,
    version=5,
    parts=(
        FIND_POST_OR_PART,
        CHECK_POST_FIELDS,
        CHECK_TERMS,
        *PICTURE_GATES,
        CHECK_SITE_LINKS,
        ARCHIVE_CONTENT_VERSION,
        OPEN_ARCHIVE_PULL_REQUEST,
        UPLOAD_FEATURED_IMAGE,
        *INLINE_IMAGE_STEPS,
        CREATE_EDITABLE_DRAFT_OF_POST,
        STAGE_PUBLICATION_RECORD,
        VALIDATE_POST_OR_PART,
        APPROVE_POST_OR_PART,
        PUBLISH_POST_OR_PART,
        *TAG_STEPS,
        *PURGE_STEPS,
        REGISTER_MONITORING,
        RECORD_PUBLICATION,
        TRASH_DRAFT_OF_POST,
        ARCHIVE_CORRECTED_VERSION,
        OPEN_CORRECTION_PULL_REQUEST,
        SEND_NOTIFICATION,
        SEND_WEBHOOK_WITH_CORRECTIONS,
    ),
)
