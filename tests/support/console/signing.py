"""Registers passkeys and signs the queue's form without a browser."""

import re

from capabilities.passkeys import registered_passkey
from tests.server.console.visitor import ADDRESS, forms


def passkey_of(device):
    return registered_passkey(device.registration("challenge"), "challenge", ADDRESS)


async def selection(visitor, *command_ids):
    """Return the queue's form with these proposals selected and signed."""
    page = await visitor.get("/queue")
    fields = forms(page)[-1].fields
    for command_id in command_ids:
        found = re.search(f'name="approve-{command_id}" value="(.*?)" data-message="(.*?)"', page.text)
        fields[f"approve-{command_id}"] = found[1]
        fields[f"signature-{command_id}"] = visitor.signature(found[2])["signature"]
    return fields
