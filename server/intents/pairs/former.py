"""The guard of release 0.8.0. Its commands signed and saved digests of these values, so they must never change."""

from typing import Any

from server.intents.declared.fields.references import ID_KEYS, is_empty, values_at
from server.intents.declared.fields.steady import steady, without_relative_times
from server.intents.pairs.guard import WHOLE
from server.intents.pairs.matching import Match
from server.intents.pairs.table import PairTable


def formerly_guarded(pair: PairTable, item: Any, match: Match) -> dict[str, Any]:
    """Return the values whose change stops such a command, by their labels."""
    if pair.action != "delete":
        return {each.label: each.guarded for each in match.fields if not is_empty(each.stored)}
    if pair.item and not values_at(item, ID_KEYS):
        members = item if isinstance(item, dict) else {WHOLE: item}
        return {name: value for name, value in members.items() if name not in pair.ignore}
    value = without_relative_times(item) if isinstance(item, str) else steady(item, pair.ignore)
    return value if isinstance(value, dict) else {WHOLE: value}
