"""Encrypts the saved values that contain a secret, so that only workers can read them.

The digest and the object's name stay readable, because gateways and consoles compare them. Until it is decrypted, such
a reading counts as one whose value is not known.
"""

import json
from dataclasses import asdict, replace
from typing import Any, Final

from execution.core.calls.readings import Reading, Readings, from_document, to_document
from execution.intents.model import Intent
from execution.intents.redaction import contains_secret, secrets_of
from execution.intents.watch import AnyContext, InversePlan, WatchedIntent, stored_readings
from execution.ports import Ports
from execution.store.commands.saved_values import SavedValues

_ENCRYPTED: Final = "it is encrypted"
_CIPHERTEXT: Final = "ciphertext"
_UNDO: Final = "undo"


def encrypted(ports: Ports, root_id: str, reading: Reading, undo: InversePlan | None = None) -> Reading:
    """Return the reading with its value encrypted for this command. Raises Unprepared."""
    if ports.cipher is None:
        return reading
    text = json.dumps(reading.value, ensure_ascii=False)
    envelope: dict[str, Any] = {_CIPHERTEXT: ports.cipher.encrypt(text, root_id)}
    if undo is not None:
        envelope[_UNDO] = asdict(undo)
    return replace(reading.without_value(_ENCRYPTED), encrypted=envelope, digits=reading.digits)


def protected_readings(intent: Intent, readings: Readings, ctx: AnyContext, ports: Ports) -> Readings:
    """Return an intent's readings as the journal may hold them. Raises Unprepared.

    A gateway chooses the calls of an undo by the earlier values. It has no key, so the choice is stored with them.
    """
    secrets = secrets_of(ctx.settings)
    stored = stored_readings(intent, readings, secrets)
    if not isinstance(intent, WatchedIntent) or intent.inverse is None:
        return stored  # without an undo, no value with a secret is kept
    names = [name for name, each in stored.items() if contains_secret(each.value, secrets)]
    if not names:
        return stored
    undo = intent.inverse.plan(ctx.args, stored)
    return {**stored, **{name: encrypted(ports, ctx.command_id, stored[name], undo) for name in names}}


def stored_undo(readings: Readings) -> InversePlan | None:
    """Return the calls that were chosen when these readings were encrypted, or None if none is encrypted."""
    found = next((each.encrypted[_UNDO] for each in readings.values() if each.encrypted), None)
    if found is None:
        return None
    return InversePlan(calls=tuple(found["calls"]), note=found["note"], refusal=found["refusal"])


def decrypted(ports: Ports, root_id: str, readings: Readings) -> Readings:
    """Return a command's readings with their values. Raises Unprepared."""
    opened = dict(readings)
    for name, each in readings.items():
        if each.encrypted and ports.cipher is not None:
            text = ports.cipher.decrypt(each.encrypted[_CIPHERTEXT], root_id)
            opened[name] = Reading(value=json.loads(text), digest=each.digest, object=each.object, digits=each.digits)
    return opened


def decrypted_values(ports: Ports, root_id: str, saved: SavedValues) -> SavedValues:
    """Only the earlier state has values, so the later one is never encrypted. Raises Unprepared."""
    before = from_document(saved.before)
    return saved if before is None else replace(saved, before=to_document(decrypted(ports, root_id, before)))
