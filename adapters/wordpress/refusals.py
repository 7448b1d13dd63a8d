"""The WordPress errors that prove a write changed nothing, by operation, HTTP status and error code.

Only errors raised before the row is written are listed. Errors that can also follow it (meta, media, terms) leave the
outcome unknown. WordPress rejects a disallowed upload with status 500 and stores nothing.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply, classify_undocumented
from adapters.wordpress.posts import error_code, parse_response_json
from execution.core.outcomes import FailureClass, Refused, WriteOutcome

Refusals = Mapping[tuple[int, str], Refused]

_NOT_AUTHENTICATED: Final = Refused(failure=FailureClass.PERMANENT, code=ErrorCode.NOT_AUTHENTICATED)
_NOT_PERMITTED: Final = Refused(failure=FailureClass.PERMANENT, code=ErrorCode.NOT_PERMITTED)
_INVALID: Final = Refused(failure=FailureClass.BUSINESS, code="content_refused")
_IMAGE: Final = Refused(failure=FailureClass.BUSINESS, code="image_refused")
_NOT_STORED: Final = Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.UPLOAD_NOT_STORED)
_ALTERED: Final = Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.ALTERED_ON_THE_WAY)
_BUSY: Final = Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.BUSY)
_GONE: Final = Refused(failure=FailureClass.CONFLICT, code=ErrorCode.GONE)
_REST_BLOCKED: Final = Refused(failure=FailureClass.PERMANENT, code="rest_blocked")
_LOGIN: Final = ("rest_not_logged_in", "incorrect_password", "invalid_username", "invalid_email")
_ROLE: Final = ("rest_cannot_create", "rest_cannot_edit", "rest_cannot_edit_others", "rest_cannot_publish")
_PART_ROLE: Final = ("rest_cannot_manage_templates", "rest_cannot_manage_widgets", "rest_cannot_update")
_FORM: Final = ("rest_invalid_param", "rest_missing_callback_param", "rest_invalid_json", "empty_content")
_PLUGIN_FORM: Final = ("remit_invalid_canonical", "remit_invalid_redirect", "remit_seo_unsupported")
_ABOUT_STORAGE: Final = re.compile(
    r"/uploads\b|/\d{4}/\d\d(?!\d)|create directory|could not be moved|File is empty|failed upload test", re.ASCII
)
"""WordPress translates its messages, but one about its uploads folder names that folder in every language."""

_WRITE: Final[Refusals] = {
    **{(401, code): _NOT_AUTHENTICATED for code in (*_LOGIN, *_ROLE)},
    **{
        (403, code): _NOT_PERMITTED for code in (*_ROLE, "rest_cannot_assign_term", "rest_forbidden", "remit_forbidden")
    },
    **{(400, code): _INVALID for code in (*_FORM, *_PLUGIN_FORM)},
    (404, "rest_no_route"): _REST_BLOCKED,
}
_REMOVE: Final[Refusals] = {
    **_WRITE,
    (401, "rest_cannot_delete"): _NOT_AUTHENTICATED,
    (403, "rest_cannot_delete"): _NOT_PERMITTED,
    (403, "rest_user_cannot_delete_post"): _NOT_PERMITTED,
}
CREATE: Final[Refusals] = {**_WRITE, (400, "rest_post_exists"): _INVALID, (503, "remit_busy"): _BUSY}
UPDATE: Final[Refusals] = {
    **_WRITE,
    (404, "rest_post_invalid_id"): _GONE,
    (412, "remit_stale"): Refused(failure=FailureClass.CONFLICT, code=ErrorCode.CHANGED),
    (503, "remit_busy"): _BUSY,
}
UPDATE_PART: Final[Refusals] = {
    **UPDATE,
    **{(401, code): _NOT_AUTHENTICATED for code in _PART_ROLE},
    **{(403, code): _NOT_PERMITTED for code in _PART_ROLE},
    **{(404, code): _GONE for code in ("rest_template_not_found", "rest_term_invalid", "rest_widget_not_found")},
    (500, "duplicate_term_slug"): Refused(failure=FailureClass.BUSINESS, code=ErrorCode.SLUG_TAKEN),
}
TRASH: Final[Refusals] = {
    **_REMOVE,
    (501, "rest_trash_not_supported"): Refused(failure=FailureClass.PERMANENT, code="trash_disabled"),
}
UPLOAD: Final[Refusals] = {
    **_WRITE,
    **{
        (400, code): _IMAGE for code in ("rest_upload_no_data", "rest_upload_file_too_big", "rest_upload_limited_space")
    },
    (412, "rest_upload_hash_mismatch"): _ALTERED,
    (500, "rest_upload_sideload_error"): _IMAGE,
    (500, "rest_upload_file_error"): _NOT_STORED,
}
CREATE_TAG: Final[Refusals] = _WRITE
CREATE_CATEGORY: Final[Refusals] = {
    **_WRITE,
    (400, "rest_term_invalid"): Refused(failure=FailureClass.BUSINESS, code="unknown_category"),  # its parent is gone
}
DELETE: Final[Refusals] = _REMOVE


def classify_refusal(reply: Reply, refusals: Refusals) -> WriteOutcome:
    """Classify a response as a documented refusal, or by what an undocumented one proves."""
    return refusals.get((reply.status, error_code(reply.body, reply.status))) or classify_undocumented(reply)


def classify_upload_refusal(reply: Reply) -> WriteOutcome:
    """WordPress has one code for a file that it refuses and for one that it fails to store. Only the message differs.

    A failure to store can pass, as when two uploads both try to create the month's folder.
    """
    outcome = classify_refusal(reply, UPLOAD)
    if outcome not in (_IMAGE, _NOT_STORED):
        return outcome
    message = _error_message(reply)
    is_not_stored = outcome == _NOT_STORED or (reply.status == 500 and _ABOUT_STORAGE.search(message))
    return replace(_NOT_STORED if is_not_stored else _IMAGE, message=message)


def _error_message(reply: Reply) -> str:
    body = parse_response_json(reply.body)
    message = body.get("message") if isinstance(body, dict) else None
    return message if isinstance(message, str) else ""
