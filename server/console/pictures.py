"""The Pictures page, where an operator stores an image for agents to use, as with `remit artifact put`.

The browser first sends the file's name and hash and gets the action to sign. It then sends the file with the
signature, so nothing is stored or held in memory for an unsigned request.
"""

import asyncio
import json
from pathlib import PurePosixPath
from typing import Final

from starlette.responses import Response

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.keys import ACT_DOMAIN
from execution.policy import signed_acts
from execution.store.commands import acts, artifacts
from execution.store.connection import Connection
from server.configuration.roles import ROLES, OperatorVerb
from server.console.rendering import OperatorRequest, render_page
from server.console.signed_uploads import declared_hash, signed_body, signed_upload
from server.exits import CommandFailed
from server.operations.access.signing import recording_act, unsigned_act
from server.permissions.operators import operators_with_role

FOLDER: Final = "pictures/"
LISTED_MAX: Final = 12
NAME_CHARS_MAX: Final = 40


async def uploads_page(visit: OperatorRequest) -> Response:
    """Show the upload form and the latest uploads."""
    from execution.text.images import IMAGE_BYTES_MAX

    return render_page(
        "pictures.html",
        visit,
        names=await visit.at.store.read(_latest_upload_names),
        uploaders=operators_with_role(visit.at.config.settings, ROLES[OperatorVerb.ARTIFACT_PUT]),
        bytes_max=IMAGE_BYTES_MAX,
    )


def _latest_upload_names(conn: Connection) -> list[str]:
    names: dict[str, None] = {}
    for act in reversed(acts.recent_with_verbs(conn, (OperatorVerb.ARTIFACT_PUT,))):
        name = str(json.loads(act.what).get("name"))
        if len(names) < LISTED_MAX and name.startswith(FOLDER) and artifacts.size_and_head(conn, act.subject, 1):
            names[name] = None
    return list(names)


async def serve_upload(visit: OperatorRequest) -> Response:
    """Serve an uploaded image."""
    from execution.text.images import image_type

    name = FOLDER + visit.request.path_params["name"]
    found = await visit.at.store.read(lambda conn: artifacts.get(conn, artifacts.resolve_name(conn, name) or ""))
    if found is None or (media_type := image_type(found.content or b"")) is None:
        raise CommandFailed(ErrorCode.ARTIFACT_MISSING, "This picture is not stored.")
    return Response(found.content, media_type=media_type)


async def prepare_upload(visit: OperatorRequest) -> dict[str, str]:
    """Return the message to sign. The name ends with part of the hash, so files with the same name do not clash."""
    from execution.articles.text.slugs import slugify

    sha256 = declared_hash(visit)
    stem = PurePosixPath(visit.request.query_params.get("name", "")).stem
    name = f"{FOLDER}{slugify(stem)[:NAME_CHARS_MAX].rstrip('-')}-{sha256[:8]}"
    visit.session.upload = act = await unsigned_act(
        visit.at, visit.operator, OperatorVerb.ARTIFACT_PUT, sha256, name=name
    )
    return {"sign": base64url.encode(ACT_DOMAIN + signed_acts.act_statement(act))}


async def store_upload(visit: OperatorRequest) -> dict[str, str]:
    """Store the file that the operator signed for."""
    from execution.text.images import IMAGE_BYTES_MAX

    act = signed_upload(visit, OperatorVerb.ARTIFACT_PUT)
    content = await signed_body(visit, act.subject, IMAGE_BYTES_MAX)
    media_type = await asyncio.to_thread(_validate_image_type, content)
    name = json.loads(act.what)["name"]

    def store_picture(conn: Connection) -> None:
        artifacts.put(conn, content, media_type=media_type, now_ms=visit.now_ms, bytes_max=IMAGE_BYTES_MAX)
        artifacts.bind_name(conn, name, act.subject, visit.now_ms)

    async with recording_act(visit.at, act):
        await visit.at.store.transact(store_picture)
    visit.session.upload = None
    visit.session.told = f"Uploaded. Tell the agent to use artifact://{name}"
    return {"go": "/pictures"}


def _validate_image_type(content: bytes) -> str:
    from execution.text.images import image_type, is_complete_image

    media_type = image_type(content)
    if media_type is None:
        raise CommandFailed("not_an_image", "The file is not a PNG, JPEG, GIF or WebP image. Convert it first.")
    if not is_complete_image(content, media_type):
        raise CommandFailed("damaged_image", "The image is damaged or truncated. Export or copy it again.")
    return media_type
