"""Decides whether Remit's own commands are what has outdated a preview, and whether a rule may approve the new one.

Suppose a preview showed a credit of 10, and the row now has 25. If the two latest writes of that field went from 10 to
15 and from 15 to 25, they account for the difference. If a step is missing, someone else has edited the field.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from execution.core.calls.footprint import FieldUse, Footprint


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherWrite:
    """A command that has sent a write to an object. Unless `has_landed`, its outcome is not known yet."""

    command_id: str
    fields: Mapping[str, FieldUse]
    has_landed: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnChange:
    """The difference between two previews, which other commands have made.

    command_id: the latest of those commands for one of the fields.
    is_recomputed: the new preview keeps what they wrote, and differs from the old one in nothing else.
    """

    command_id: str
    is_recomputed: bool


def changed_objects(shown: Footprint, found: Footprint) -> list[str]:
    """Return the objects in which a field no longer has the value that was shown."""
    changed = (name for name, _, old, new in _common_fields(shown, found) if old.before != new.before)
    return list(dict.fromkeys(changed))


def own_change(shown: Footprint, found: Footprint, writes: Mapping[str, Sequence[OtherWrite]]) -> OwnChange | None:
    """Return None if no field has changed, or if these writes do not account for each one that has.

    writes: by object, those since the first preview, newest first.
    """
    latest_id: str | None = None
    is_recomputed = keeps_other_changes(shown, found)
    for name, field, old, new in _common_fields(shown, found):
        if old.before == new.before:
            continue
        steps = _steps_between(old.before, new.before, field, writes.get(name, ()))
        if steps is None:
            return None
        latest_id = latest_id or steps[0].command_id
        # A write whose value no preview knew could hide someone else's edit after it.
        is_recomputed = is_recomputed and all(step.fields[field].after is not None for step in steps)
    if latest_id is None:
        return None
    return OwnChange(command_id=latest_id, is_recomputed=is_recomputed)


def keeps_other_changes(shown: Footprint, found: Footprint) -> bool:
    """Whether the new preview builds on the values that have changed, and differs from the old one in nothing else."""
    if shown.rest != found.rest or _field_names(shown) != _field_names(found):
        return False
    return all(_builds_on_present_value(old, new) for _, _, old, new in _common_fields(shown, found))


def _common_fields(shown: Footprint, found: Footprint) -> Iterator[tuple[str, str, FieldUse, FieldUse]]:
    for name, fields in shown.objects.items():
        present = found.objects.get(name, {})
        for field, old in fields.items():
            if field in present:
                yield name, field, old, present[field]


def _field_names(footprint: Footprint) -> dict[str, set[str]]:
    return {name: set(fields) for name, fields in footprint.objects.items()}


def _steps_between(shown: str, present: str, field: str, writes: Sequence[OtherWrite]) -> list[OtherWrite] | None:
    """Follow a field back from its present value to the shown one. Return the writes on the way, or None at a gap."""
    steps = []
    value = present
    for write in writes:
        use = write.fields.get(field)
        if use is None or use.source == "unchanged":
            continue
        is_step = use.after == value or (use.after is None and write.has_landed)
        if not is_step:
            if write.has_landed:
                return None
            continue
        steps.append(write)
        value = use.before
        if value == shown:
            return steps
    return None


def _builds_on_present_value(old: FieldUse, new: FieldUse) -> bool:
    """Whether this use of a field loses nothing that another command has written."""
    if new.source == "unchanged":
        return True
    if old.before == new.before:
        return old.after == new.after or new.source in ("itself", "object")
    # An expression can name its field and still ignore it, as `greatest(credit, 100)` does below 100.
    return new.source == "itself" and new.after is not None and new.after != old.after
