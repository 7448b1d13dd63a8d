"""Turns the API server's error responses into errors for the agent."""

import json
import re
from contextlib import suppress
from typing import Final
from urllib.parse import unquote

from adapters.kubernetes.connection.client import Response
from adapters.kubernetes.objects.fields import Object, dig
from remit import ErrorCode, Rejected, Unavailable

_CODES: Final = {
    403: ErrorCode.FORBIDDEN,
    404: "not_found",
    409: ErrorCode.CONFLICT,
    410: ErrorCode.EXPIRED,
    413: ErrorCode.TOO_LARGE,
}
CHANGED_SINCE: Final = ErrorCode.CHANGED_SINCE
NO_ROUTE: Final = "The response was HTTP 404, but not from the Kubernetes API. A gateway may be unable to reach it."
_TRANSIENT: Final = re.compile(r"failed calling webhook|etcdserver|rpc error|deadline exceeded|connection refused")
_ECHOED_VALUE: Final = re.compile(r'Invalid value: ("(?:[^"\\]|\\.){200,}"|[\w.&]*\{.{200,}\})(?=: )', re.DOTALL)
_WITHOUT_VALUES: Final = re.compile(
    r'unknown field "[\w.]{1,80}"|cannot unmarshal \w+ into Go struct field [\w.]+|illegal base64 data'
    r"|unrecognized type: \w+"
    r'|User "[^"]+" cannot \w+ resource "secrets"|namespaces "[\w-]+" not found|field is immutable'
    r'|admission webhook "[\w.-]+" denied|exceeded quota|because it is being terminated'
)


def refusal(response: Response, *, hide_values: bool = False) -> Rejected | Unavailable:
    """Return the error for a request that changed nothing.

    The server reports some faults in a patch with status 500, so that alone does not mean that waiting helps.
    """
    status = _status(response)
    if response.status == 404 and not status:
        return Unavailable(message=NO_ROUTE)
    message = str(status.get("message") or f"The cluster responded with HTTP {response.status}.")
    is_transient = response.status == 500 and (not status or _TRANSIENT.search(message))
    # The server may quote the whole object before the cause, which would then be cut off.
    message = _describe_without_values(status) if hide_values else _ECHOED_VALUE.sub("Invalid value", message)
    if is_transient or response.status in (408, 429) or response.status > 500:
        return Unavailable(retry_after_s=response.retry_after_s, message=message)
    return Rejected(_CODES.get(response.status, ErrorCode.INVALID), message)


def document_of(response: Response) -> Object:
    with suppress(ValueError):
        if isinstance(document := json.loads(response.body), dict):
            return document
    raise Unavailable(message="The cluster's API server did not respond with JSON.")


def document_if_possible(response: Response) -> Object | None:
    """Return None if nothing is there, RBAC forbids the read, or the extension that serves the path is down."""
    if response.status == 429:
        raise refusal(response)
    return document_of(response) if response.status == 200 else None


def confirms_absence(response: Response, path: str) -> bool:
    """Whether the API server itself says that nothing is at the path. A gateway may instead miss the whole cluster."""
    status = _status(response)
    name = dig(status, "details", "name")
    return response.status == 404 and bool(status) and (not name or name in map(unquote, path.split("/")))


def server_warnings(response: Response) -> list[str]:
    """Return the texts of the Warning headers, such as a deprecation or a Pod Security violation."""
    texts = re.findall(r'299 \S+ "((?:[^"\\]|\\.)*)"', response.headers.get("warning", ""))
    return [re.sub(r"\\(.)", r"\1", text) for text in texts]


def _status(response: Response) -> Object:
    try:
        status = json.loads(response.body)
    except ValueError:
        return {}
    return status if dig(status, "kind") == "Status" else {}


def _describe_without_values(status: Object) -> str:
    """A message about a Secret can quote its stored values, so only known phrases and field names are passed on."""
    causes = dig(status, "details", "causes") or []
    fields = [
        f"{cause['field']}: {cause.get('reason')}" for cause in causes if cause.get("field") not in (None, "patch")
    ]
    phrases = _WITHOUT_VALUES.findall(_ECHOED_VALUE.sub("", str(status.get("message"))))
    details = "; ".join(dict.fromkeys([*fields, *phrases])) or status.get("reason") or "no reason given"
    return f"The cluster refused the Secret ({details}). Its full message is withheld, because it may quote values."
