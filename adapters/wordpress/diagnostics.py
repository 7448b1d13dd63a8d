"""Diagnose a WordPress site for `remit doctor`: the account, the plugin, and the servers in front of the site.

Firewalls and upload limits often affect only writes. They are tested with requests for object ID 0, which cannot exist,
so WordPress responds with 404 and changes nothing.
"""

import asyncio
import contextlib
import re
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import JsonObject, NoReply, Reply, UnreadableResponse, parse_object
from adapters.http.system import HttpSystem
from adapters.wordpress.host_checks import check_code_sample, check_delete_override, check_reads
from adapters.wordpress.host_responses import host_obstacle
from adapters.wordpress.plugin import PLUGIN
from adapters.wordpress.posts import error_code
from adapters.wordpress.rest import API
from adapters.wordpress.transport import REDIRECTS
from execution.core.host_obstacles import FIREWALL, HOST_OUTAGES, USERS_BLOCKED
from execution.ports import Severity, Symptom
from execution.text.phrases import join_phrases, naming_url_setting
from execution.views.causes import explain_transport_error

PLUGIN_REVISION: Final = 7
_FIRST_UPKEEP_REVISION: Final = 6
_NO_USAGE_SEARCH_REVISIONS: Final = (4, 5)
_NO_USAGE_SEARCH: Final = "cannot search the site's database for the uses of a rejected picture"
_TWO_SEO_PLUGINS_REVISION: Final = 3
_MUST_USE_REVISION: Final = 2
UPLOAD_LIMITS_MIB: Final = (1, 2, 8)
"""Common limits. A body just over each one is tried."""
WRITE_CHECKS_S: Final = 15.0
_SAMPLE_POST: Final = b'{"content":"<!-- wp:paragraph --><p><a href=\\"https://example.com/\\">Test</a></p>"}'
_LOCATION: Final = re.compile(r"(?:https?://[\w.:\[\]-]{1,253})?(?:/[\w./~%-]{0,200})?(?=[?#]|$)", re.ASCII)
_API_SUFFIX: Final = re.compile(r"/(?:wp-json/.*|index\.php)$")
_ROLE: Final = "Give the account the Editor role in WordPress."
LOGIN_ADVICE: Final = (
    "Check user in remit.toml, and save a new application password (Users > Profile) in password_file."
)
_HEADER: Final = (
    "Configure the web server and any reverse proxy to pass the Authorization header to PHP "
    "(Apache: CGIPassAuth On; nginx: fastcgi_param HTTP_AUTHORIZATION $http_authorization)."
)
_INSTALL_PLUGIN: Final = (
    "Run `remit init --wordpress URL`, which writes wordpress/remit.zip into the home. "
    "Upload that file under Plugins > Add Plugin in WordPress, and activate it."
)
_OUTDATED_BESIDE: Final = {
    "other": "cannot read the SEO plugin's fields, and its descriptions cover those of editors",
    "rank-math": "does not refresh Rank Math's sitemap, and drops inherited robots settings when it sets indexing",
}
_FIXES: Final = {
    "not_authorised": join_phrases((LOGIN_ADVICE, "If they are correct, the header is being removed.", _HEADER)),
    "cannot_publish": f"The account cannot publish posts. {_ROLE}",
    "cannot_see_others": f"The account cannot see other users' drafts, so Remit cannot rule out duplicates. {_ROLE}"
    " To keep an Author account, set own_posts_only = true.",
    "cannot_upload": f"The account cannot upload images. {_ROLE}",
    "plugin_missing": _INSTALL_PLUGIN + ' To work without the plugin, set key_strategy = "slug".',
}


def symptoms_for_codes(wrong: tuple[str, ...], key_strategy: str) -> tuple[Symptom, ...]:
    """Describe the error codes from `WordPressSite.check`. No codes means that the site is ready."""
    if not wrong:
        held = "marker in a slug" if key_strategy == "slug" else "business key in the site's database"
        return (Symptom(code="site_ready", detail=f"the account is an editor; key strategy {key_strategy} ({held})"),)
    return tuple(
        _diagnosis_for_error_code(code, f"the site check failed (key strategy {key_strategy})") for code in wrong
    )


async def diagnose(system: HttpSystem, wrong: tuple[str, ...], key_strategy: str) -> tuple[Symptom, ...]:
    """Like `symptoms_for_codes`, with further requests that find a failure's cause or test that writes work."""
    found = symptoms_for_codes(wrong, key_strategy)
    if wrong:
        return tuple([await _add_cause_to_symptom(system, symptom) for symptom in found])
    more = await _check_plugin(system)
    more += await check_reads(system)
    more += await _check_methods(system)
    if not any(symptom.severity is Severity.PROBLEM for symptom in more):
        with contextlib.suppress(TimeoutError):  # a slow uplink is not a fault of the site
            async with asyncio.timeout(WRITE_CHECKS_S):
                more += await _check_uploads(system)
        more += await check_code_sample(system)
    return tuple(more) if any(symptom.severity is Severity.PROBLEM for symptom in more) else (*found, *more)


def _diagnosis_for_error_code(code: str, detail: str) -> Symptom:
    fix = (
        _FIXES.get(code)
        or explain_transport_error(code)
        or naming_url_setting("Check {url}, and that this machine can reach the site.")
    )
    return Symptom(code=code, severity=Severity.PROBLEM, detail=detail, fix=fix)


async def _add_cause_to_symptom(system: HttpSystem, symptom: Symptom) -> Symptom:
    if symptom.code in HOST_OUTAGES:
        return replace(symptom, detail=f"the site is {HOST_OUTAGES[symptom.code]}")
    if symptom.code == USERS_BLOCKED:
        return replace(symptom, detail="the account's permissions cannot be read")
    if not symptom.code.startswith(("http_", ErrorCode.NOT_AUTHORISED, FIREWALL)):
        return symptom
    reply = await system.get(f"{API}/users/me", {"context": "edit"})
    if isinstance(reply, NoReply) or reply.status == 200:
        return symptom
    if symptom.code == ErrorCode.NOT_AUTHORISED:
        detail, fix = await _login_failure(system, reply)
        return replace(symptom, detail=detail, fix=fix)
    return replace(symptom, detail=_describe_response("GET", reply))


def _describe_response(method: str, reply: Reply) -> str:
    """Describe an unexpected response. A redirect's query is omitted because it can contain a token."""
    if reply.status in REDIRECTS and (target := _LOCATION.match(reply.headers.get("location", ""))) and target[0]:
        return f"the site redirects to {_API_SUFFIX.sub('', target[0]) or target[0]}"
    return f"a {method} request to the REST API got HTTP {reply.status}"


async def _login_failure(system: HttpSystem, reply: Reply) -> tuple[str, str]:
    """Return the cause and the fix. WordPress can respond to a wrong password and to a missing one identically."""
    code = error_code(reply.body, reply.status)
    if not code:
        return "the web server requires a login of its own", "Exempt the REST API from the site's password protection."
    if code in ("incorrect_password", "invalid_username", "invalid_email"):
        return "WordPress rejected the user name or application password", LOGIN_ADVICE
    index = await _get_json_object(system, "/wp-json/", {"_fields": "authentication"})
    methods = index.get("authentication")
    if code.startswith("application_passwords_disabled") or (
        isinstance(methods, list | dict) and "application-passwords" not in methods
    ):
        fix = "Enable them in the site's security plugin, and check that WordPress detects HTTPS behind a proxy."
        return "application passwords are disabled on the site", fix
    if code != "rest_not_logged_in":
        return "a security plugin restricts the REST API", "Allow this account to use /wp/v2, including users/me."
    match (await _get_json_object(system, "/wp-json/remit/v1/headers")).get("authorization"):
        case False:
            return "the Authorization header does not reach WordPress", _HEADER
        case True:
            return "WordPress rejected the user name or application password", LOGIN_ADVICE
        case _:
            return "the password is wrong or the Authorization header is removed", _FIXES["not_authorised"]


async def _get_json_object(system: HttpSystem, path: str, params: dict[str, str] | None = None) -> JsonObject:
    reply = await system.get(path, params)
    try:
        return parse_object(reply.body) if isinstance(reply, Reply) and reply.status == 200 else {}
    except UnreadableResponse:
        return {}


async def _check_plugin(system: HttpSystem) -> list[Symptom]:
    about = await _get_json_object(system, "/wp-json/remit/v1/plugin")
    found = _check_plugin_revision(about)
    if about.get("public") is False:
        detail = "the whole site is closed to search engines"
        fix = "If it should be found, change Search engine visibility under Settings > Reading in WordPress."
        found.append(Symptom(code="site_not_indexed", severity=Severity.WARNING, detail=detail, fix=fix))
    return found


def _check_plugin_revision(about: JsonObject) -> list[Symptom]:
    revision = about.get("revision")
    if not about or (isinstance(revision, int) and revision >= PLUGIN_REVISION):
        return []
    if revision == _FIRST_UPKEEP_REVISION:
        detail = "the installed Remit plugin lacks corrections to its redirects and to the upkeep tools"
        return [Symptom(code="plugin_outdated", severity=Severity.NOTE, detail=detail, fix=_INSTALL_PLUGIN)]
    if revision in _NO_USAGE_SEARCH_REVISIONS:
        detail = f"the installed Remit plugin {_NO_USAGE_SEARCH}"
        return [Symptom(code="plugin_outdated", severity=Severity.NOTE, detail=detail, fix=_INSTALL_PLUGIN)]
    if revision == _TWO_SEO_PLUGINS_REVISION:
        lacks = _OUTDATED_BESIDE.get(str(about.get("seo_plugin")))
        detail = f"the installed Remit plugin {lacks or _NO_USAGE_SEARCH}"
        severity = Severity.WARNING if lacks else Severity.NOTE
        return [Symptom(code="plugin_outdated", severity=severity, detail=detail, fix=_INSTALL_PLUGIN)]
    if revision == _MUST_USE_REVISION:
        detail = "the installed Remit plugin cannot set canonical URLs, indexing or redirects"
        return [Symptom(code="plugin_outdated", severity=Severity.NOTE, detail=detail, fix=_INSTALL_PLUGIN)]
    detail = "the installed Remit plugin does not support pages or SEO plugins"
    fix = f"{_INSTALL_PLUGIN} Then delete wp-content/mu-plugins/{PLUGIN.name}."
    return [Symptom(code="plugin_outdated", severity=Severity.WARNING, detail=detail, fix=fix)]


async def _check_methods(system: HttpSystem) -> list[Symptom]:
    found = []
    for method, body in (("POST", _SAMPLE_POST), ("DELETE", b"")):
        reply = await system.try_request(method, f"{API}/posts/0", body, "application/json")
        if isinstance(reply, Reply) and reply.status in (200, 404, 429) and not host_obstacle(reply):
            continue
        if method == "DELETE" and (note := await check_delete_override(system)):
            found.append(note)
        elif isinstance(reply, NoReply):
            found.append(_diagnosis_for_error_code(reply.code, f"reads work, but a {method} request got no response"))
        else:
            code = host_obstacle(reply) or f"http_{reply.status}"
            found.append(_diagnosis_for_error_code(code, f"reads work, but {_describe_response(method, reply)}"))
    return found


async def _check_uploads(system: HttpSystem) -> list[Symptom]:
    for mib in UPLOAD_LIMITS_MIB:
        reply = await system.try_request("POST", f"{API}/media/0", bytes(mib * 2**20 + 1), "image/png")
        if reply.status in (403, 406, 413):
            code = "request_too_large" if reply.status == 413 else f"http_{reply.status}"
            detail = f"the site refused an upload of just over {mib} MiB with HTTP {reply.status}"
            return [replace(_diagnosis_for_error_code(code, detail), severity=Severity.WARNING)]
    return []
