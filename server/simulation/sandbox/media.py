"""The media library of the sandbox site, modelled on WP_REST_Attachments_Controller.

As in WordPress, an upload writes the row first, and the alt text and image sizes afterwards.
"""

import hashlib
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from capabilities.strict_json import JsonValue
from execution.text.images import EXTENSIONS, image_type
from server.simulation.sandbox.accounts import (
    Account,
    RestError,
    forbidden_error,
    may_edit_image,
    may_read,
    requested_image_statuses,
    require_permission,
)
from server.simulation.sandbox.content import slugify, stored_line, unique_slug
from server.simulation.sandbox.rest import (
    RequestFaults,
    crashed_response,
    format_date,
    invalid_id_error,
    invalid_parameter_error,
    json_response,
    page_of,
    parse_body_fields,
    parse_text_field,
)
from server.simulation.sandbox.state import SandboxState, StoredImage
from server.simulation.sandbox.wire import Request, Response

UPLOADS: Final = "/wp-content/uploads/"
_FILENAME: Final = re.compile(r'filename="?([^";]+)"?')


class MediaEndpoint:
    """The endpoint /media. `now` is Unix seconds."""

    def __init__(self, state: SandboxState, accounts: tuple[Account, ...], now: Callable[[], float]) -> None:
        self._state, self._accounts, self._now = state, accounts, now

    def list(self, request: Request, account: Account | None, at: RequestFaults) -> Response:
        """List media. Visitors get the public part of it, unless context=edit is requested."""
        statuses = requested_image_statuses(request, account)
        editing = request.query.get("context") == "edit"
        if editing:
            require_permission(
                account, "edit_posts", "rest_forbidden_context", "not allowed to edit posts in this post type"
            )
        wanted = {slugify(slug) for slug in request.query["slug"].split(",")} if "slug" in request.query else None
        rows = [
            image
            for image in self._state.images(at.as_of(self._now()))
            if image.status in statuses
            and (wanted is None or image.slug in wanted)
            and _matches_query(image, request)
            and (may_edit_image(account, image) if editing else self._may_read(account, image))
        ]
        if request.query.get("order", "desc") == "desc":
            rows.reverse()
        return json_response(200, [self._image_json(image, request) for image in page_of(rows, request)])

    def get_by_id(self, media_id: int, request: Request, account: Account | None, at: RequestFaults) -> Response:
        image = self._state.image(media_id, at.as_of(self._now()))
        if image is None:
            raise invalid_id_error()
        if request.query.get("context") == "edit" and not may_edit_image(account, image):
            raise forbidden_error(account, "rest_forbidden_context", "not allowed to edit this post")
        if not self._may_read(account, image):
            raise forbidden_error(account, "rest_forbidden", "not allowed to do that")
        return json_response(200, self._image_json(image, request))

    def _may_read(self, account: Account | None, image: StoredImage) -> bool:
        """check_read_permission: an image that is not private is as visible as the post that it is attached to."""
        parent = self._state.post(image.parent)
        follows_parent = image.status == "inherit" and (parent is None or may_read(account, parent))
        return follows_parent or may_edit_image(account, image)

    def upload(self, request: Request, account: Account | None, at: RequestFaults) -> Response:
        """create_item with the file as the body; fields come in the query."""
        writer = require_permission(
            account, "upload_files", "rest_cannot_create", "not allowed to create posts as this user"
        )
        name, media_type = _upload_name_and_type(request)
        image = self._create_image(request, writer, name, media_type, rename=at.rename)
        if not at.dies:
            image = replace(image, alt=stored_line(request.query.get("alt_text", "")), processed=True)
        with self._state.transaction():
            self._state.put_image(image, self._now(), request.body)
            self._state.count_write(request.line, self._now())
        return crashed_response() if at.dies else json_response(201, self._image_json(image, request, edit=True))

    def _create_image(
        self, request: Request, writer: Account, name: str, media_type: str, *, rename: bool
    ) -> StoredImage:
        """upload_from_data, wp_insert_attachment: two files of one name get `-1`, two slugs `-2`."""
        now = int(self._now())
        folder, extension = datetime.fromtimestamp(now, UTC).strftime("%Y/%m/"), EXTENSIONS[media_type]
        stem, number = name, 0
        while self._state.file(f"{folder}{stem}.{extension}") is not None:
            number += 1
            stem = f"{name}-{number}"
        taken = self._state.slugs(None) | self._state.image_slugs(None)
        slug = slugify(request.query.get("slug", "") or stem)
        return StoredImage(
            media_id=self._state.next_id(),
            author=writer.login,
            slug=unique_slug(slug, taken | {slug} if rename else taken),
            title=stored_line(request.query.get("title", "")) or stem,
            file=f"{folder}{stem}.{extension}",
            media_type=media_type,
            sha256=hashlib.sha256(request.body).hexdigest(),
            size=len(request.body),
            date=now,
            modified=now,
            status=_stored_status(request.query.get("status", "")),
        )

    def update(self, media_id: int, request: Request, account: Account | None, at: RequestFaults) -> Response:
        image = self._require_editable(media_id, account, "rest_cannot_edit", "not allowed to edit this post")
        fields = parse_body_fields(request)
        taken = self._state.slugs(None) | self._state.image_slugs(media_id)
        parent = fields.get("post", image.parent)
        changed = replace(
            image,
            title=parse_text_field(fields, "title", image.title).strip(),
            slug=unique_slug(slugify(parse_text_field(fields, "slug", image.slug)), taken),
            alt=stored_line(parse_text_field(fields, "alt_text", image.alt)),
            status=_stored_status(parse_text_field(fields, "status", image.status)),
            parent=parent if isinstance(parent, int) else image.parent,
            modified=int(self._now()),
        )
        return self._save_image(changed, request)

    def process(self, media_id: int, request: Request, account: Account | None) -> Response:
        """post_process_item: the sizes are made again from the file that is there."""
        image = self._require_editable(media_id, account, "rest_cannot_edit", "not allowed to edit this post")
        if parse_body_fields(request).get("action") != "create-image-subsizes":
            raise invalid_parameter_error("action")
        return self._save_image(replace(image, processed=True), request)

    def delete(self, media_id: int, request: Request, account: Account | None) -> Response:
        image = self._require_editable(media_id, account, "rest_cannot_delete", "not allowed to delete this post")
        if request.query.get("force") not in ("true", "1"):
            raise RestError(501, "rest_trash_not_supported", "The post does not support trashing.")
        shown = self._image_json(image, request, edit=True)
        with self._state.transaction():
            self._state.remove_image(media_id, self._now())
            self._state.count_write(request.line, self._now())
        return json_response(200, {"deleted": True, "previous": shown})

    def _save_image(self, image: StoredImage, request: Request) -> Response:
        with self._state.transaction():
            self._state.put_image(image, self._now())
            self._state.count_write(request.line, self._now())
        return json_response(200, self._image_json(image, request, edit=True))

    def _require_editable(self, media_id: int, account: Account | None, code: str, message: str) -> StoredImage:
        image = self._state.image(media_id)
        if image is None:
            raise invalid_id_error()
        if not may_edit_image(account, image):
            raise forbidden_error(account, code, message)
        return image

    def _image_json(self, image: StoredImage, request: Request, *, edit: bool = False) -> JsonValue:
        base = f"http://{request.headers.get('host', '127.0.0.1')}"
        editing = edit or request.query.get("context") == "edit"
        title: dict[str, JsonValue] = {"rendered": image.title}
        row: dict[str, JsonValue] = {
            "id": image.media_id,
            "date": format_date(image.date),
            "date_gmt": format_date(image.date),
            "modified": format_date(image.modified),
            "modified_gmt": format_date(image.modified),
            "slug": image.slug,
            "status": image.status,
            "type": "attachment",
            "link": f"{base}/{image.slug}/",
            "title": {**title, "raw": image.title} if editing else title,
            "author": next(a.user_id for a in self._accounts if a.login == image.author),
            "alt_text": image.alt,
            "media_type": "image",
            "mime_type": image.media_type,
            "media_details": {"width": 1, "height": 1, "file": image.file, "sizes": {}} if image.processed else {},
            "post": image.parent if self._state.post(image.parent) is not None else None,
            "source_url": f"{base}{UPLOADS}{image.file}",
        }
        missing: Mapping[str, JsonValue] = {"missing_image_sizes": [] if image.processed else ["thumbnail"]}
        return {**row, **missing} if editing else row


def _stored_status(requested: str) -> str:
    """wp_insert_post: any other status of an attachment becomes `inherit`."""
    return requested if requested in ("private", "trash") else "inherit"


def _matches_query(image: StoredImage, request: Request) -> bool:
    """Apply `include` and `search`, which also covers the file's path."""
    ids, words = request.query.get("include"), request.query.get("search", "").casefold().split()
    searched = f"{image.title} {image.file}".casefold()
    return (not ids or str(image.media_id) in ids.split(",")) and all(word in searched for word in words)


def _upload_name_and_type(request: Request) -> tuple[str, str]:
    """Name without extension and media type of an upload: WP_REST_Attachments_Controller::upload_from_data."""
    if not request.body:
        raise RestError(400, "rest_upload_no_data", "No data supplied.")
    disposition = request.headers.get("content-disposition")
    if disposition is None:
        raise RestError(400, "rest_upload_no_content_disposition", "No Content-Disposition supplied.")
    named = _FILENAME.search(disposition)
    if named is None:
        raise RestError(400, "rest_upload_invalid_disposition", "Invalid Content-Disposition supplied.")
    sum_, wanted = hashlib.md5(request.body, usedforsecurity=False).hexdigest(), request.headers.get("content-md5")
    if wanted is not None and wanted != sum_:
        raise RestError(412, "rest_upload_hash_mismatch", "Content hash did not match expected.")
    media_type = image_type(request.body)
    if media_type is None:
        raise RestError(500, "rest_upload_sideload_error", "Sorry, you are not allowed to upload this file type.")
    return named[1].rpartition(".")[0], media_type
