"""Tells the responses of a site's host from those of WordPress. No I/O.

A firewall can also replace the response to a write that WordPress has applied. A refusal from here therefore only says
that the request has ended, and the engine still looks up its effect. Gateway errors and timeouts say not even that.
"""

import re
from typing import Final

from adapters.http.responses import Reply
from adapters.wordpress.posts import error_code
from execution.core.host_obstacles import CHALLENGE, FIREWALL, HOST_BUSY, MAINTENANCE, UNSTORABLE
from execution.core.outcomes import FailureClass, Refused

_SEARCHED_BYTES_MAX: Final = 65_536
_FIREWALL_STATUSES: Final = frozenset({403, 405, 406, 418})
_METHOD_STATUSES: Final = _FIREWALL_STATUSES | {400, 401, 404, 501}
_UPDATE_RETRY_AFTER_S: Final = 600
"""WordPress sends this during every update, in any language, although most take only seconds."""
_CHALLENGE_HEADERS: Final = ("cf-mitigated", "sg-captcha", "x-amzn-waf-action")
_CHALLENGE_PAGE: Final = re.compile(
    rb"<title>\s*(?:just a moment|one moment, please|bot verification|ddos-guard)|checking your browser"
    rb"|verify(?:ing)? (?:that )?you are (?:a )?human|enable javascript and cookies|/\.well-known/sgcaptcha"
    rb"|sucuri_cloudproxy_js|document\.cookie\s*=\s*.(?:humans_|__test=)",
    re.IGNORECASE,
)
_CHALLENGE_JSON: Final = re.compile(rb'\s*\{\s*"message":\s*"Access denied by Imunify360')
_JSON_START: Final = re.compile(rb"\s*[\[{]")
_CACHE_HEADER: Final = re.compile(r"(?!.*(?:object|opcache|redis))(?:.*-)?cache(?:-status)?")
_CACHE_HIT: Final = re.compile(r"(?<![\w=-])(?:tcp_)?(?:hit|stale|updating)(?![\w-]|.for.)", re.IGNORECASE)
_FORWARDED_AGE_MAX_S: Final = 30
"""A proxy may count the time that it waited for WordPress as the response's age."""
_DATABASE_ERROR: Final = re.compile(rb'\{"code":"db_(?:insert|update)_error"')
_FOUR_BYTE_CHARACTER: Final = re.compile(rb"[\xf0-\xf4]|\\ud[89ab]|%F0%", re.IGNORECASE)


def host_obstacle(reply: Reply) -> str:
    """Return the code of what responded instead of the REST API, or an empty string."""
    code = error_code(reply.body, reply.status) if reply.status >= 400 else ""
    if code not in ("", "wp_die"):  # plugins end a request with wp_die before it reaches the API
        return ""
    text = reply.body[:_SEARCHED_BYTES_MAX]
    if _is_challenge(reply, text):
        return CHALLENGE
    if reply.status == 503 and _is_maintenance(reply, text.lower()):
        return MAINTENANCE
    if reply.status == 508:
        return HOST_BUSY
    return FIREWALL if reply.status in _FIREWALL_STATUSES else ""


def host_refusal(reply: Reply, request_text: bytes) -> Refused | None:
    """Classify the response to a write if the host refused it."""
    obstacle = host_obstacle(reply)
    if obstacle == FIREWALL:
        return Refused(failure=FailureClass.BUSINESS, code=obstacle)
    if obstacle:
        return Refused(failure=FailureClass.TRANSIENT, code=obstacle)
    # A batch has status 207, with the error inside.
    if reply.status in (207, 500) and _DATABASE_ERROR.search(reply.body) and _FOUR_BYTE_CHARACTER.search(request_text):
        return Refused(failure=FailureClass.BUSINESS, code=UNSTORABLE)
    return None


def blocks_method(reply: Reply) -> bool:
    """Whether this is how a web server or firewall refuses an HTTP method."""
    if obstacle := host_obstacle(reply):
        return obstacle == FIREWALL
    return reply.status in _METHOD_STATUSES and not error_code(reply.body, reply.status)


def is_from_cache(reply: Reply) -> bool:
    """Whether a cache says that it served a stored response."""
    age = reply.headers.get("age", "")[:9]
    if age.isdecimal() and int(age) > _FORWARDED_AGE_MAX_S:
        return True
    return any(_CACHE_HIT.search(value) and _CACHE_HEADER.fullmatch(name) for name, value in reply.headers.items())


def _is_challenge(reply: Reply, text: bytes) -> bool:
    if _JSON_START.match(text):  # an article may quote a challenge
        return bool(_CHALLENGE_JSON.match(text))
    if any(name in reply.headers for name in _CHALLENGE_HEADERS):
        return True
    is_from_wordpress = "api.w.org" in reply.headers.get("link", "")
    return not is_from_wordpress and reply.status not in (201, 500, 502, 504) and bool(_CHALLENGE_PAGE.search(text))


def _is_maintenance(reply: Reply, text: bytes) -> bool:
    """The word alone proves nothing: Apache's page for a failed backend mentions maintenance too."""
    if reply.retry_after_s == _UPDATE_RETRY_AFTER_S or b"scheduled maintenance" in text or b"maintenance mode" in text:
        return True
    return reply.retry_after_s is not None and b"maintenance" in text
