"""Lets the `current` read of a wrapped API ignore what changes by itself, as a pair does.

The digests of `current` are stored with older commands, so this adds a second digest instead of changing them.
"""

from typing import Any

from execution.core.calls.readings import Reading
from server.intents.declared.fields.steady import steady
from server.intents.declared.fields.values import WrittenField
from server.intents.declared.schema import CurrentValueTable


def steady_digest(current: CurrentValueTable, value: Any, proposed: Any) -> str | None:
    """Return the second digest, or None if the whole value must stay the same."""
    if not (current.request and isinstance(value, dict)):
        return None
    if not current.proposed and "own_fields(" in (current.value or ""):
        return Reading.of(steady(value)).digest
    sent = proposed if isinstance(proposed, dict) else {}
    fields = (
        WrittenField(path=(name,), label=name, sources=(name,), given=sent[name], stored=value[name])
        for name in sent.keys() & value.keys()
    )
    references = {each.label: each.guarded for each in fields if each.is_reference}
    return Reading.of(value | references).digest if references else None
