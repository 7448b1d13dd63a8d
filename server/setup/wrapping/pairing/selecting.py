"""Decides which optional arguments a chosen read gets: those that choose what the write reaches, and no new value.

A new value, used as a filter, would hide the objects. The page names what was withheld and may choose objects.
"""

from collections.abc import Collection, Sequence

from server.intents.pairs.nouns import SELECTIONS, singular
from server.setup.wrapping.pairing.arguments import Argument
from server.setup.wrapping.pairing.matches import (
    identifies,
    is_about_response,
    is_second_key,
    object_nouns,
    shapes_response,
)
from server.setup.wrapping.pairing.signatures import Signature
from server.setup.wrapping.pairing.words import KEYS, OPAQUE_KEYS, UPDATES, Words, singulars

Sources = Sequence[tuple[Argument, Argument]]
"""Each argument of the read for which the write has one, with the write's."""


def may_hide_object(wanted: Argument, read: Signature, sources: Sources) -> bool:
    """An optional `project` says where the object is. An optional `status` would filter by the write's new value."""
    if wanted.is_required:
        return False
    if shapes_response(wanted):
        return True
    if not is_second_key(wanted, object_nouns(read.phrase.nouns)):
        return False
    has_other_key = any(other.words[-1] in KEYS for other, _ in sources if other is not wanted)
    return has_other_key or wanted.words[-1] not in KEYS


def withheld_from_list(
    write: Signature, read: Signature, sources: Sources, scopes: Collection[Words], *, deletes: bool
) -> list[Argument]:
    """Return the arguments that a list or a search must not get. `scopes` are known to say where objects are."""
    has_ids = any(_lists_ids(wanted, read) for wanted, _ in sources)
    withheld = []
    for wanted, source in sources:
        if wanted.is_required or _lists_ids(wanted, read):
            continue
        if deletes:
            is_withheld = not _chooses_for_deletion(wanted, source, write, read)
        elif _is_filter(wanted, write):
            is_withheld = False
        else:
            may_be_value = has_ids or bool(source.choices) or _is_only_value(source, write, sources)
            is_withheld = may_hide_object(wanted, read, sources) or (may_be_value and wanted.words not in scopes)
        if is_withheld:
            withheld.append(wanted)
    return withheld


def narrows_list(sources: Sources, write: Signature, read: Signature) -> bool:
    """Whether the read gets the IDs or the filter that choose the write's objects."""
    return any(_lists_ids(wanted, read) or _is_filter(wanted, write) for wanted, _ in sources)


def may_choose_objects(argument: Argument, write: Signature, read: Signature, *, deletes: bool) -> bool:
    """Whether the schemas already show that a read needs this argument of the write. A page also sees its value."""
    is_shared = any(each.words == argument.words for each in read.arguments)
    if argument.is_option:
        return False
    if argument.kind == "boolean":
        return deletes or is_shared
    return _lists_ids(argument, write) or _is_filter(argument, write) or (deletes and is_shared)


def _lists_ids(argument: Argument, tool: Signature) -> bool:
    """In a list of tasks, `ids` and `task_ids` choose tasks. A write may set `label_ids`."""
    *qualifier, last = argument.words
    is_plural_key = singular(last) != last and singular(last) in OPAQUE_KEYS
    return is_plural_key and set(qualifier) <= set(object_nouns(tool.phrase.nouns))


def _chooses_for_deletion(wanted: Argument, source: Argument, write: Signature, read: Signature) -> bool:
    """A deletion stores nothing. But `remove_tags(ids, tags)` also reaches the objects that have only some of them."""
    if is_about_response(wanted) or (wanted.kind == "boolean") != (source.kind == "boolean"):
        return False
    noun = singulars(write.phrase.subject)[-1:]
    is_part = singulars(wanted.words) == noun != object_nouns(read.phrase.subject)[-1:]
    return wanted.is_scalar or not is_part


def _is_filter(argument: Argument, write: Signature) -> bool:
    """`update_view(view_id, filter)` has one object, and sets its filter."""
    nouns = object_nouns(write.phrase.nouns)
    has_one_object = any(each.is_required and identifies(each, nouns) for each in write.arguments)
    return argument.words[0] in SELECTIONS and argument.kind != "boolean" and not has_one_object


def _is_only_value(source: Argument, write: Signature, sources: Sources) -> bool:
    """Whether it is like the `priority` of `set_priority(query, priority)`, where nothing else could be set."""
    shared = [given for _, given in sources]
    has_other_values = any(each not in shared and not each.is_option for each in write.arguments)
    is_named = set(singulars(source.words)) <= set(singulars(write.phrase.nouns))
    return write.phrase.verb in UPDATES and is_named and not has_other_values
