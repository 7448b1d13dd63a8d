"""`POST /uploads`: an agent hands over a picture or a table, and gets a reference for its proposals.

The file is only stored in the journal. It reaches a system with a proposal that names it.
"""

import asyncio
from collections.abc import Callable, Collection
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from email.message import Message
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from capabilities.details import GrantAction, grant_action_named
from capabilities.scope import find_detail
from capabilities.token import Capability, Claims
from execution.admission.uploads import Uploader, accept_file, accept_upload, check_before_body
from execution.ports import Clock
from execution.proposal import IntakeRefused
from execution.store.commands import given_files, uploads
from execution.store.writer import Store
from execution.text.images import IMAGE_BYTES_MAX, image_type, is_complete_image
from execution.text.sizes import format_size
from server.configuration.settings import Settings
from server.endpoints.http_guard import HttpRefused, json_response
from server.gateway.errors import GatewayRefused, Refusal, intake_refusal
from server.gateway.gateway import Gateway
from server.gateway.results import format_time

UPLOAD_S: Final = 55.0
"""Just below the time limit of any request."""
_ACTION: Final = "upload"
_STATUSES: Final = {
    "payload_too_large": 413,
    "content_type_not_supported": 415,
    "not_an_image": 415,
    "damaged_image": 422,
    "quota_content": 429,
}
_SEND_RAW: Final = "Send the file itself as the body, as `curl --data-binary @FILE` does."

_TABLE_TYPES: Final = (
    "text/csv",
    "text/tab-separated-values",
    "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
)

ReadBody = Callable[[Request, int, float], AbstractAsyncContextManager[bytes]]
"""Reads a request's body, within a number of bytes and of seconds."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Uploads:
    """`settings` returns the current settings, so that a new quota needs no restart."""

    gateway: Gateway
    store: Store
    clock: Clock
    settings: Callable[[], Settings]
    grants: Collection[str] = ()
    """The intents, besides publishing, that take a picture."""
    table_grants: Collection[str] = ()
    """The systems that take a CSV or XLSX file."""

    async def respond(self, request: Request, capability: Capability, read_body: ReadBody) -> Response:
        """Store the file of an authenticated request. Raises HttpRefused."""
        try:
            if self._is_table(request, capability.claims):
                return await self._store_table(request, capability, read_body)
            return await self._store_picture(request, capability, read_body)
        except IntakeRefused as error:
            recorded = await self.gateway.refuse(intake_refusal(error), capability, _ACTION, "")
            raise _as_http_error(recorded.refusal) from None
        except GatewayRefused as error:
            raise _as_http_error(error.refusal) from None

    def _is_table(self, request: Request, claims: Claims) -> bool:
        """The content type matters only for a token that may upload both kinds."""
        is_declared = request.headers.get("content-type", "").lower().startswith(_TABLE_TYPES)
        return _has_any(claims, self.table_grants) and (is_declared or not self._takes_pictures(claims))

    def _takes_pictures(self, claims: Claims) -> bool:
        return _has_any(claims, (GrantAction.PUBLISH, *self.grants))

    async def _store_table(self, request: Request, capability: Capability, read_body: ReadBody) -> Response:
        uploader = self._uploader(capability.claims)
        size = _declared_size(request, given_files.BYTES_MAX, "Send only the rows and columns that are needed.")
        await self.store.read(lambda conn: check_before_body(conn, uploader, size, self.clock.now_ms()))
        async with read_body(request, given_files.BYTES_MAX, UPLOAD_S) as content:
            if not content or image_type(content):
                detail = f"The body is not a CSV or XLSX file. {_SEND_RAW}"
                raise IntakeRefused("content_type_not_supported", detail=detail)
            await self.gateway.identify_caller(lambda: capability, _ACTION, "")
            name = _file_name(request)
            now_ms = self.clock.now_ms()
            given = await self.store.transact(
                lambda conn: accept_file(conn, uploader, content, name, now_ms), locks=uploads.LOCKS
            )
        stored = {
            "reference": given.ref,
            "sha256": given.sha256,
            "bytes": given.size,
            "expires_at": format_time(given.expires_at_ms),
        }
        return json_response(201, stored)

    async def _store_picture(self, request: Request, capability: Capability, read_body: ReadBody) -> Response:
        if not self._takes_pictures(capability.claims):
            detail = "Only a token that may publish, or use a tool that takes a picture or a table, can upload files."
            raise IntakeRefused("upload_not_granted", detail=detail)
        uploader = self._uploader(capability.claims)
        size = _declared_size(request, IMAGE_BYTES_MAX, "Scale it down, or save it as JPEG or WebP.")
        await self.store.read(lambda conn: check_before_body(conn, uploader, size, self.clock.now_ms()))
        async with read_body(request, IMAGE_BYTES_MAX, UPLOAD_S) as content:
            media_type = await asyncio.to_thread(_media_type, content)
            # A client that sends its body slowly must not be able to outlast a revocation.
            await self.gateway.identify_caller(lambda: capability, _ACTION, "")
            now_ms = self.clock.now_ms()
            sha256 = await self.store.transact(
                lambda conn: accept_upload(conn, uploader, content, media_type, now_ms), locks=uploads.LOCKS
            )
        stored = {
            "reference": uploads.PREFIX + sha256,
            "sha256": sha256,
            "media_type": media_type,
            "bytes": len(content),
            "expires_at": format_time(now_ms + uploads.KEPT_MS),
        }
        return json_response(201, stored)

    def _uploader(self, claims: Claims) -> Uploader:
        settings = self.settings()
        own_mib, setting = _own_quota(settings, claims.client_id)
        return Uploader(
            tenant=claims.tenant,
            principal=claims.sub,
            decision_id=claims.dec,
            own_mib=own_mib,
            shared_mib=settings.limits.content_mib_per_day,
            setting=setting,
        )


def _has_any(claims: Claims, grants: Collection[str]) -> bool:
    return any(find_detail(claims.details, grant_action_named(each)) for each in grants)


def _file_name(request: Request) -> str:
    header = Message()
    header["content-disposition"] = request.headers.get("content-disposition", "")
    return header.get_filename("upload")


def _own_quota(settings: Settings, client_id: str) -> tuple[int, str]:
    """Return a client's quota in MiB, and how to change it."""
    kind, _, name = client_id.partition(":")
    client = settings.client.get(name) if kind == "client" else None
    if client is None:
        return settings.limits.upload_mib_per_day, "[limits] upload_mib_per_day in remit.toml"
    if client.owner:
        return client.upload_mib, f"`remit bot set {name} --upload-mib N`"
    return client.upload_mib, f"[client.{name}] upload_mib in remit.toml"


def _declared_size(request: Request, bytes_max: int, advice: str) -> int:
    """Check the headers, and return the body's length. It is 0 if the client did not declare one."""
    is_form = request.headers.get("content-type", "").lower().startswith("multipart/")
    if is_form or request.headers.get("content-encoding", "identity") != "identity":
        detail = f"Forms and compressed bodies are not accepted. {_SEND_RAW}"
        raise IntakeRefused("content_type_not_supported", detail=detail)
    size = int(request.headers.get("content-length", 0))
    if size > bytes_max:
        detail = f"The file may have at most {format_size(bytes_max)}. {advice}"
        raise IntakeRefused("payload_too_large", detail=detail, limit=bytes_max, actual=size)
    return size


def _media_type(content: bytes) -> str:
    media_type = image_type(content)
    if media_type is None:
        raise IntakeRefused("not_an_image", detail=f"The body is not a PNG, JPEG, GIF or WebP file. {_SEND_RAW}")
    if not is_complete_image(content, media_type):
        raise IntakeRefused("damaged_image", detail=f"The picture is damaged or truncated. {_SEND_RAW}")
    return media_type


def _as_http_error(refusal: Refusal) -> HttpRefused:
    headers = {"Retry-After": f"{refusal.retry_after_s:.0f}"} if refusal.retry_after_s else {}
    return HttpRefused(_STATUSES.get(refusal.code, 403), refusal, headers)
