"""Compares the members of a stored list or map with those that a write sends.

A server either replaces the stored value or merges the two. Only the read after the write shows which.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Any

from server.intents.declared.fields.references import ID_KEYS, identity_of, is_empty, values_at
from server.intents.declared.fields.steady import steady
from server.intents.declared.fields.values import includes, without_descriptors

MemberPath = tuple[str | int, ...]


@dataclass(frozen=True, slots=True)
class Omission:
    """A stored member that the write does not send. The `path` of a list's member ends with its position.

    looks_like_patch: the write omits more of this map or list of records than it repeats, as one does for a merge.
    """

    path: MemberPath
    value: Any
    looks_like_patch: bool

    @property
    def is_in_list(self) -> bool:
        return isinstance(self.path[-1], int)

    @property
    def fingerprint(self) -> str:
        """It stays the same if the member moves within its list."""
        place = self.path[:-1] if self.is_in_list else self.path
        return _as_key([place, steady(self.value)])


def omissions(stored: Any, sent: Any, path: MemberPath = ()) -> Iterator[Omission]:
    """Yield what a server that replaces the value removes, and one that merges it keeps."""
    if isinstance(stored, list) and isinstance(sent, list):
        yield from _omitted_from_list(stored, sent, path)
    if not (isinstance(stored, dict) and isinstance(sent, dict)):
        return
    if path and values_at(stored, ID_KEYS):  # the call refers to another object, which has its own fields
        return
    members = without_descriptors(stored, sent)
    omitted = [name for name, value in members.items() if name not in sent and not is_empty(value)]
    shared = [name for name in members if name in sent]
    repeated = sum(members[name] == sent[name] for name in shared)
    for name in omitted:
        yield Omission((*path, name), members[name], looks_like_patch=bool(sent) and repeated < len(omitted))
    for name in shared:
        yield from omissions(members[name], sent[name], (*path, name))


def _omitted_from_list(stored: list[Any], sent: list[Any], path: MemberPath) -> Iterator[Omission]:
    stored_keys, sent_keys = _member_keys(stored, sent)
    sent_by_key = dict(zip(sent_keys, sent, strict=True))
    omitted = []
    repeated = 0
    for position, key in enumerate(stored_keys):
        if key not in sent_by_key:
            omitted.append(position)
        elif includes(stored[position], sent_by_key[key]):
            repeated += 1
    may_be_edited = len(sent) == len(stored) and all(identity_of(each) is None for each in sent)
    looks_like_patch = _are_records(stored, sent) and repeated < len(omitted) and not may_be_edited
    for position in omitted:
        yield Omission((*path, position), stored[position], looks_like_patch)


def _are_records(stored: Any, sent: Any) -> bool:
    if not (stored and sent and isinstance(stored, list) and isinstance(sent, list)):
        return False
    return all(isinstance(each, dict) for each in (*stored, *sent))


def _member_keys(stored: list[Any], sent: list[Any]) -> tuple[list[str], list[str]]:
    """Return what identifies each member of the two lists: its ID or name if that is unique, or else its texts."""
    if not _are_records(stored, sent):
        return list(map(_as_key, stored)), list(map(_as_key, sent))
    records = [*stored, *sent]
    shared = sorted(set(records[0]).intersection(*records))
    identities = [identity_of(_only(each, shared)) for each in records]
    keys = list(map(str, identities))
    if None in identities or len(set(keys[: len(stored)])) < len(stored):
        texts = [name for name in shared if isinstance(records[0][name], str)]
        keys = [_as_key(_only(each, texts or shared) or each) for each in records]
    return keys[: len(stored)], keys[len(stored) :]


def _only(record: dict[str, Any], names: Collection[str]) -> dict[str, Any]:
    return {name: value for name, value in record.items() if name in names}


def _as_key(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, sort_keys=True)


def split(value: Any, paths: Collection[MemberPath]) -> tuple[Any, Any]:
    """Return the list or map without the members at these paths, and the same with only those members."""
    if isinstance(value, list):
        positions = {path[0] for path in paths}
        others = [each for at, each in enumerate(value) if at not in positions]
        return others, [each for at, each in enumerate(value) if at in positions]
    inner_paths = defaultdict(list)
    for path in paths:
        inner_paths[path[0]].append(path[1:])
    rest = dict(value)
    taken = {}
    for name, inner in inner_paths.items():
        if inner == [()]:
            taken[name] = rest.pop(name)
        else:
            rest[name], taken[name] = split(value[name], inner)
    return rest, taken


def joined(rest: Any, taken: Any) -> Any:
    """Reverse `split`, apart from the order of a list."""
    if isinstance(rest, list):
        return [*taken, *rest]
    whole = dict(rest)
    for name, member in taken.items():
        whole[name] = joined(rest[name], member) if name in rest else member
    return whole


def unread_names(stored: Any, sent: Any) -> list[str]:
    """Return the fields that all sent records have and no stored one has. They may say what to do with a record."""
    if not _are_records(stored, sent):
        return []
    return sorted(set(sent[0]).intersection(*sent).difference(*stored))


def has_sent_members(stored: Any, sent: Any) -> bool:
    """Whether the stored value has all that was sent, as far as the read has fields for it."""
    if isinstance(stored, dict) and isinstance(sent, dict) and sent:
        return all(has_sent_members(stored.get(name), value) for name, value in sent.items())
    if not (isinstance(stored, list) and isinstance(sent, list) and sent):
        return includes(stored, sent)
    if unread := unread_names(stored, sent):
        sent = [_only(each, each.keys() - unread) for each in sent]
    stored_keys, sent_keys = _member_keys(stored, sent)
    candidates = defaultdict(list)
    for key, member in zip(stored_keys, stored, strict=True):
        candidates[key].append(member)
    for key, member in zip(sent_keys, sent, strict=True):
        if not any(includes(each, member) for each in candidates[key]):
            return False
    return True


def has_kept_members(earlier: Iterator[Omission], now: Iterator[Omission]) -> bool:
    """Whether a member that the write omitted is still there."""
    return not {each.fingerprint for each in earlier}.isdisjoint(each.fingerprint for each in now)


def is_explained_by_merge(earlier: Any, sent: Any, now: Any) -> bool:
    """For a value that has kept omitted members, whether nothing shows that the write has failed."""
    if has_sent_members(now, sent):
        return True
    # A record that carries an instruction, such as one to delete it, need not be stored.
    return bool(unread_names(earlier, sent)) and now != earlier
