"""The form in which a check's result stores the memo of a connector's preview."""

import base64
import json
import zlib
from collections.abc import Mapping
from typing import Any

from execution.core.calls.check_fields import PreviewData
from execution.core.events import canonical


def pack_memo(memo: Mapping[str, str]) -> str:
    """Return the text that is stored in the check's result."""
    return base64.b64encode(zlib.compress(canonical(dict(memo)).encode())).decode()


def memo_of(data: Mapping[str, Any]) -> dict[str, str]:
    """Return the memo in a check's result. It is empty if the preview left none."""
    packed = PreviewData.of(data).packed_memo
    if packed is None:
        return {}
    return dict(json.loads(zlib.decompress(base64.b64decode(packed))))
