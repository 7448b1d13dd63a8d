"""Errors returned to agents: a stable code, and advice on what to do next.

Codes come from argument validation, credentials and scopes (`capabilities.errors`), token files (`token_file_*`), the
transport (`server.endpoints`) and admission (`execution.proposal.IntakeRefused`). Unvalidated input is never echoed.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import TYPE_CHECKING, Final

from _remit.error_codes import ErrorCode
from capabilities.errors import CredentialCode, CredentialError, KeyFileCode, KeyFileError, ScopeCode, ScopeError
from execution.text.picture_advice import HOW_TO_UPLOAD

if TYPE_CHECKING:
    from execution.proposal import IntakeRefused

_REISSUE: Final = "Ask the user for a new token (restart `remit up`, or repeat their `remit token issue`), then retry."
_RENEW: Final = "an operator must renew your access on the console's Access page, or run `remit up --new-access`"
_OPERATOR: Final = "Tell the user: an operator must fix this on the server."
_QUOTA: Final = "The proposal was not accepted. Tell the user, and retry after `retry_after_s` seconds."
_NOT_GRANTED: Final = "Ask the user for a token that does; do not look for a workaround."

_INVALID_TOKEN: Final = "The token is not valid. " + _REISSUE
_NO_ADVICE: Final = "The call was refused. Tell the user its `code`."
_TOKEN_CODES: Final = frozenset(map(str, (*CredentialCode, *ScopeCode)))

RETRY_AFTER_S: Final = 30.0

_FIXES: Final[Mapping[str, str]] = MappingProxyType(
    {
        "expired": f"The token has expired. Ask the user to start `remit up`. If it is running, {_RENEW}. "
        "Without `remit up`, the user repeats their `remit token issue`. Then retry.",
        "clock_skew": "The clock of the Remit server or of the token issuer is wrong. " + _OPERATOR,
        "revoked": "This token's authorization was revoked. Stop and tell the user.",
        "issued_before_restore": "Remit was restored from a backup after this token was issued. " + _REISSUE,
        "no_token": "The call has no token. Ask the user to run `remit token issue --agent NAME --out FILE` and set "
        "REMIT_TOKEN_FILE to that file. Over HTTP, send the header `Authorization: Bearer TOKEN`.",
        "token_file_unreadable": "The token file is missing or unreadable. Ask the user to check the path in "
        "REMIT_TOKEN_FILE or --token-file, or to create it with `remit up` or `remit token issue`.",
        "token_file_open_permissions": "Other users can read the token file. Ask the user to run `chmod 600` on it.",
        "token_file_not_regular": "The token path does not lead to a regular file. " + _OPERATOR,
        "token_file_foreign_owner": "The token file belongs to another user. " + _OPERATOR,
        "token_file_too_large": "The token file is larger than 8 KiB. " + _OPERATOR,
        "credential_in_arguments": "The arguments contain a token, which is now treated as leaked. Remove it and "
        "retry. If your token is then refused, ask an operator for a new one. Never put tokens in arguments.",
        "intent_not_granted": "The token does not allow this tool. " + _NOT_GRANTED,
        "resource_not_granted": "The token does not cover this target. If you mistyped or guessed its name, correct "
        "it. Otherwise ask the user for a token that covers it; do not look for a workaround.",
        "query_not_granted": "The token does not allow status queries. " + _NOT_GRANTED,
        "read_not_granted": "The token does not allow reading this system. Tell the user that an operator must run "
        "`remit up --new-access`, with `--reads` if reads were turned off. If your access is limited to other systems "
        "or single objects, only the operator can decide to run `remit access include SYSTEM`.",
        "call_already_made": "Some calls of the plan were made before. Remove each of them, or add its `repeat_of`.",
        "duplicate_call": "Two calls of the plan change the same object. Combine them.",
        "not_plannable": "This call cannot be part of a plan. Propose it separately.",
        "read_timeout": "The system did not answer the read in time. Retry shortly.",
        "read_cancelled": "The client cancelled the read before it had a result. Read it again.",
        "read_expired": "The result of a read is kept for one hour. Read it again.",
        "base_expired": "`base_version` names no read that you made on this site in the last hour. Read the post "
        "again with query_command_status and use the new `edit.arguments`.",
        "text_not_found": "The `old` of a replacement is not in the post. Copy it from the post's content.",
        "text_ambiguous": "The `old` of a replacement matches several places, or two replacements overlap.",
        "cut_text": "The text is only the part that a read showed. Change only the passage that differs.",
        "markup_broken": "The edit would break an HTML tag or a block. Correct `new`.",
        "not_editable": "Remit's WordPress account lacks a right, or readers would not see the change. Tell the user.",
        "nothing_to_change": "The edit changes nothing. Add `replacements`, `append` or a field with its new value.",
        "not_a_draft": "The post is not a draft. Remove `status`, or use `unpublish` to take it down.",
        "result_too_large": "The result of the read is too large. Ask for less.",
        "result_has_secret": "The text contains a credential, so it is not shown. Tell the user.",
        "no_worker": "No Remit worker is running, so nothing can be read. Ask the user to start it (`remit up`).",
        "system_paused": "The system is unreachable or has asked Remit to wait. Retry later.",
        "quota_reads": "Your hourly quota of reads is used up ([limits] in remit.toml). Retry after `retry_after_s` "
        "seconds.",
        "repeat_not_granted": "The token does not allow `repeat_of`. Propose the next version instead, or ask the "
        "user for a token issued with `remit token issue --repeat`.",
        "limit_exceeded": "The content is too large. Shorten it to `limit` bytes, or ask the user for a token with a "
        "higher `--bytes` (maximum 1 MiB). data: URLs count too. " + HOW_TO_UPLOAD,
        "upload_not_granted": "No tool of the token takes a picture, or it has no quota for uploads. Tell the user.",
        "token_exhausted": "The token has no proposals left (`--uses` sets how many it has). Ask the user to repeat "
        "their `remit token issue`, then retry.",
        "decision_closed": "The access behind this token has expired or was closed. Stop and tell the user. "
        f"To continue, {_RENEW}. The user of a connector can connect it again.",
        "decision_exhausted": "The access behind this token allows no more proposals. Tell the user. "
        f"To continue, {_RENEW}. The user of a connector can connect it again.",
        "too_many_open_commands": "The token's limit of unfinished commands (`--open`) is reached. Retry after one "
        "finishes; query_command_status lists them.",
        "quota_open_commands": "The quota of unfinished commands is reached; pending approvals count toward it. "
        + _QUOTA,
        "quota_proposals": "The daily quota of proposals is reached. " + _QUOTA,
        "quota_content": "The daily quota of content bytes is reached. " + _QUOTA,
        "rate_limited": "Too many calls. Retry after `retry_after_s` seconds.",
        "idempotency_conflict": "This version was already proposed with different values (see `differing`). A change "
        "needs a higher version; identical values return the existing command.",
        "already_proposed": "Another agent or an operator already proposed this, so nothing was added. Tell the "
        "user. If the tool takes a version, a change needs a higher one.",
        "stale_version": "The same or a higher version already exists. A change needs a higher version.",
        "already_opened": "This service was already opened for the application version in `actual`. Tell the user.",
        "earlier_version_in_doubt": "It is not known yet whether the previous version took effect. Query its "
        "status and retry after it finishes.",
        "withdrawal_under_way": "A request to unpublish this article is unfinished. Stop and tell the user, who can "
        "approve or reject it.",
        "not_live": "Only the live version of an article can be withdrawn.",
        "frozen": "Changes are frozen, so the proposal was not accepted. Tell the user.",
        "repeat_of_unknown": "`repeat_of` is not a command of this version. Remove it, or use query_command_status "
        "to find the ID.",
        "repeat_of_not_newest": "`repeat_of` must be the newest command of this version. query_command_status lists "
        "the IDs.",
        "not_repeatable_yet": "The command in `repeat_of` is unfinished, or one of its requests may still complete. "
        "Retry later.",
        "payload_missing": "No file is stored under the reference in `field`. Send text as `content`. An upload is "
        "only for the agent that sent it, and expires after a day if unused, so upload it again. Or ask the user to "
        "run `remit artifact put FILE` and use the reference that it prints.",
        "not_an_image": "The stored file is not a PNG, JPEG, GIF or WebP image. Remove the reference or use another "
        "file.",
        "base_version_unknown": "Remit has no earlier version of this article. Remove `base_version`.",
        "base_version_required": "Set `base_version` to the `external_version` in the status of the previous version.",
        "invalid_post_type": '`post_type` must be "post", "page" or a custom type that the site allows.',
        "post_already_managed": "Remit published the post with this slug under another `article_id`. Propose the next "
        "version of that article, or remove `take_over` and use a different slug.",
        "post_type_changed": "An article cannot change between post and page. Remove `post_type`, or use a new "
        "`article_id`.",
        "page_has_no_terms": "Pages have no tags or categories. Remove `tags` and `categories`.",
        "invalid_title": "`title` must be one line of text and must not be blank.",
        "invalid_slug": "`slug` may contain only a-z, 0-9 and single hyphens. Correct or remove it.",
        "too_long": "The argument in `field` is too long. Shorten it to `limit`.",
        "content_unclosed_html": "An unclosed HTML tag or comment would hide the rest of the content. Close it, or "
        "put it in backticks.",
        "content_not_utf8": "The stored content is not UTF-8 text. Send the text as `content`.",
        "content_too_complex": "The content has too many or too deeply nested elements. Simplify it or split the "
        "article.",
        "mail_not_configured": "No mail server is configured. Remove the mailing lists from `notify`.",
        "unknown_definition": "This version was proposed before, and this release of Remit cannot show its plan. "
        "Query its status.",
        "unknown_site": "`site` is not the name of a configured site.",
        "unknown_service": "`service` is not the name of a configured service.",
        "unknown_place": "`place` is not configured for this tool.",
        "already_done": "An earlier command already did this. Tell the user.",
        "invalid_arguments": "The intent cannot process these arguments. Correct them and retry.",
        "unknown_list": "`notify` contains a list that is not configured. Correct or remove it.",
        "schedule_missed": "`publish_at` is in the past. Use a future time, or remove it to publish on approval.",
        "too_many_webhooks": "`notify` may contain only one webhook list. Remove the others.",
        "schedule_beyond_grant": "`publish_at` is later than the token allows. Use an earlier time, or ask the user "
        "for a token that is issued without `--effects`.",
        "unpublish_not_granted": "This token may not take posts down. To allow it, an operator must run `remit up "
        "--new-access`, or for access that they have limited, `remit access open --unpublish`. The user can also "
        "unpublish the post in WordPress.",
        "would_cancel_schedule": "This would cancel a version that is approved and scheduled. If the user wants that, "
        "add `replace_scheduled: true`.",
        "too_many_schedules": "You already have `limit` scheduled articles. Ask the user to cancel one, or propose "
        "this one later.",
        "window_beyond_grant": "A freeze window lasts longer than this token's authorization. Retry with the same "
        "values after `retry_after_s` seconds.",
        "command_not_found": "The command does not exist, or this token cannot see it. Check the ID, or call without "
        "one to list recent commands.",
        "invalid_argument": "An argument is invalid. Correct the one in `field`, as the tool's schema describes it.",
        "unknown_argument": "Use only the documented arguments.",
        "missing_argument": "Add the required argument in `field`.",
        "unknown_tool": "Unknown tool. Call tools/list for the available tools.",
        "payload_too_large": "The request is too large. Send at most `limit` bytes.",
        "request_state_unknown": "This server does not resume requests. Retry without `requestState`.",
        "credential_misplaced": "A token was sent outside the Authorization header and is now treated as leaked. "
        "Send tokens only in that header.",
        "host_not_allowed": "This host name is not allowed. Use the configured URL, or ask an operator to add it to "
        "[http] allowed_hosts and restart Remit. A bot also needs it in [token_endpoint] allowed_hosts.",
        "origin_not_allowed": "This origin is not allowed. Ask an operator to add it to [http] allowed_origins.",
        "not_found": "Unknown path. Use the URL that the operator gave you.",
        "method_not_allowed": "Use a method listed in the `Allow` header. This server has no sessions or event "
        "streams.",
        "duplicate_header": "A header was repeated. Send each header once.",
        "ambiguous_length": "Send Content-Length or Transfer-Encoding, not both.",
        "query_not_allowed": "Remove the query string from the URL.",
        "content_type_not_supported": "Send an uncompressed body with Content-Type: application/json.",
        "not_acceptable": "Include application/json in the Accept header.",
        "session_unknown": "This server has no sessions. Initialize again without Mcp-Session-Id.",
        "not_json": "The body is not valid JSON. Send one JSON-RPC message.",
        "batch_not_supported": "Batches are not supported. Send one message per request.",
        "not_a_message": "Send one JSON-RPC request or notification. A request ID must be a string or an integer.",
        "body_too_slow": "The request body did not arrive in time. Check the connection and retry.",
        "busy": "The server is busy. Retry shortly with the same values.",
        "outcome_unknown": "The server did not respond, so it is not known whether the proposal was recorded. Do not "
        "say that it failed. Call query_command_status without an ID to see your recent commands, or retry with the "
        "same values, which is safe.",
        "no_answer": "The Remit server did not respond to the query. Retry shortly.",
        "gateway_unreachable": "The Remit server is unreachable, so nothing was sent. Retry later, or ask the user "
        "to check that `remit up` is running and is not waiting for its database.",
        "sign_in_needed": "This computer is no longer signed in to Remit. Ask the user to run `remit join` again.",
        "gateway_untrusted": "The Remit server's TLS certificate is not trusted, so nothing was sent. " + _OPERATOR,
        "gateway_elsewhere": "The configured URL redirects or is not a Remit server. Nothing was accepted. Ask the "
        "user to check the URL given to `remit connect`.",
        "too_large_for_proxy": "The proxy in front of Remit refused a request of this size. Nothing was accepted. "
        "Send less, or ask the user to have its limit raised (client_max_body_size in nginx).",
        "unavailable": "The server is temporarily unavailable. Retry with the same values, which is safe.",
    }
)

KNOWN_CODES: Final = frozenset(_FIXES)
_RETRYABLE: Final = frozenset(
    {
        ErrorCode.RATE_LIMITED,
        ErrorCode.EARLIER_VERSION_IN_DOUBT,
        ErrorCode.WITHDRAWAL_UNDER_WAY,
        ErrorCode.TOO_MANY_OPEN_COMMANDS,
        ErrorCode.NOT_REPEATABLE_YET,
        ErrorCode.UNAVAILABLE,
        ErrorCode.BUSY,
        ErrorCode.BODY_TOO_SLOW,
        ErrorCode.OUTCOME_UNKNOWN,
        ErrorCode.NO_ANSWER,
        ErrorCode.GATEWAY_UNREACHABLE,
        ErrorCode.FROZEN,
        "window_beyond_grant",
        "quota_open_commands",
        "quota_proposals",
        "quota_content",
        "read_timeout",
        "no_worker",
    }
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Refusal:
    """Why a call was refused, which argument is at fault and what to do. `limit` and `actual` explain a limit."""

    code: str
    fix: str
    field: str | None = None
    limit: int | None = None
    actual: int | None = None
    retryable: bool = False
    retry_after_s: float | None = None
    differing: tuple[str, ...] = ()
    command_id: str | None = None
    next_version: int | None = None


class GatewayRefused(Exception):
    """The call was refused at the gateway and changed nothing."""

    def __init__(self, refusal: Refusal) -> None:
        super().__init__(refusal.code)
        self.refusal = refusal


class CallTooLarge(GatewayRefused):
    """The call was not searched for tokens in full, so none of its text may be stored or quoted."""


def standard_refusal(
    code: str,
    *,
    field: str | None = None,
    fix: str | None = None,
    limit: int | None = None,
    actual: int | None = None,
    retry_after_s: float | None = None,
) -> Refusal:
    """A refusal with the standard advice for its code."""
    return Refusal(
        code=code,
        fix=fix or _FIXES.get(code) or (_INVALID_TOKEN if code in _TOKEN_CODES else _NO_ADVICE),
        field=field,
        limit=limit,
        actual=actual,
        retryable=code in _RETRYABLE,
        retry_after_s=retry_after_s,
    )


def refusal_error(
    code: str, *, field: str | None = None, limit: int | None = None, actual: int | None = None
) -> GatewayRefused:
    """Return the standard refusal for a code as an exception."""
    return GatewayRefused(standard_refusal(code, field=field, limit=limit, actual=actual))


def credential_refusal(error: CredentialError) -> Refusal:
    """Convert a token verification error."""
    return standard_refusal(str(error.code))


def scope_refusal(error: ScopeError, beyond: str | None = None) -> Refusal:
    """Convert a scope error. `beyond` is the argument that the token does not cover."""
    field = {"max_bytes": "content"}.get(error.field or "", error.field)
    field = beyond if error.code is ScopeCode.RESOURCE_NOT_GRANTED else field
    return standard_refusal(str(error.code), field=field, limit=error.limit, actual=error.actual)


def token_file_refusal(error: KeyFileError) -> Refusal:
    """Convert a token file error without revealing the path."""
    known = error.code if error.code in _TOKEN_FILE_CODES else KeyFileCode.UNREADABLE
    return standard_refusal(f"token_file_{known}")


_TOKEN_FILE_CODES: Final = frozenset(
    {
        KeyFileCode.UNREADABLE,
        KeyFileCode.NOT_REGULAR,
        KeyFileCode.FOREIGN_OWNER,
        KeyFileCode.OPEN_PERMISSIONS,
        KeyFileCode.TOO_LARGE,
    }
)


def intake_refusal(error: IntakeRefused, command_id: str | None = None) -> Refusal:
    """Convert an admission error. Pass `command_id` only if the caller may see that command."""
    fix = error.detail or _FIXES.get(
        error.code, f"The value of `{error.field or 'an argument'}` is invalid. Correct it and retry."
    )
    if error.next_version is not None:
        fix += f" Use {error.field or 'version'} {error.next_version}."
    retryable = error.retryable or error.code in _RETRYABLE
    refusal = Refusal(
        code=error.code,
        fix=fix,
        field=error.field,
        limit=error.limit,
        actual=error.actual,
        retryable=retryable,
        retry_after_s=(error.retry_after_s or RETRY_AFTER_S) if retryable else None,
        differing=error.differing,
        command_id=command_id,
        next_version=error.next_version,
    )
    return refusal if error.position is None else about_call(refusal, error.position)


def about_call(refusal: Refusal, position: int) -> Refusal:
    """Say which call of a plan was refused. Positions start at 1."""
    field = ".".join(filter(None, (f"calls[{position - 1}]", refusal.field)))
    return replace(refusal, field=field, fix=f"Call {position} was refused, so nothing was proposed. {refusal.fix}")
