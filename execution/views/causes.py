"""The likely cause of each HTTP transport error code and how to fix it, for `remit doctor` and `remit why`."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import SagaState, parse_params
from execution.core.host_obstacles import HOST_ADVICE
from execution.core.states import State
from execution.text.phrases import StepName, join_phrases, marking_terminal_steps, naming_url_setting

_REDIRECT: Final = naming_url_setting(
    "The server redirected the request, and Remit does not follow redirects. "
    "Set {url} to the final URL (check https and www). For a WordPress site that has moved, run "
    "`remit move-site NAME URL`."
)
_FIREWALL: Final = (
    "The request was refused with HTTP {}, probably by a firewall or security plugin. "
    "Check its log and allow API requests from this machine."
)
_UNREACHABLE: Final = (
    "The connection failed. Check the server's address in remit.toml and that it is running. "
    "If HTTP on this network requires a proxy, set proxy under [network]."
)
_EARLIER_FILE: Final = (
    "A waiting command keeps the value that it was proposed with. Restore that path, for example as a link, or "
    "correct the file, restart Remit, cancel the command and propose it again."
)
_CAUSES: Final = {
    **HOST_ADVICE,
    **{f"http_{status}": _REDIRECT for status in (301, 302, 303, 307, 308)},
    **{f"http_{status}": _FIREWALL.format(status) for status in (403, 405, 406, 418)},
    **{
        f"http_{status}": f"The server responded with HTTP {status}. It may be down or in maintenance; check its log."
        for status in (500, 502, 503, 504)
    },
    "http_401": "The server, or password protection in front of it, refused the credentials (HTTP 401).",
    "http_404": naming_url_setting("No API was found at the configured URL (HTTP 404). Check {url}."),
    **dict.fromkeys(
        ("not_authorised", "not_authenticated"),
        "The credentials were refused. They may be wrong or revoked, or lack a permission, or a web server may be "
        "removing the Authorization header. `remit doctor` tests those of built-in systems.",
    ),
    "request_too_large": "The request exceeds the web server's upload limit (HTTP 413). Use a smaller file, or raise "
    "client_max_body_size (nginx) or LimitRequestBody (Apache).",
    "unreadable_answer": naming_url_setting(
        "The response is not the expected JSON. Check {url}, and whether a maintenance "
        "page, login page or bot challenge is in front of the API."
    ),
    "unreadable_encoding": "The response is corrupt or uses a Content-Encoding other than gzip or deflate. "
    "Turn off forced Brotli or Zstandard compression for the API.",
    "certificate_invalid": "The TLS certificate is expired, issued for another host name, or signed by an unknown "
    "authority. Renew it, or for a private authority set ca_file under [network] in remit.toml.",
    "proxy_unreachable": "The connection to the outbound proxy failed. Check proxy under [network] in remit.toml.",
    "proxy_refused": "The outbound proxy did not connect to the server. Check that the server is running and allowed "
    "by the proxy, or add it to no_proxy under [network] in remit.toml.",
    "proxy_login_refused": "The outbound proxy requires a valid login (HTTP 407). "
    "Set proxy_user and proxy_password_file under [network] in remit.toml.",
    ErrorCode.CONNECTION_NOT_KEPT: "The server closed the connection after a response, but this write needs several "
    "requests on one connection. Turn on HTTP keep-alive in the server and in any proxy in front of it.",
    "connect_failed": _UNREACHABLE,
    "connect_timeout": _UNREACHABLE,
    "connect_server_exited": "The server's program exits when it starts. `remit why` and the worker's log show its "
    "exit status, its last output and the command with which to try it.",
    "connect_folder_missing": "The folder in which the server runs is missing or cannot be entered. "
    "It is `directory` in the intent's "
    f"file. {_EARLIER_FILE}",
    "connect_program_missing": f"The program that `command` in the intent's file names cannot be run. {_EARLIER_FILE}",
}
_CAUSES_OF_OWN_INTENTS: Final = {
    "no_answer_in_time": "No response came in time. To wait longer, raise `timeout_s` for the system or the step in "
    "the intent's file. Remit restarts a local MCP server that hangs, but not within 10 minutes of a write or while it "
    "waits for one. To do so sooner, restart Remit, which interrupts that write: `remit service restart`, or stop "
    "`remit up` and start it again.",
    "http_403": "The system refused the request (HTTP 403). If its message does not say why, check the account's "
    "permissions, and any firewall in front of the system.",
}


def explain_transport_error(code: str | None) -> str:
    """Return the cause and the fix as full sentences, or an empty string if this is not a transport error code."""
    return _CAUSES.get(code or "", "")


def causes_of(saga: SagaState) -> tuple[str, ...]:
    """Explain the transport errors of the steps that have not succeeded.

    The last attempt is included because reconciliation replaces a step's own code, for example `http_403` with
    `quiescence_unknown`.
    """
    is_custom = "arguments" in parse_params(saga.root.params or "{}").get("plan", {})
    causes = _CAUSES | (_CAUSES_OF_OWN_INTENTS if is_custom else {})
    found = (
        join_phrases((StepName(row.command_type), f"got {code}.", marking_terminal_steps(causes.get(code, ""))))
        for row in saga.members
        if row.state is not State.SUCCESS
        for code in (*(attempt.code for attempt in saga.attempts_of(row.command_id)[-1:]), row.error_code)
        if code and (code in causes or code.startswith("http_"))
    )
    return tuple(dict.fromkeys(found))
