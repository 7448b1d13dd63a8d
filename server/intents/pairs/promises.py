"""Decides, from the readings for a page, what the guard of its call will compare."""

from dataclasses import replace
from typing import Any

from execution.core.calls.waivers import waived_result
from execution.intents.redaction import contains_secret, secrets_of
from server.intents.declared.operations import DeclaredContext
from server.intents.pairs.additions import sizes_before_addition
from server.intents.pairs.call import as_declared_type
from server.intents.pairs.guard import WHOLE, changed_labels, in_compared_order, self_changing, whole_values
from server.intents.pairs.key_order import is_printed_dictionary, with_sorted_keys
from server.intents.pairs.omitted_references import omitted_references
from server.intents.pairs.state import ObjectState
from server.intents.pairs.surroundings import location_labels, varying_labels
from server.intents.pairs.terms import UNGUARDED_MAX, Terms
from server.intents.pairs.tokens import differing_tokens


def first_terms(state: ObjectState, second: ObjectState | None, ctx: DeclaredContext) -> Terms:
    """`second` is another reading of an object that is guarded as a whole, or whose response may say where it is."""
    varying = varying_labels(state, second)
    state = state.under(replace(state.call.terms, location=_location(state, varying, ctx)))
    terms = replace(renewed_terms(state, ctx), is_whole=state.needs_whole_guard, is_part=state.match.is_part)
    terms = replace(terms, is_creation=state.item is None and bool(state.call.pair.undo))
    terms = replace(terms, may_be_handle=state.may_be_handle)
    terms = replace(terms, omitted_references=omitted_references(state.call, state.match.fields))
    if not terms.is_whole:
        return terms
    terms = replace(terms, sorts_keys=_may_reorder_keys(state, second), added_to=sizes_before_addition(state))
    terms = _without_self_changing(state, second, terms)
    if second is None:
        return terms
    return replace(terms, is_unsteady=state.under(terms).guarded != second.under(terms).guarded)


def _may_reorder_keys(first: ObjectState, second: ObjectState | None) -> bool:
    """Two reads can have the same order by chance. In a document, however, another order may be someone's edit."""
    if is_printed_dictionary(first.item):
        return True
    if second is None or first.item == second.item:
        return False
    return bool(with_sorted_keys(first.item) == with_sorted_keys(second.item))


def _without_self_changing(state: ObjectState, second: ObjectState | None, terms: Terms) -> Terms:
    """Return the terms without a guard on what changes by itself, and on what the approver has waived."""
    pair = state.call.pair
    varying = varying_labels(state, second)
    waived = _waived(state, terms)
    unguarded = set(waived)
    if second is not None and (second.ids, second.name) == (state.ids, state.name):
        first_values = whole_values(pair, state.item, terms)
        second_values = whole_values(pair, second.item, terms)
        unguarded.update(self_changing(first_values, second_values, with_tokens=pair.raw))
        for label, value in first_values.items():
            # The whole object includes its innermost envelope, so its labels can lack the outer ones.
            is_beside = any(f".{each}".endswith(f".{label}") for each in varying)
            if is_beside and value != second_values.get(label):
                unguarded.add(label)
    if len(unguarded) > UNGUARDED_MAX:
        return terms
    terms = replace(terms, unguarded=tuple(sorted(unguarded - {WHOLE})), is_waived=bool(waived))
    if pair.raw and second is not None:
        return replace(terms, unguarded_words=_varying_tokens(state, second, terms))
    return terms


def _varying_tokens(first: ObjectState, second: ObjectState, terms: Terms) -> tuple[str, ...]:
    """If the readings differ in more than tokens, someone has made an edit between them, and all stay guarded."""

    def are_equal_without(addresses: set[str]) -> bool:
        pair = first.call.pair
        relaxed = replace(terms, unguarded_words=tuple(addresses))
        return whole_values(pair, first.item, relaxed) == whole_values(pair, second.item, relaxed)

    if are_equal_without(set()):
        return ()
    differing = set(differing_tokens(in_compared_order(first.item, terms), in_compared_order(second.item, terms)))
    if len(differing) > UNGUARDED_MAX or not are_equal_without(differing):
        return ()
    # Some may be in fields that are not guarded anyway.
    return tuple(each for each in sorted(differing) if not are_equal_without(differing - {each}))


def _location(state: ObjectState, varying: set[str], ctx: DeclaredContext) -> tuple[str, ...]:
    """The page shows these values, so none may be a secret."""
    secrets = secrets_of(ctx.settings)
    labels = [label for label in location_labels(state) if label not in varying]
    return tuple(label for label in labels if not contains_secret({label: state.beside[label]}, secrets))


def renewed_terms(state: ObjectState, ctx: DeclaredContext) -> Terms:
    """Return the call's terms with the values of this reading. In a plan, earlier calls may have changed them."""
    return replace(
        state.call.terms,
        is_whole=state.call.terms.is_whole or state.is_part,
        is_creation=state.call.terms.is_creation and state.item is None,
        identity=state.identity,
        list_length=state.list_length,
        conditions=_conditions(state, ctx),
        added_to=sizes_before_addition(state) if state.call.terms.added_to else {},
    )


def _conditions(state: ObjectState, ctx: DeclaredContext) -> dict[str, Any]:
    call = state.call
    conditions = {}
    for name in call.pair.condition:
        value = state.declared_values.get(name)
        if value is None or call.value_at(name) is not None:
            continue
        if contains_secret({name: value}, secrets_of(ctx.settings)):  # it would be signed, and then sent, as a mask
            continue
        conditions[name] = as_declared_type(value, call.types_at(tuple(name.split("."))))
    return conditions


def _waived(state: ObjectState, terms: Terms) -> list[str]:
    """Return what has changed since the page before, if the approver has asked not to guard that."""
    outdated = waived_result()
    if outdated is None:
        return []
    earlier = Terms.signed_in(outdated)
    if not earlier.is_whole or earlier.identity != terms.identity:
        return []
    values = whole_values(state.call.pair, state.item, earlier)
    changed = {*earlier.unguarded, *changed_labels(values, earlier.digests)}
    return sorted(changed - {WHOLE, *state.written_values})
