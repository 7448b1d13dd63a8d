"""Compares an object with the copies that its write saved for an undo. It makes one GET and no dry run."""

from collections.abc import Sequence
from dataclasses import replace

from adapters.kubernetes.drafting.drafts import KubeCall, identity
from adapters.kubernetes.objects.content import LAST_APPLIED, visible
from adapters.kubernetes.objects.fields import Object, changed_paths, dig
from adapters.kubernetes.write.operations import original_address
from adapters.kubernetes.write.undo import edits_since_creation
from remit import Rejected, WrittenValue


async def written_values(call: KubeCall) -> list[WrittenValue]:
    """Return what has become of the object, or of each field that the write changed."""
    assert call.original is not None
    saved = call.original.saved
    if "after" not in saved:
        raise Rejected(message="The object was too large to keep a copy of.")
    address = await original_address(call)
    live = await call.client.read(address.path)
    whole = WrittenValue(object=address.path, state="same", label=str(address))

    is_gone = live is None or dig(live, "metadata", "deletionTimestamp")
    if saved["after"] is None:
        return [whole if is_gone else replace(whole, state="earlier")]
    if live is None or is_gone:
        return [replace(whole, state="earlier" if saved["before"] is None else "gone")]
    if identity(live) != call.original.result.data["identity"]:
        return [replace(whole, state="gone")]
    if address.kind.is_secret:  # the copies lack its values
        is_same = live["metadata"]["resourceVersion"] == call.original.result.version
        return [whole if is_same else replace(whole, state="changed")]
    if saved["before"] is None:
        edited = edits_since_creation(call, address, live)
        return [whole, *(replace(whole, fields=(path,), state="changed", label=path) for path in edited)]
    return _compare_fields(whole, saved["before"], saved["after"], visible(address.kind, live))


def _compare_fields(whole: WrittenValue, before: Object, after: Object, now: Object) -> list[WrittenValue]:
    unlike_after = changed_paths(after, now)
    unlike_before = changed_paths(before, now)
    values = []
    for path in changed_paths(before, after):
        value = replace(whole, fields=(path,), label=path)
        if LAST_APPLIED in path:  # any apply rewrites that record
            value = replace(value, state="ignored")
        elif _overlaps(path, unlike_after):
            value = replace(value, state="changed" if _overlaps(path, unlike_before) else "earlier")
        values.append(value)
    return values


def _overlaps(path: str, others: Sequence[str]) -> bool:
    return any(path == other or _is_inside(path, other) or _is_inside(other, path) for other in others)


def _is_inside(path: str, parent: str) -> bool:
    return path.startswith((f"{parent}.", f"{parent}["))
