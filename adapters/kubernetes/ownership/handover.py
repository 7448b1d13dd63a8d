"""Decides who owns the fields that a write sets, so that other tools can set them again without force.

The API server gives each changed field to whoever wrote it. A handover gives it back to its former owner. A field
without one is left free, because any owner would make a later apply by another tool fail.
"""

from collections import Counter
from dataclasses import dataclass
from typing import Final

from adapters.kubernetes.connection.requests import Verb
from adapters.kubernetes.drafting.deployers import is_remit, manifest_owner
from adapters.kubernetes.drafting.drafts import RESTORED_BY, Draft
from adapters.kubernetes.objects.fields import MISSING, Object, dig
from adapters.kubernetes.objects.managed_fields import (
    APPLY,
    UPDATE,
    Owner,
    Path,
    entries_of,
    owned_paths,
    value_at,
    with_paths,
)

UNUSED_FIELD: Final[Path] = ("f:metadata", "f:selfLink")
"""Nothing sets this field. An entry that must stay owns it, because the server drops an entry without fields."""
_TYPE: Final = "f:type"
"""The field that says which of its neighbors may be set, as in a strategy or a Service."""


@dataclass(frozen=True)
class Handover:
    """Passes on what the field manager `manager` gains by an `operation`.

    Attributes:
        claims: Entries of managedFields. Each gets those of its fields that the write has set.
    """

    manager: str
    operation: str
    claims: list[Object]

    def entries_for(self, stored: Object) -> list[Object]:
        """Return the managedFields that the object should have, given those that the write has left."""
        entries = {Owner.of(entry): entry for entry in entries_of(stored)}
        owned = owned_paths(entries.values())
        writers = [each for each in owned if (each.manager, each.operation) == (self.manager, self.operation)]
        taken = {path for writer in writers for path in owned.pop(writer)} - {UNUSED_FIELD}
        claimed = owned_paths(self.claims)
        for claim in self.claims if taken else ():
            owner = Owner.of(claim)
            entries.setdefault(owner, claim)
            # A field may have another name in another API version, so such a claim cannot be compared.
            is_comparable = claim["apiVersion"] == stored["apiVersion"]
            gained = claimed[owner] & taken if is_comparable else claimed[owner]
            owned[owner] = owned.get(owner, set()) | gained
        # The name of an undo's manager records the former UID. And without any entry, the server would give every
        # field to a made-up owner at the next apply.
        if writers and (self.manager.startswith(RESTORED_BY) or not any(owned.values())):
            owned[writers[0]] = {UNUSED_FIELD}
        return [with_paths(entries[owner], paths) for owner, paths in owned.items() if paths]

    def paths_in(self, stored: Object) -> set[Path]:
        """Return the fields that the writer holds."""
        owned = owned_paths(entries_of(stored))
        return {path for owner in owned if owner[:2] == (self.manager, self.operation) for path in owned[owner]}

    def is_complete(self, stored: Object) -> bool:
        return owned_paths(self.entries_for(stored)) == owned_paths(entries_of(stored))


def handover_of(draft: Draft) -> Handover | None:
    """Return the handover that must follow the draft's write, or None if the write leaves ownership right."""
    manager = draft.request.manager
    if draft.after is None or (draft.before is None and not manager.startswith(RESTORED_BY)):
        return None
    operation = APPLY if draft.request.verb is Verb.APPLY else UPDATE
    if draft.before is None:
        return Handover(manager, operation, [each for each in draft.former_owners if _is_lasting(Owner.of(each))])
    handover = Handover(manager, operation, _claims(draft, (manager, operation)))
    return None if handover.is_complete(draft.after) else handover


def settled(draft: Draft) -> Object | None:
    """Return the object as the write and its handover will leave it."""
    handover = handover_of(draft)
    if draft.after is None or handover is None or not entries_of(draft.after):
        return draft.after
    return draft.after | {"metadata": draft.after["metadata"] | {"managedFields": handover.entries_for(draft.after)}}


def saved_handover(saved: Object | None) -> Handover | None:
    """Return the handover that was saved before the write."""
    fields = dig(saved, "handover")
    return Handover(**fields) if fields else None


def _claims(draft: Draft, writer: tuple[str, str]) -> list[Object]:
    """Return, for each owner, the fields that it gets after a change."""
    assert draft.before is not None and draft.after is not None
    before = owned_paths(each for each in entries_of(draft.before) if _is_lasting(Owner.of(each)))
    after = owned_paths(entries_of(draft.after))
    taken = {path for owner, paths in after.items() if owner[:2] == writer for path in paths}
    owner_counts = Counter(path for paths in before.values() for path in paths)
    free = taken - owner_counts.keys()
    claims = {owner: paths - after.get(owner, set()) for owner, paths in before.items()}
    for owner, lost in claims.items():
        if owner[:2] == writer:
            claims[owner] = before[owner] & taken
            continue
        # Owners of one field must agree on its value. Each would conflict with the others when it sets it back.
        claims[owner] = {path for path in lost if owner_counts[path] == 1}
        if owner.operation == APPLY and not draft.former_owners:
            claims[owner] |= _replacements(draft, lost, free)
    for owner, paths in owned_paths(draft.former_owners).items():
        if _is_lasting(owner):
            claims[owner] = claims.get(owner, set()) | (paths & free)
    if draft.manifest is not None and (heir := manifest_owner(draft.before)):
        claims[heir] = claims.get(heir, set()) | free
    known = {Owner.of(each): each for each in (*draft.former_owners, *entries_of(draft.before))}
    return [
        with_paths(known.get(owner) or _new_entry(owner, draft.after), paths)
        for owner, paths in claims.items()
        if paths
    ]


def _replacements(draft: Draft, lost: set[Path], free: set[Path]) -> set[Path]:
    """Return the new fields that take the place of an owner's, as `valueFrom` takes that of `value`.

    They go to that owner. Its next apply would otherwise leave both, which the server refuses.
    """
    places = {_new_or_removed_part(draft.after, path)[:-1] for path in lost}
    places |= {path[:-1] for path in lost if path[-1] == _TYPE}
    places.discard(())
    retyped = {path for path in free if path[-1] == _TYPE and path[:-1] in places}
    return retyped | {path for path in free if _new_or_removed_part(draft.before, path)[:-1] in places}


def _new_or_removed_part(other: Object | None, path: Path) -> Path:
    """Return the outermost part of the path that the other version of the object lacks. It may be empty."""
    parts = (path[: depth + 1] for depth in range(len(path)))
    return next((part for part in parts if value_at(other, part) is MISSING), ())


def _is_lasting(owner: Owner) -> bool:
    """Remit keeps only the fields of its own manifests."""
    return owner.operation == APPLY or not is_remit(owner.manager)


def _new_entry(owner: Owner, stored: Object) -> Object:
    return {"manager": owner.manager, "operation": owner.operation, "apiVersion": stored["apiVersion"]}
