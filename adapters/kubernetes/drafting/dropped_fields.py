"""Finds the fields that a write asks for and the cluster does not store.

The API server reports success when it ignores `status`, drops a field whose feature is off, or lets an admission
webhook restore a value. Only a comparison of the request with the dry run shows that.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Any, Final

from adapters.kubernetes.connection.requests import Request, Verb
from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.drafting.prediction import predict
from adapters.kubernetes.objects.content import LAST_APPLIED
from adapters.kubernetes.objects.fields import ITEM_KEYS, Object, Overlap, carry_over, child_path, differences, dig
from adapters.kubernetes.objects.name_lists import list_first
from remit import ChangeAction, Rejected, Result

PATHS_MAX: Final = 5
_IDENTIFYING: Final = ("name", "generateName", "namespace", "uid", "resourceVersion", "creationTimestamp")
_QUANTITY: Final = re.compile(r"([+-]?(?:\d{1,30}\.?\d{0,30}|\.\d{1,30})(?:[eE][+-]?\d{1,2})?)([numkMGTPE]|[KMGTPE]i)?")
_FACTORS: Final = {
    **{suffix: Decimal(1000) ** power for power, suffix in enumerate([*"num", "", *"kMGTPE"], start=-3)},
    **{f"{suffix}i": Decimal(1024) ** power for power, suffix in enumerate("KMGTPE", start=1)},
}


def with_dropped_fields(draft: Draft, asked: Request) -> Draft:
    """Return the draft with the fields of `asked` that the cluster will not store.

    Raises Rejected for a patch that has no effect. A manifest is not refused, because a webhook may rewrite one of
    its values on every apply, and that must not stop the manifest's other objects.
    """
    dropped = _dropped_paths(draft, asked)
    status = [path for path in dropped if draft.address.kind.has_status and re.match(r"status\b", path)]
    if asked.verb is Verb.APPLY:
        if not draft.changes_nothing:  # the manifest may be an object that was read, with the status it had then
            dropped = [path for path in dropped if path not in status]
    elif status:
        message = (
            f"The cluster ignores {_listed(status)} in a patch of the object. To write it, set subresource to status."
        )
        raise Rejected("not_stored", message)
    elif dropped and draft.changes_nothing:
        raise Rejected("not_stored", f"The patch would change nothing. {describe_dropped(dropped)}")
    return replace(draft, dropped=tuple(dropped))


def with_unrestored_fields(draft: Draft, saved: Object) -> Draft:
    """Return an undo's draft with a note on the fields that keep their value. Raises Rejected if all of them do."""
    if draft.action is not ChangeAction.CHANGE or not (saved.get("before") and saved.get("after")):
        return draft
    try:
        restored = carry_over(saved["after"], saved["before"], draft.new)
    except Overlap:  # a field gets a third value, which the diff shows
        return draft
    kept = [each.path for each in differences(draft.new, restored) if LAST_APPLIED not in each.path]
    if not kept:
        return draft
    if draft.changes_nothing:
        raise Rejected("not_stored", f"The undo would change nothing. {describe_dropped(kept)}")
    return replace(draft, notes=(describe_dropped(kept), *draft.notes))


def report_dropped(result: Result, draft: Draft) -> Result:
    """Keep the result of a write that had no effect from counting as verified."""
    if not draft.dropped:
        return result
    return replace(result, data={**result.data, "stored_differently": _listed(draft.dropped)})


def describe_dropped(paths: Sequence[str]) -> str:
    return (
        f"The cluster does not store what was requested for {_listed(paths)}. "
        "It ignores the field, or a default or an admission webhook replaces the value."
    )


def _listed(paths: Sequence[str]) -> str:
    return list_first(paths, PATHS_MAX, "fields")


def _dropped_paths(draft: Draft, asked: Request) -> list[str]:
    sent = asked.body
    if asked.verb is Verb.JSON:
        assert draft.before is not None
        try:
            sent = _as_merge_patch(draft.before, predict(draft.before, asked))
        except Rejected:  # the server has accepted the patch, so it is the prediction that failed
            return []
    metadata = {key: value for key, value in (sent.get("metadata") or {}).items() if key not in _IDENTIFYING}
    sent = sent | {"metadata": metadata}
    if draft.address.kind.is_secret:  # a comparison with stored values would let an agent test guesses
        metadata.pop("annotations", None)
        sent = {key: value for key, value in sent.items() if key not in ("data", "stringData")}
    after = draft.before if draft.changes_nothing else draft.after
    return list(dict.fromkeys(_Comparison(asked.verb).dropped(sent, draft.before, after, "")))


def _as_merge_patch(before: Any, target: Any) -> Any:
    """Return the target's changed fields, with null for each removed one."""
    if isinstance(before, dict) and isinstance(target, dict):
        changed = (key for key in before | target if before.get(key) != target.get(key) or key in ITEM_KEYS)
        return {key: _as_merge_patch(before.get(key), target.get(key)) for key in changed}
    if isinstance(before, list) and isinstance(target, list) and len(before) == len(target):
        return [new if new in before else _as_merge_patch(old, new) for old, new in zip(before, target, strict=True)]
    return target


@dataclass(frozen=True)
class _Comparison:
    """Compares a request with an object. None stands for a missing field."""

    verb: Verb

    def dropped(self, sent: Any, before: Any, after: Any, path: str) -> Iterator[str]:
        """Yield the fields that keep their earlier value. One that gets a third value is shown in the diff."""
        if isinstance(sent, dict) and sent.get("$patch") == "delete":
            if after:
                yield path
        elif isinstance(sent, dict):
            for key in (key for key in sent if not (key.startswith("$") and self.verb is Verb.STRATEGIC)):
                yield from self.dropped(sent[key], dig(before, key), dig(after, key), child_path(path, key))
        elif isinstance(sent, list) and sent:
            yield from self._dropped_items(sent, before or [], after or [], path)
        elif before == after and not self._is_stored(sent, after):
            yield path

    def _dropped_items(self, sent: list[Any], before: Any, after: Any, path: str) -> Iterator[str]:
        if not (isinstance(before, list) and isinstance(after, list)):
            return
        for item in sent:
            key = next((key for key in ITEM_KEYS if dig(item, key) is not None), None)
            candidates = _with_key(after, key, item) if key else after
            if any(self._contains(each, item) for each in candidates):
                continue
            if key:
                old = next(iter(_with_key(before, key, item)), None)
                yield from self.dropped(item, old, next(iter(candidates), None), f"{path}[{key}={item[key]}]")
            elif before == after and not dig(item, "$patch"):
                yield path
        is_plain = not (isinstance(sent[0], dict) or path.endswith("finalizers"))
        is_replacement = self.verb in (Verb.MERGE, Verb.JSON) or (self.verb is Verb.STRATEGIC and is_plain)
        if is_replacement and before == after and len(sent) < len(after):
            yield path

    def _contains(self, stored: Any, sent: Any) -> bool:
        return not any(True for _ in self.dropped(sent, stored, stored, ""))

    def _is_stored(self, sent: Any, stored: Any) -> bool:
        """The server omits empty values and rewrites quantities. In a manifest, an empty value asks for the default."""
        if not sent and not stored:
            return True
        if self.verb is Verb.APPLY and sent in (None, "", []):
            return True
        return bool(sent == stored) or (quantity(sent) is not None and quantity(sent) == quantity(stored))


def _with_key(items: list[Any], key: str, item: Object) -> list[Any]:
    return [each for each in items if dig(each, key) == item[key]]


def quantity(value: Any) -> Decimal | None:
    found = _QUANTITY.fullmatch(str(value))
    return Decimal(found[1]) * _FACTORS[found[2] or ""] if found else None
