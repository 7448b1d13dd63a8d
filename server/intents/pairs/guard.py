"""Reduces a whole object to the values that a guard compares. Only bookkeeping is left out.

Digests of the result are stored with waiting commands, so it must stay the same for the same input.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from execution.core.calls.readings import Reading
from server.intents.declared.fields.numeric_ids import spellings
from server.intents.declared.fields.references import ID_KEYS, plain_name, values_at
from server.intents.declared.fields.steady import steady, without_relative_times
from server.intents.declared.fields.times import parse_time
from server.intents.pairs.call import PairedCall
from server.intents.pairs.key_order import with_sorted_keys
from server.intents.pairs.table import PairTable
from server.intents.pairs.terms import Terms
from server.intents.pairs.tokens import GENERATED, without_tokens
from server.machine import SystemClock

WHOLE: Final = "value"
"""The label of an object that has no fields."""
RECENT_S: Final = 300
"""A time between this long before the proposal and now records activity, such as a worker's last poll."""
_CLOCK_SKEW_S: Final = 60
_DIGEST_CHARS: Final = 16
_LABEL_DEPTH_MAX: Final = 3
_COUNTER_DEPTH_MAX: Final = 12
_MEASURE_LINE: Final = re.compile(r"(?m)^[-* ]{0,4}(\w[\w ]{0,30})\*{0,2}:\*{0,2} +(-?\d[\d.:TZ+ -]{0,40})$")
"""A line of a report, such as `Urgency: 8.21`."""
_TOKEN: Final = re.compile(r"\S{6,200}|\S{0,5}\d\S{0,20}(?: \S{1,20})?")
"""What may differ in each response, such as a request ID or `3 ms`."""
_TOKEN_LINE: Final = re.compile(rf"(?m)^([-* (\[]{{0,4}}\w[\w -]{{0,30}}\*{{0,2}}):\*{{0,2}} +({_TOKEN.pattern})$")


def whole_values(pair: PairTable, item: Any, terms: Terms) -> dict[str, Any]:
    """Return an object's values by labels such as `fields.summary`."""
    item = without_tokens(in_compared_order(item, terms), terms.unguarded_words)
    is_all_content = bool(pair.item) and not values_at(item, ID_KEYS)  # a declared bare value, such as a Redis hash
    if is_all_content:
        members = item if isinstance(item, dict) else {WHOLE: item}
        return {name: value for name, value in members.items() if name not in (*pair.ignore, *terms.unguarded)}
    if isinstance(item, str):
        members = _split_measures(without_relative_times(item), _TOKEN_LINE if pair.raw else _MEASURE_LINE)
        if pair.raw:
            members = {label: value for label, value in members.items() if label == WHOLE or label not in pair.ignore}
    elif isinstance(item, dict):
        members = steady(item, pair.ignore, by_id=False)
    else:
        members = {WHOLE: steady(item, pair.ignore, by_id=False)}
    return dict(_labelled(_without_unguarded(members, "", terms)))


def in_compared_order(item: Any, terms: Terms) -> Any:
    """Return the object with the keys in its texts sorted, if its page has said that their order does not count."""
    return with_sorted_keys(item) if terms.sorts_keys else item


def counted_content(call: PairedCall, response: Any) -> dict[str, Any]:
    """Return the numbers in a raw response that only look like bookkeeping, by their labels.

    Those are the ones that the call sets, and the count of the object's own comments inside an envelope.
    """
    sent_names = set(member_names(call.given))
    found: dict[str, Any] = {}
    for label, name, number in _counters(call, response):
        is_sent = plain_name(name) in sent_names
        is_in_list = "[]" in label
        if is_in_list and is_sent:
            found.setdefault(label, []).append(number)
        elif not is_in_list and (is_sent or steady({name: number})):
            found[label] = number
    return found


def _counters(call: PairedCall, value: Any, path: str = "", depth: int = 0) -> Iterator[tuple[str, str, Any]]:
    """Yield the label, the name and the value of each number that is taken for bookkeeping."""
    if depth > _COUNTER_DEPTH_MAX:
        return
    if isinstance(value, list):
        for member in value:
            yield from _counters(call, member, f"{path or WHOLE}[]", depth + 1)
    elif isinstance(value, dict):
        for name, member in value.items():
            label = _path_of(path, name)
            if name in call.pair.ignore or label in call.terms.unguarded:
                continue
            if type(member) in (int, float) and not steady({name: member}, depth=depth):
                yield label, name, member
            yield from _counters(call, member, label, depth + 1)


def member_names(value: Any) -> Iterator[str]:
    """Yield the plain names of the members at any depth."""
    if isinstance(value, list):
        for member in value:
            yield from member_names(member)
    if isinstance(value, dict):
        for name, member in value.items():
            yield plain_name(name)
            yield from member_names(member)


def _split_measures(text: str, line_pattern: re.Pattern[str]) -> dict[str, Any]:
    """Take the numbers and times out of a report, so that one which changes by itself can be told from the rest."""
    measures: dict[str, Any] = {}

    def take(line: re.Match[str]) -> str:
        if line[1] in measures or line[1] == WHOLE:
            return line[0]
        measures[line[1]] = line[2].strip()
        return line[1]

    rest = line_pattern.sub(take, text)
    return {**measures, WHOLE: rest}


def _without_unguarded(value: Any, path: str, terms: Terms) -> Any:
    if isinstance(value, list):
        return [_without_unguarded(each, f"{path}[]", terms) for each in value]
    if not isinstance(value, dict):
        return "recent" if _is_recent_activity(value, terms) else value
    kept = {}
    for name, member in value.items():
        member_path = _path_of(path, name)
        if member_path not in terms.unguarded:
            kept[name] = _without_unguarded(member, member_path, terms)
    return kept


def _is_recent_activity(value: Any, terms: Terms) -> bool:
    moment = parse_time(value)
    if moment is None or moment.tzinfo is None:
        return False
    is_chosen_by_person = moment.minute % 5 == 0 and not moment.second and not moment.microsecond
    if is_chosen_by_person:
        return False
    earliest_s = terms.accepted_at_ms / 1000 - RECENT_S
    latest_s = SystemClock().now_ms() / 1000 + _CLOCK_SKEW_S
    return earliest_s <= moment.timestamp() <= latest_s


def _labelled(members: Mapping[str, Any], path: str = "", depth: int = 1) -> Iterator[tuple[str, Any]]:
    # A name with a dot could give two values one label, and one of them would go unguarded.
    can_open = depth < _LABEL_DEPTH_MAX and not any("." in name for name in members)
    for name, member in members.items():
        if can_open and isinstance(member, dict):
            yield from _labelled(member, _path_of(path, name), depth + 1)
        else:
            yield _path_of(path, name), member


def _path_of(parent: str, name: str) -> str:
    return f"{parent}.{name}" if parent else name


def self_changing(first: Any, second: Any, path: str = "", *, with_tokens: bool = False) -> Iterator[str]:
    """Yield the paths of the numbers and times that differ between two readings that were made one after the other.

    with_tokens: also those of values that look like request IDs, for a response whose envelope is not known.
    """
    may_vary = _is_token if with_tokens else _is_measure
    if isinstance(first, dict) and isinstance(second, dict):
        for name in first.keys() & second.keys():
            yield from self_changing(first[name], second[name], _path_of(path, name), with_tokens=with_tokens)
    elif isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        for one, other in zip(first, second, strict=True):
            yield from self_changing(one, other, f"{path}[]", with_tokens=with_tokens)
    elif first != second and may_vary(first) and may_vary(second) and not path.endswith("[]"):
        yield path


def _is_token(value: Any) -> bool:
    """A word that differs between two readings is someone's edit."""
    if _is_measure(value):
        return True
    if not isinstance(value, str) or not _TOKEN.fullmatch(value):
        return False
    return GENERATED.search(value) is not None


def _is_measure(value: Any) -> bool:
    if isinstance(value, str):
        return parse_time(value) is not None or re.fullmatch(r"-?[\d.]+", value) is not None
    return type(value) in (int, float)


def value_digest(label: str, value: Any) -> str:
    """Return the short digest that a page signs for one value."""
    return Reading.of([label, value]).digest[:_DIGEST_CHARS]


def digests_in_any_spelling(values: Mapping[str, Any]) -> set[str]:
    """Return digests that are the same whether the server returns IDs as numbers or as texts."""
    return {value_digest(label, each) for label, value in values.items() for each in spellings(value, label)}


def changed_labels(values: Mapping[str, Any], signed: Collection[str]) -> list[str]:
    """Return the labels of the values that the page did not have. A value that is gone has no label any more."""
    return sorted(label for label, value in values.items() if value_digest(label, value) not in signed)
