"""Sums up the changes of many commands by system and table."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final

from execution.core.calls.changes import Change, ChangeAction
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.objects import is_title_hash, stored_objects
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import Command
from execution.core.identity import ARTICLE
from execution.policy.people import system_of
from execution.text.plurals import plural

_ARTICLE_VERBS: Final = {"created": "published", "deleted": "withdrawn"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Total:
    """How many objects of one kind are affected. `part` is their table, if any. Articles are withdrawn, not deleted."""

    system: str
    part: str
    kind: str
    created: int
    changed: int
    moved: int
    deleted: int
    unknown: int

    @property
    def text(self) -> str:
        """For example, `3 rows changed, 1 deleted`."""
        counts = {
            "changed": self.changed,
            "created": self.created,
            "moved": self.moved,
            "deleted": self.deleted,
            "of unknown effect": self.unknown,
        }
        verbs = _ARTICLE_VERBS if self.kind == ARTICLE else {}
        parts: list[str] = []
        for verb, count in counts.items():
            if count:
                noun = "" if parts else f" {plural(self.kind, count)}"
                parts.append(f"{count:,}{noun} {verbs.get(verb, verb)}")
        return ", ".join(parts)


class Tally:
    """Collects changes. Edits of one object count once, and not at all if the object is also created or deleted."""

    def __init__(self) -> None:
        self._changes: dict[tuple[str, str, str], list[Change]] = defaultdict(list)

    def add_call(self, root: Command, results: Sequence[Mapping[str, Any]]) -> None:
        """Add a call by the data of its checks, or of its undo's checks."""
        tables = sorted(_tables_in(results), key=len, reverse=True)
        system = system_of(root.command_type, root.site)
        changes = signed_changes(results).changes
        objects = [each for each in stored_objects(root) if not is_title_hash(each)]
        if len(changes) == len(objects) == 1 and not changes[0].key:  # an edit can change its object's name
            changes = (replace(changes[0], key=objects[0]),)
        for change in changes:
            table = next((each for each in tables if change.name.startswith(each)), "")
            self._changes[system, table, change.kind].append(change)

    def add_article(self, site: str, article_id: str, action: ChangeAction) -> None:
        self._changes[site, "", ARTICLE].append(Change(kind=ARTICLE, name=article_id, action=action))

    def totals(self) -> tuple[Total, ...]:
        return tuple(_total(*place, self._changes[place]) for place in sorted(self._changes))


def _tables_in(results: Iterable[Mapping[str, Any]]) -> list[str]:
    for data in results:
        with suppress(ValueError):  # a mask may have cut through the JSON
            tables = json.loads(PreviewData.of(data).facts_json or "{}").get("tables")
            if isinstance(tables, list):
                return list(map(str, tables))
    return []


def _total(system: str, part: str, kind: str, changes: Sequence[Change]) -> Total:
    counted = {each.key or each.name for each in changes if each.action in (ChangeAction.CREATE, ChangeAction.DELETE)}
    counts: Counter[ChangeAction] = Counter()
    for change in changes:
        name = change.key or change.name
        if change.action is ChangeAction.CHANGE and change.count == 1 and name:
            if name in counted:
                continue
            counted.add(name)
        counts[change.action] += change.count
    return Total(
        system=system,
        part=part,
        kind=kind,
        created=counts[ChangeAction.CREATE],
        changed=counts[ChangeAction.CHANGE],
        moved=counts[ChangeAction.MOVE],
        deleted=counts[ChangeAction.DELETE],
        unknown=counts[ChangeAction.UNKNOWN],
    )
