"""The sentences on the page of a paired write that say what Remit has not seen or cannot promise."""

import json
import re
from collections.abc import Collection, Iterator
from typing import Final

from execution.intents.redaction import mask_secrets
from execution.text.diffs.lost_text import describe_loss
from execution.text.titles import shorten_title
from server.intents.declared.fields.labels import listed
from server.intents.declared.fields.members import omissions
from server.intents.declared.fields.merges import may_remove
from server.intents.declared.fields.values import WrittenField
from server.intents.pairs.call import PairedCall
from server.intents.pairs.guard import WHOLE, in_compared_order
from server.intents.pairs.planned import EarlierCalls
from server.intents.pairs.state import IDS_LABEL, LOCATION_LABEL, NAME_LABEL, ObjectState
from server.intents.pairs.terms import UNGUARDED_MAX
from server.intents.pairs.tokens import tokens_in
from server.intents.pairs.unguarded import unguarded_notes
from server.intents.pairs.unsent import only_named

_VALUE_CHARS_MAX: Final = 100
_ESCAPE: Final = re.compile(r"&#?\w{2,8};")
"""A sanitizer leaves HTML's escapes in a text that has no tags."""
_WHOLE_TEXT: Final = (
    "Remit takes the read's whole response for the stored text. If the server adds lines of its own, such as a "
    "heading, the diff shows them as removed, and there will be no undo."
)
_SERVERS_VERSION: Final = (
    "The diff is against the server's version of the text. Anything that its read leaves out is replaced unseen."
)


def warnings(state: ObjectState) -> Iterator[str]:
    """Yield what the call may destroy unseen. No rule approves such a call."""
    call = state.call
    noun = call.pair.noun
    if state.item is None:
        return
    if state.is_deletion and (options := call.unexplained_options(state.item)):
        yield f"Remit does not know what {listed(options)} does. The call may delete something other than this {noun}."
    for name, lost in call.losses.items():
        yield f"Replacing {listed([name])} loses what the server's read does not show: {lost.rstrip('.')}."
    if call.terms.is_waived:
        # Agents get the warnings, but not the notes.
        unguarded = "some fields" if call.is_read_private else listed(call.terms.unguarded, UNGUARDED_MAX)
        yield f"As an approver asked, Remit does not guard {unguarded}. An edit there may be lost."
    if state.is_part and call.pair.confirmed and not call.terms.has_declared_undo:
        # whoever signed a rule for this pair has counted on its undo
        yield "Remit cannot show or put back what this call replaces."


def shifted_positions(state: ObjectState, earlier: EarlierCalls) -> str:
    """Return the warning for a call in a plan whose object is shown as it is before the earlier calls, if any."""
    has_arguments = state.is_deletion or bool(state.unread)
    if not (earlier.loose and state.may_select_part and has_arguments):
        return ""
    return (
        f"Earlier calls of the plan may change this {state.call.pair.noun}. Positions count from their result, "
        "and not from what is shown here."
    )


def renumbering(state: ObjectState) -> str:
    """Return the warning for an update whose object Remit could not tell from one that takes its number, if any."""
    pair = state.call.pair
    if pair.action != "update" or pair.raw or not state.may_be_renumbered:
        return ""
    return (
        f"The read shows neither a lasting ID nor a name for this {pair.noun}. If the server renumbers its objects "
        f"before the call runs, the call may change another {pair.noun}."
    )


def unsteady_read_advice(call: PairedCall) -> str:
    """Return how to go on if a read differs from itself in a way that Remit cannot leave out."""
    command = f"remit wrap {call.tool.declaration.name} --pair"
    return (
        f"If nobody has edited the {call.pair.noun}, `{call.pair.read}` changes by itself, and a new preview will not "
        f"help. An operator can choose another read with `{command} '{call.tool.name}=READ'`, or give up the preview "
        f"and the guard with `{command} '{call.tool.name}='`."
    )


def _unknown_effect(call: PairedCall) -> str:
    noun = call.pair.noun
    if call.pair.raw:
        beyond = f"whether it changes more than `{call.pair.read}` shows"
        return f"Remit cannot show which part of the {noun} this changes, or {beyond}"
    if call.pair.part or call.terms.is_part:
        return f"Remit cannot show which part of the {noun} this changes"
    if call.method == "PUT":
        return "Remit cannot show what this replaces or deletes, and a PUT may remove all that it does not send"
    # Nothing says that the call stays within its object. A move also replaces what is at its destination.
    return f"Remit cannot show what this replaces or deletes, in the {noun} or anywhere else that its arguments name"


def cautions(state: ObjectState, earlier: EarlierCalls) -> Iterator[str]:
    """Yield phrases about what is unusual in the diff."""
    if state.is_part:
        yield _unknown_effect(state.call)
    elif state.unread and state.item is not None:
        names = listed(path[-1] for path in state.unread)
        yield f"the server's read does not show {names}, so the call may do more or other things than this diff shows"
    for each in state.compared:
        before = earlier.before.get(each.label)
        after = each.after
        if isinstance(before, str) and isinstance(after, str) and not each.label.endswith("base64"):
            if loss := describe_loss(before, after):
                yield f"in {listed([each.label])}, it {loss}"
        elif state.call.may_merge and not each.is_reference and (caution := may_remove(each.label, before, after)):
            yield caution
        elif isinstance(before, list) and isinstance(after, list):
            kept = set(map(str, after))
            if lost := sum(str(member) not in kept for member in before if not isinstance(member, dict)):
                verb = "may remove" if state.call.may_merge else "removes"
                yield f"it {verb} {lost:,} of {len(before):,} from {listed([each.label])}"
    if omitted := only_named(state):
        yield f"it may reset the fields that it does not send: {listed(omitted, UNGUARDED_MAX)}"


def notes(state: ObjectState, earlier: EarlierCalls) -> Iterator[str]:
    """Yield sentences about what is shown and guarded."""
    yield from _notes_on_diff(state, earlier)
    terms = state.call.terms
    if terms.unguarded and not terms.is_waived:
        yield f"Remit does not guard {listed(terms.unguarded, UNGUARDED_MAX)}, which changed between two of its reads."
    elif terms.is_waived and state.call.is_read_private:
        yield f"Remit does not guard {listed(terms.unguarded, UNGUARDED_MAX)}."
    yield from unguarded_notes(state)
    if terms.sorts_keys:
        yield "Remit compares the dictionaries in this text by their values, and does not guard the order of keys."
    if terms.added_to:
        yield f"Remit assumes that this only adds to {listed(terms.added_to)}. Other additions there do not stop it."
    if terms.is_unsteady:
        yield f"Two reads in a row differed, so the call will probably stop. {unsteady_read_advice(state.call)}"
    yield from declared_values(state)
    if earlier.loose:
        names = _changed_by_earlier_calls(state, earlier)
        yield f"Earlier calls of the plan may change {names}. Remit looks for others' edits there when the plan starts."


def token_notes(state: ObjectState, secrets: Collection[str]) -> Iterator[str]:
    """Say where the unguarded tokens are. They are not quoted, because a later preview must say the same."""
    addresses = state.call.terms.unguarded_words
    if not addresses:
        return
    places = []
    for token in tokens_in(in_compared_order(state.item, state.call.terms)):
        if token.address in addresses:
            # A part of a secret would not be recognized once it is quoted alone.
            can_quote = token.lead and token.lead in mask_secrets(token.word.string, secrets)
            places.append(f"the value after {listed([token.lead])}" if can_quote else "a number or ID in the text")
    yield f"Remit does not guard {' or '.join(places)}, which changed between two of its reads."


def _changed_by_earlier_calls(state: ObjectState, earlier: EarlierCalls) -> str:
    """Name the server's fields, and put Remit's own labels into words."""
    whole = f"this {state.call.pair.noun}"
    has_no_fields = WHOLE in earlier.loose and not (isinstance(state.item, dict) and WHOLE in state.item)
    fields = sorted(earlier.loose - {IDS_LABEL, LOCATION_LABEL, NAME_LABEL})
    if has_no_fields or not fields or IDS_LABEL in earlier.loose:
        return whole
    if NAME_LABEL in earlier.loose:
        return f"the name of {whole} and {listed(fields)}"
    return listed(fields)


def _notes_on_diff(state: ObjectState, earlier: EarlierCalls) -> Iterator[str]:
    noun = state.call.pair.noun
    if state.call.pair.raw:
        yield _about_response(state, earlier)
    elif state.item is None and not earlier.before:
        yield f"The server shows no such {noun} now."
    elif state.is_deletion or state.is_part:
        yield (
            f"This is the {noun} as the server shows it. Any other content was not read: it is not shown or saved, "
            "and an edit of it does not stop the call."
        )
    elif _guesses_whole_text(state):
        yield _WHOLE_TEXT
    elif _replaces_unconfirmed_text(state):
        yield _SERVERS_VERSION
    if may_merge := [each.label for each in state.compared if _shows_guessed_removal(state.call, each)]:
        yield f"The diff removes the members of {listed(may_merge)} that the call omits. Some servers keep them."


def _about_response(state: ObjectState, earlier: EarlierCalls) -> str:
    read = f"`{state.call.pair.read}`"
    unread = "Any other content was not read: it is not shown or saved, and an edit of it does not stop the call."
    if state.item is None:
        guard = "" if earlier.loose else " If it finds something before the call runs, the call stops."
        return f"{read} finds nothing now.{guard} {unread}"
    empty = ", which is empty" if state.item == "" else ""
    return f"This is the response of {read}{empty}. {unread}"


def _shows_guessed_removal(call: PairedCall, written: WrittenField) -> bool:
    omitted = list(omissions(written.before, written.after))
    if not call.may_merge:
        return any(not each.is_in_list for each in omitted)
    return any(written.is_reference or not each.looks_like_patch for each in omitted)


def declared_values(state: ObjectState) -> Iterator[str]:
    """Yield a sentence for each value of the pair's `guard` and `condition`, and of the object's location."""
    for label, value in (state.location | state.declared_values).items():
        shown = shorten_title(json.dumps(value, ensure_ascii=False), _VALUE_CHARS_MAX)
        if label in state.call.terms.conditions:
            yield f"Remit sends {listed([label])} = {shown}, so that the server refuses the call if that has changed."
        else:
            yield f"The call runs only while {listed([label])} is {shown}."


def _guesses_whole_text(state: ObjectState) -> bool:
    """Only the read after the write can show whether a text is stored as it is read."""
    pair = state.call.pair
    if pair.confirmed or pair.item or not isinstance(state.item, str):
        return False
    return any(each.stored == state.item for each in state.match.fields)


def _replaces_unconfirmed_text(state: ObjectState) -> bool:
    """An MCP server often cleans up or converts a text for its model. For an API, that needs a sign."""
    if state.call.pair.confirmed:
        return False
    texts = [each.stored for each in state.match.fields if isinstance(each.stored, str)]
    if state.call.method:
        return any(_ESCAPE.search(text) and "<" not in text for text in texts)
    return any(len(text.split()) > 1 for text in texts)
