"""Says what the readings before and after a paired write show. "Verified" needs the whole page, and no other loss."""

from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from execution.core.calls.read_back import (
    ALSO_LOST,
    DIFFERS,
    LOST_VALUES,
    NOT_PREDICTED,
    NOTICE,
    READ_BACK,
    REMARK,
    SHOWN_OTHERWISE,
    STORED,
)
from execution.core.calls.readings import CURRENT, Readings, is_same_state
from execution.intents.previews.deleted_copy import deleted_copy
from execution.intents.redaction import mask_secrets, secrets_of
from server.intents.declared.fields.labels import listed
from server.intents.declared.fields.members import has_kept_members, has_sent_members, is_explained_by_merge, omissions
from server.intents.declared.fields.merges import merge_result
from server.intents.declared.fields.references import is_empty
from server.intents.declared.objects.renames import RENAMED
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.responses.stored_values import is_withheld, stored_text
from server.intents.pairs.call import PairedCall
from server.intents.pairs.guard import WHOLE
from server.intents.pairs.side_effects import SideEffects, side_effects
from server.intents.pairs.state import OBJECT, ObjectState
from server.intents.pairs.terms import UNGUARDED_MAX


@dataclass(frozen=True)
class ReadBack:
    """The readings around one write. `is_exact` means that the read is known to show what is stored."""

    call: PairedCall
    before: Readings
    after: Readings
    is_exact: bool = False

    @cached_property
    def earlier(self) -> ObjectState | None:
        return _whole_state(self.call, self.before)

    @cached_property
    def now(self) -> ObjectState | None:
        return _whole_state(self.call, self.after)

    @property
    def shows_write(self) -> bool:
        now = self.now
        if now is None or self._vanished():
            return False
        return now.shows_write or self._has_deleted_all or self._shows_merged_write(now)

    @property
    def _has_deleted_all(self) -> bool:
        """Whether the whole object is gone after a call that its pair takes for the deletion of a part."""
        is_gone = self.after[CURRENT].is_absent and not self.before[CURRENT].is_absent
        return is_gone and self.call.deletes_something

    def differences(self, ctx: DeclaredContext) -> dict[str, str]:
        """Return the fields of the step's result. With READ_BACK or NOTICE, the write is not verified."""
        now = self.now
        if now is None:
            return {}
        noun = self.call.pair.noun
        if now.is_other_object:
            return {NOTICE: f"The server now shows another {noun} at this address, so Remit could not read it back."}
        if now.is_deletion:
            return self._about_deletion(now)
        if now.item is None and self.call.pair.raw:
            return {NOTICE: f"After the call, `{self.call.pair.read}` found nothing."}
        if self._has_deleted_all:
            return {NOTICE: f"The server no longer shows the {noun}."}
        if now.item is None:
            return {} if self.before[CURRENT].is_absent else {NOTICE: f"{RENAMED} Remit cannot undo this."}
        found = self._about_written_fields(now, ctx)
        if merged := self._merged(now):
            other_notice = found.get(NOTICE, "")
            found |= merge_result(merged, secrets_of(ctx.settings))
            found[NOTICE] = f"{found[NOTICE]} {other_notice}".rstrip()
        self._add_side_effects(found, ctx)
        secrets = secrets_of(ctx.settings)
        for sentence in found.keys() & {NOTICE, REMARK}:
            found[sentence] = mask_secrets(found[sentence], secrets)
        return found

    def _about_deletion(self, now: ObjectState) -> dict[str, str]:
        noun = self.call.pair.noun
        if not (now.shows_write or now.lasting_ids or is_same_state(self.before, self.after)):
            cause = f"The call may have emptied or reset the {noun}, or another may have moved there."
            return {NOTICE: f"The server now shows other content at this address. {cause}"}
        if not now.shows_write:
            return {NOTICE: f"The server still showed the {noun} afterwards."}
        is_explained = self.earlier is None or not self.call.unexplained_options(self.earlier.item)
        if is_explained or self.call.terms.is_former:
            return {}
        return {NOTICE: f"Remit cannot tell what the call's options have deleted besides, or instead of, the {noun}."}

    def _about_written_fields(self, now: ObjectState, ctx: DeclaredContext) -> dict[str, str]:
        if self.call.pair.raw:
            return {NOTICE: NOT_PREDICTED}
        merged = self._merged(now)
        differing = [each for each in now.compared if not (each.shows_sent or each.label in merged)]
        stored = {each.label: each.before for each in differing if not is_withheld(each.label, each.sent, each.stored)}
        stored |= dict.fromkeys(self._vanished())
        stored |= {label: value for label, value in self._kept_by_merge(now).items() if label not in merged}
        if stored:
            finding = DIFFERS if self.is_exact else SHOWN_OTHERWISE
            return {READ_BACK: finding, STORED: stored_text(stored, secrets_of(ctx.settings))}
        if now.unchecked and not (now.unread or differing):
            return {NOTICE: _about_converted(now)}
        if unchecked := [*now.unchecked, *(each.label for each in differing)]:
            return {NOTICE: f"Remit could not compare {listed(unchecked)} with what the read returned."}
        if now.is_part:
            return {NOTICE: NOT_PREDICTED}
        return {}

    def _vanished(self) -> list[str]:
        """Return the fields that the read had, and lacks although they were given a value."""
        if self.earlier is None or self.now is None:
            return []
        unread = self.now.match.unread
        return [each.label for each in self.earlier.compared if not is_empty(unread.get(each.path))]

    def _kept_by_merge(self, now: ObjectState) -> dict[str, Any]:
        """Return the fields that still have members which the call omitted."""
        if self.earlier is None:
            return {}
        earlier = {each.label: each for each in self.earlier.compared}
        kept = {}
        for each in now.compared:
            old = earlier.get(each.label)
            if old and has_kept_members(omissions(old.before, old.after), omissions(each.before, each.after)):
                # A list that equals the sent one has kept nothing, however the server spells its members.
                is_replaced = each.shows_sent and all(one.is_in_list for one in omissions(each.before, each.after))
                if not is_replaced:
                    kept[each.label] = each.before
        return kept

    def _merged(self, now: ObjectState) -> list[str]:
        """Return those of these fields that are no sign of a failure."""
        if self.earlier is None or not self.call.may_merge:
            return []
        earlier = self.earlier.before
        kept = self._kept_by_merge(now)
        fields = (each for each in now.compared if each.label in kept)
        return [each.label for each in fields if is_explained_by_merge(earlier[each.label], each.after, each.before)]

    def _shows_merged_write(self, now: ObjectState) -> bool:
        """Whether the object has gained the sent members, next to others."""
        if self.earlier is None or now.is_other_object or not self._merged(now):
            return False
        return _has_sent_values(now) and not _has_sent_values(self.earlier)

    def side_effects(self) -> SideEffects | None:
        """Return None if the whole object was not saved, for example because it is too large."""
        earlier = self.earlier
        now = self.now
        if earlier is None or now is None or OBJECT not in self.before or self.before[OBJECT].missing:
            return None
        if earlier.item is None or now.item is None:
            return SideEffects()
        return side_effects(earlier, now)

    def left_by_undo(self) -> list[str]:
        """Return the other fields that an undo has not restored. `after` must be the reading after that undo."""
        effects = self.side_effects()
        if effects is None or self.earlier is None:
            return []
        # A value without a field may have been stored in any of them. Otherwise a new value is someone's later edit.
        return effects.changed if self.earlier.unread else list(effects.lost)

    def _add_side_effects(self, found: dict[str, str], ctx: DeclaredContext) -> None:
        effects = self.side_effects()
        if effects is None:
            if OBJECT in self.before:  # release 0.8.0 did not save the whole object
                found.setdefault(NOTICE, f"Remit could not compare the rest of the {self.call.pair.noun}.")
            return
        assert self.earlier is not None
        if self.earlier.is_part:  # its page showed no result, so a removal may be what was asked for
            if effects.lost:
                found.setdefault(NOTICE, NOT_PREDICTED)
            if effects.changed == [WHOLE] or (effects.changed and self.call.is_read_private):
                found[REMARK] = f"After the call, the {self.call.pair.noun} had changed."
            elif effects.changed:
                found[REMARK] = f"After the call, {listed(effects.changed)} had changed."
            return
        if others := [label for label in effects.changed if label not in effects.lost]:
            found[REMARK] = f"Besides what was approved, {listed(others)} changed."
        if effects.cleared:
            found[REMARK] += f" The server cleared {listed(effects.cleared)}, which may follow from the change."
        if effects.unsent:
            replaced = (
                f"The server replaced or reset {listed(effects.unsent, UNGUARDED_MAX)}, which the call did not send."
            )
            found[REMARK] = f"{replaced} {found.get(REMARK, '')}".rstrip()
        self.add_losses(found, effects.lost, ctx)

    def add_losses(self, found: dict[str, str], lost: dict[str, Any], ctx: DeclaredContext) -> None:
        """Add the earlier values of the fields that lost data, and a copy of the earlier object, to a result."""
        if not lost or self.earlier is None:
            return
        loss = f"The server emptied {listed(lost)}, or dropped members there. No undo puts that back."
        found[NOTICE] = f"{loss} {found.get(NOTICE, '')}".rstrip()
        found[LOST_VALUES] = stored_text(lost, secrets_of(ctx.settings))
        found.setdefault(READ_BACK, ALSO_LOST)
        found.update(deleted_copy(ctx, self.earlier.item))


def _about_converted(now: ObjectState) -> str:
    """Say how the read shows the values that it may have formatted."""
    converted = [each for each in now.match.fields if each.is_converted]
    sentences = []
    if same := [each.path[-1] for each in converted if each.shows_sent]:
        sentences.append(f"The server shows {listed(same)} as sent, but its read may not return exact values.")
    if others := [each.path[-1] for each in converted if not each.shows_sent]:
        sentences.append(f"The server shows {listed(others)} in another form, so Remit could not compare it.")
    return " ".join(sentences)


def _has_sent_values(state: ObjectState) -> bool:
    return all(each.shows_sent or has_sent_members(each.before, each.after) for each in state.compared)


def _whole_state(call: PairedCall, readings: Readings) -> ObjectState | None:
    state = ObjectState.of(call, readings[CURRENT])
    whole = readings[OBJECT].value if OBJECT in readings else None
    if state is None or whole is None:
        return state
    return replace(state, item=whole)
