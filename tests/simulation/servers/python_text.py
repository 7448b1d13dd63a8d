"""Writes a response as Python prints it, with the keys of its dictionaries in another order each time."""

import json
import uuid
from random import Random

_FORMS = ("bare", "bare", "in_sentence", "in_json", "with_object", "as_call")


class PythonText:
    """In the form `with_object`, one value is printed as a constructor's call, so the text is no literal.

    In the form `as_call`, the outer dictionary is printed as keyword arguments.
    """

    def __init__(self, rng):
        self.form = rng.choice(_FORMS)
        self._label = rng.choice(["Result", "Details", "Found this"])
        self._tenant = uuid.UUID(int=rng.getrandbits(128), version=4)
        self._seed = rng.random()

    @property
    def has_only_dictionaries(self):
        return self.form != "as_call"

    def of(self, value, read_number):
        rng = Random(f"{self._seed}:{read_number}")
        if self.form == "as_call":
            members = _shuffled({"found": value, "tenant": self._tenant, "shard": None, "ok": True}, rng)
            return f"Response({', '.join(f'{name}={member!r}' for name, member in members.items())})"
        if self.form == "with_object":
            value = {"found": value, "tenant": self._tenant}
        text = repr(_shuffled(value, rng))
        if self.form == "in_sentence":
            return f"{self._label}: {text}"
        if self.form == "in_json":
            return json.dumps({self._label.split()[0].lower(): text})
        return text


def _shuffled(value, rng):
    if isinstance(value, list):
        return [_shuffled(member, rng) for member in value]
    if not isinstance(value, dict):
        return value
    return {name: _shuffled(value[name], rng) for name in rng.sample(list(value), len(value))}
