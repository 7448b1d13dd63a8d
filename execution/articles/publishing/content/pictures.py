"""The pictures of a publication: where each comes from, and which media library item it became.

The plan lists each source once. A gate finds it in the library or downloads it, and a step uploads it unless the gate
found an item. Later steps read those receipts, so the same request is built on every attempt.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from execution.core.command import StepContext
from execution.core.outcomes import Receipt

FEATURED: Final = "FEATURED_IMAGE"
INLINE: Final = "INLINE_IMAGE"
IN_LIBRARY: Final = "in_library"
"""The status in the receipt of a gate that found an item."""
NOT_UPLOADED: Final = Receipt(resource_id="none", data={"status": "not_needed"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Picture:
    """One image source. Exactly one of `sha256` (a stored file), `media_id` and `url` is set.

    slot: FEATURED, or INLINE with a number. It names the gate and the step.
    source: as proposed. name: for the uploaded file, without an extension. alt_required: `alt` was set explicitly.
    uploads: the picture is copied to the library if it is not there.
    rewrites: the content's tags with this source are pointed at the library item.
    """

    slot: str
    source: str
    alt: str = ""
    alt_required: bool = False
    name: str = ""
    sha256: str = ""
    media_type: str = ""
    media_id: str = ""
    url: str = ""
    uploads: bool = False
    rewrites: bool = False

    def gate_receipt(self, context: StepContext) -> Receipt | None:
        """Return the receipt of the picture's gate."""
        return context.receipts.get(f"FIND_{self.slot}")

    def upload_receipt(self, context: StepContext) -> Receipt | None:
        """Return the receipt of this command's own upload."""
        receipt = context.receipts.get(f"UPLOAD_{self.slot}")
        return None if receipt == NOT_UPLOADED else receipt

    def library_item(self, context: StepContext) -> Receipt | None:
        """Return the picture's library item, whether uploaded or found."""
        found = self.gate_receipt(context)
        return self.upload_receipt(context) or (found if found and found.data["status"] == IN_LIBRARY else None)

    def stored(self, context: StepContext) -> tuple[str, str]:
        """Return the hash and media type of the copy in the content store. They are empty if there is none."""
        data = found.data if (found := self.gate_receipt(context)) else {}
        return str(data.get("sha256", self.sha256)), str(data.get("media_type", self.media_type))


def pictures_of(params: Mapping[str, Any]) -> tuple[Picture, ...]:
    """Return the planned pictures. Plans of saga versions 1 and 2 have none."""
    return tuple(Picture(**fields) for fields in params.get("pictures", ()))


def picture_in_slot(params: Mapping[str, Any], slot: str) -> Picture | None:
    """Return the picture that is planned for a slot."""
    return next((Picture(**fields) for fields in params.get("pictures", ()) if fields["slot"] == slot), None)


def featured_item(context: StepContext) -> Receipt | None:
    """Return the library item of the featured image, in any saga version."""
    picture = picture_in_slot(context.params, FEATURED)
    return picture.library_item(context) if picture else context.receipts.get(f"UPLOAD_{FEATURED}")


def library_label(media_id: str | int | None) -> str | None:
    """Name a featured image that is known only by its ID. WordPress uses 0 for none."""
    return f"media library item {media_id}" if media_id else None


def pictures_for_approval(context: StepContext) -> dict[str, Any]:
    """Return the `pictures` field of the approval's subject. `sha256` names the file that the console shows."""
    described = []
    for picture in pictures_of(context.params):
        item, featured = picture.library_item(context), picture.slot == FEATURED
        in_library = str(item.data.get("alt", picture.alt)) if item else ""
        described.append(
            {
                "use": "featured" if featured else "in the content",
                "source": picture.source,
                "url": item.reference if item else picture.url,
                "alt": (in_library if featured else picture.alt or in_library) or None,
                "sha256": picture.stored(context)[0] or None,
            }
        )
    return {"pictures": described} if described else {}
