"""Receives a file whose hash a person has signed. Nothing is held in memory for an unsigned request."""

import hashlib
import re
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.store.commands.acts import OperatorAct
from execution.text.sizes import format_size
from server.configuration.roles import OperatorVerb
from server.console.rendering import OperatorRequest
from server.endpoints.forms import BadForm, read_body
from server.exits import CommandFailed
from server.operations.access.signing import verify_act

UPLOAD_S: Final = 55.0
"""Just below the time limit of any request."""


def declared_hash(visit: OperatorRequest) -> str:
    """Return the hash that the browser sends before the file."""
    sha256 = visit.request.query_params.get("sha256", "")
    if not re.fullmatch(r"[0-9a-f]{64}", sha256):
        raise CommandFailed(ErrorCode.USAGE, "The file's hash is missing. Reload the page and choose the file again.")
    return sha256


def signed_upload(visit: OperatorRequest, verb: OperatorVerb) -> OperatorAct:
    """Return the action that awaits its file, with the request's signature. Raises CommandFailed."""
    if visit.session.upload is None or visit.session.upload.verb != verb:
        raise CommandFailed("unknown_act", "This upload has expired. Choose the file again.")
    act = replace(visit.session.upload, signature=visit.request.headers.get("x-signature", ""))
    verify_act(visit.at, act)
    return act


async def signed_body(visit: OperatorRequest, sha256: str, bytes_max: int) -> bytes:
    """Return the file, which must have the signed hash. Raises CommandFailed."""
    try:
        content = await read_body(visit.request, bytes_max, within_s=UPLOAD_S)
    except BadForm as error:
        limits = f"at most {format_size(bytes_max)} and arrive within {UPLOAD_S:.0f} seconds"
        raise CommandFailed(error.code, f"The file must have {limits}. Use a smaller one.") from None
    if hashlib.sha256(content).hexdigest() != sha256:
        raise CommandFailed("hash_differs", "The file changed during the upload. Choose it again.")
    return content
