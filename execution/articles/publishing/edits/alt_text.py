"""What the approver of a library picture's alt text sees: the picture itself, and where the text will be used."""

from typing import Any, Final

from execution.articles.ports.site_parts import ALT_TEXT_REACH, MEDIA, PICTURE_FIELD, part_kind
from execution.articles.publishing.params import PublishParams, artifact_ref, content_of
from execution.articles.publishing.site.field_lookup import require_read_result
from execution.core.outcomes import require_value
from execution.ports import Ports
from execution.ports.artifacts import WritableArtifacts
from execution.text.images import image_type

_REACH: Final = {"applies to": ALT_TEXT_REACH}


async def alt_text_subject(ports: Ports, params: PublishParams, now_ms: int) -> dict[str, Any]:
    """Return the further members of the approval's subject. Other edits have none."""
    if part_kind(params.post_id or "") != MEDIA:
        return {}
    picture = {
        "use": "in the library",
        "source": params.post_id,
        "url": params.url,
        "alt": await content_of(ports.artifacts, params) or None,
        "sha256": await _store_copy(ports, params, now_ms),
    }
    return {"pictures": [picture], "settings": _REACH}


async def alt_text_fields(ports: Ports, params: PublishParams, now_ms: int) -> dict[str, str]:
    """Return the same for a call of a plan."""
    if part_kind(params.post_id or "") != MEDIA:
        return {}
    sha256 = await _store_copy(ports, params, now_ms)
    return {PICTURE_FIELD: artifact_ref(sha256) if sha256 else "Remit has no copy to show. Open the URL.", **_REACH}


async def _store_copy(ports: Ports, params: PublishParams, now_ms: int) -> str | None:
    """Return the copy's hash, or None if the file cannot be shown, such as an SVG or a file on another host."""
    library = require_value(ports.media.get(params.site), "site_not_configured")
    item = require_read_result(await library.image((params.post_id or "").partition(":")[2]))
    content = await library.download(item.large_url or item.url) if item else None
    if not isinstance(content, bytes):
        return None
    assert isinstance(ports.artifacts, WritableArtifacts)
    return await ports.artifacts.put(content, media_type=image_type(content) or "", now_ms=now_ms)
