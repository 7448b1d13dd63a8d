"""The text of bus messages: `["ROOT_ID", "TENANT"]` for a saga that is due, and `{"signal": "TOPIC"}` for a signal.

Anything else is ignored, so processes of different releases can share a bus.
"""

import json
from typing import Final

from execution.core.command import DueSaga

MESSAGE_BYTES_MAX: Final = 512

Message = DueSaga | str
"""A saga that is due, or the topic of a signal."""


def encode_message(message: Message) -> bytes:
    """Return one line of ASCII."""
    return json.dumps({"signal": message} if isinstance(message, str) else [message.root_id, message.tenant]).encode()


def decode_message(line: bytes) -> Message | None:
    """Return the message, or None if it is malformed."""
    try:
        fields = json.loads(line[:MESSAGE_BYTES_MAX])
    except ValueError:
        return None
    match fields:
        case [str(root_id), str(tenant)] if root_id and (root_id + tenant).isprintable():
            return DueSaga(root_id, tenant)
        case {"signal": str(topic)}:
            return topic
        case _:
            return None
