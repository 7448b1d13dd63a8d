"""Works out the arguments with which an update's own tool puts the earlier values back.

They repeat the options that the read lacks, but not an optional flag that was turned on. A field is cleared with a null
if the tool takes one, and otherwise with "", [] or the ID 0.
"""

import json
import re
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Any, Final

from execution.core.calls.readings import REPLACEMENT_CHARACTER
from server.intents.declared.expressions import nested_strings
from server.intents.declared.fields.labels import listed
from server.intents.declared.fields.references import as_list, is_empty, plain_name, snake_case, value_shaped_like
from server.intents.declared.fields.times import DATE
from server.intents.declared.fields.values import WrittenField
from server.intents.declared.long_numbers import (
    has_rounded_number,
)
from server.intents.declared.objects.renames import MAY_RENAME
from server.intents.declared.schemas.fields import FieldPath
from server.intents.pairs.call import LEFT_OUT, PairedCall, with_value
from server.intents.pairs.omitted_references import is_omitted_reference, omitted_argument
from server.intents.pairs.request_forms import (
    UnknownForm,
    in_request_form,
    is_described,
    takes_only_ids,
    with_listed_types,
)
from server.intents.pairs.state import ObjectState
from server.intents.pairs.unsent import instructions

_CUT_CHARS_MIN: Final = 80
"""A shorter text that ends with an ellipsis was probably written that way."""
_MASK: Final = re.compile(
    r"(?i)^[\w-]{0,12}(\*{3,}|•{3,})[\w-]{0,8}$|[\[<(](redacted|masked|filtered)[\]>)]|^redacted$"
)
_CUT: Final = re.compile(r"(?i)[\[<(][^\n\[<(]{0,40}(truncated|more (characters|chars|lines))|(\.\.\.|…) ?truncated")
_NUMBERED_REFERENCE: Final = re.compile(r".+_id|milestone|parent|assignee|project|category|sprint")


@dataclass
class Restore:
    """`restored` has the labels of the fields that are put back. `limits` says what may stay as the write left it.

    substitutes: what is sent for the fields that had no value, such as `""` for a null, by their labels.
    unwritable: the labels of the references that the write omits, and that Remit could not send if it resets them.
    """

    arguments: dict[str, Any] = field(default_factory=dict)
    restored: list[str] = field(default_factory=list)
    substitutes: dict[str, Any] = field(default_factory=dict)
    limits: list[str] = field(default_factory=list)
    unwritable: list[str] = field(default_factory=list)
    refusal: str = ""


def inexact_reason(state: ObjectState) -> str:
    """Return why the values that were read must not be written back, or an empty string."""
    if state.is_partial:
        return "Remit has read only part of the list."
    if losses := state.call.losses:
        return f"The server's read does not show all of {listed(losses)}."
    if reported := [each.label for each in state.match.fields if each.is_from_report]:
        return f"The server's read is a text for people, so Remit cannot rely on it for the exact {listed(reported)}."
    if converted := [each.label for each in state.match.fields if each.is_converted]:
        return f"The server shows {listed(converted)} in another form than the write takes."
    if altered := altered_labels(state):
        return f"The server seems to mask or shorten {listed(altered[:1])}."
    if rounded := [each.label for each in state.match.fields if _would_be_rounded(state, each)]:
        return f"A number in {listed(rounded)} has more digits than Remit can send to this tool."
    return ""


def _would_be_rounded(state: ObjectState, written: WrittenField) -> bool:
    """Only the body of a request can carry all digits."""
    is_in_body = bool(state.call.method) and written.sent is written.given
    return not is_in_body and has_rounded_number(written.stored, state.digits, written.label)


def altered_labels(state: ObjectState) -> list[str]:
    """Return the labels of the replaced values that the read seems to mask or shorten."""
    values = {each.label: each.stored for each in state.match.fields if not each.is_reference}
    labels = []
    for label, value in (state.before if state.is_deletion or state.is_part else values).items():
        if any(_looks_altered(text) for _, text in nested_strings(value)):
            labels.append(label)
    return labels


def unknown_content(state: ObjectState) -> list[str]:
    """Return the arguments that may be stored, and whose earlier value the read does not show.

    Repeating the write without one of them could erase it. An empty one has left nothing to erase.
    """
    unread = state.unread.items()
    return [path[-1] for path, value in unread if not (is_empty(value) or state.call.is_option(path, value))]


def _looks_altered(text: str) -> bool:
    is_cut = _CUT.search(text) or (len(text) >= _CUT_CHARS_MIN and text.endswith(("...", "…")))
    return bool(is_cut or _MASK.search(text)) or REPLACEMENT_CHARACTER in text


def plan_restore(state: ObjectState, kept: Collection[str] = ()) -> Restore:
    """Return the call that reverses an update of an existing object, or why there is none.

    kept: the labels of the references that the write has omitted and left as they were. The undo omits them too.
    """
    call = state.call
    if refusal := _obstacle(state):
        return Restore(refusal=refusal)
    plan = Restore(arguments=dict(call.given))
    staying = [path[-1] for path in state.unread]
    for path, value in state.match.unread.items():
        if not _is_sent_again(call, path, value):
            plan.arguments = with_value(plan.arguments, path, LEFT_OUT)
    try:
        for each in state.match.fields:
            if is_omitted_reference(each):
                _restore_omitted_reference(plan, call, each, is_kept=each.label in kept)
            elif not _restore_field(plan, call, each):
                staying.append(each.label)
        call.tool.input_schema.validated(plan.arguments)
    except ValueError:
        return Restore(
            refusal="The tool does not accept the earlier values in the form in which the server shows them."
        )
    has_change = any(each.label in plan.restored and each.before != each.after for each in state.match.fields)
    if staying and not has_change:
        return Restore(refusal=f"Remit knows no way to put back {listed(staying)}.")
    if staying:
        plan.limits.append(f"It does not put back {listed(staying)}.")
    return plan


def _is_sent_again(call: PairedCall, path: FieldPath, value: Any) -> bool:
    """Omitting an option could reset it. But a flag that is turned on may do something each time that it is sent."""
    if call.is_required(path):
        return True
    if value is True or call.is_map_key(path) or call.is_condition(path, value):
        return False
    return call.is_option(path, value)


def _obstacle(state: ObjectState) -> str:
    call = state.call
    if any(call.is_required(path) and call.is_condition(path, value) for path, value in state.match.unread.items()):
        return "The tool needs the object's version, which the write changes."
    if names := instructions(state):
        return f"The call sends {listed(names)} with each member, and Remit does not know what an undo must send there."
    address = {plain_name(each) for each in call.identity.values() if isinstance(each, str)}
    for each in state.compared:
        is_name = plain_name(each.label).endswith(("name", "title", "slug", "key", "path"))
        if is_name and not each.shows_sent and plain_name(str(each.stored)) in address:
            return MAY_RENAME
    return ""


def _restore_omitted_reference(plan: Restore, call: PairedCall, written: WrittenField, *, is_kept: bool) -> None:
    plan.restored.append(written.label)
    if is_kept:
        return
    try:
        plan.arguments = with_value(plan.arguments, written.path, omitted_argument(call, written))
    except UnknownForm:
        plan.unwritable.append(written.label)


def _earlier_argument(call: PairedCall, written: WrittenField) -> Any:
    """Return the stored value in the form that the tool takes. Raises ValueError."""
    if written.sent is not written.given:  # it is encoded in a text
        return written.as_argument()
    if not written.is_reference:
        return in_request_form(call, written.path, written.stored, written.sent)
    # A call that clears a reference does not show its form, and a word may be an ID or a name.
    # Tools are made for models, and usually take names.
    is_id = _is_named_by_words(written) and takes_only_ids(call.schema.get(written.path))
    if (is_empty(written.sent) or is_id) and call.method and is_described(call, written.path):
        is_list = isinstance(written.sent, list)
        return in_request_form(call, written.path, as_list(written.stored) if is_list else written.stored)
    return with_listed_types(call, written.path, written.as_argument())


def _is_named_by_words(written: WrittenField) -> bool:
    """Whether the call has sent texts that look like none of the stored objects' IDs."""
    sent = as_list(written.sent)
    if written.has_former_rules or not sent or any(not isinstance(each, str) or each.isdecimal() for each in sent):
        return False
    return not any(value_shaped_like(each, sent[0]) for each in as_list(written.stored))


def _restore_field(plan: Restore, call: PairedCall, written: WrittenField) -> bool:
    """Return False if the field cannot be put back. Raises ValueError."""
    if is_empty(written.stored) and written.shows_sent:
        value = written.given
    elif written.stored is None:
        value = _empty_argument(call, written)
    else:
        value = _as_listed_choice(call, written.path, _earlier_argument(call, written))
    if value is LEFT_OUT or call.means_omitted(written.path, value):
        return False
    if written.stored is None and value in ("", 0) and not written.shows_sent:
        plan.limits.append(f"{listed([written.label])} had no value, and the server may not let Remit clear it.")
    if is_empty(written.stored):
        plan.substitutes[written.label] = value
    plan.arguments = with_value(plan.arguments, written.path, value)
    plan.restored.append(written.label)
    return True


def _empty_argument(call: PairedCall, written: WrittenField) -> Any:
    """Many tools take a null for "leave it as it is", and clear a field with an empty value of its type."""
    path = written.path
    sent = written.given
    if isinstance(sent, list):
        return []
    if path not in call.schema or ("null" in call.types_at(path) and not call.means_omitted(path, None)):
        return None
    if isinstance(sent, str) and not DATE.fullmatch(sent) and call.schema[path].choices is None:
        return ""
    if type(sent) is int and _NUMBERED_REFERENCE.fullmatch(snake_case(path[-1])):
        return 0
    return LEFT_OUT


def _as_listed_choice(call: PairedCall, path: FieldPath, value: Any) -> Any:
    """A server can show `OPEN` and take `open`."""
    choices = call.schema[path].choices if path in call.schema else None
    text = json.dumps(value)
    if not choices or text in choices:
        return value
    return next((json.loads(each) for each in sorted(choices) if each.casefold() == text.casefold()), value)
