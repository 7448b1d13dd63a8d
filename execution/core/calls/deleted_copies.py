"""Stores a copy of what a call deletes in the result of its check, so that it is signed and erased with the diff."""

import base64
import json
import zlib
from collections.abc import Iterable, Mapping
from typing import Any

from execution.core.calls.all_changes import PACKED_BYTES_MAX
from execution.core.calls.check_fields import PreviewData


def pack_copy(value: Any) -> dict[str, str]:
    """Return the field that holds a masked value, or none if the value is too large."""
    packed = zlib.compress(json.dumps(value).encode())
    if len(packed) > PACKED_BYTES_MAX:
        return {}
    return PreviewData(packed_deleted_copy=base64.b64encode(packed).decode()).stored()


def unpack_copy(results: Iterable[Mapping[str, Any]]) -> Any:
    """Return the copy in the data of a call's checks, or None."""
    for data in results:
        if packed := PreviewData.of(data).packed_deleted_copy:
            return json.loads(zlib.decompress(base64.b64decode(packed)))
    return None
