"""Says which fields a write replaces, and what the agent's earlier reads showed of them."""

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final, Literal

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.drafting.arguments import ApplyArguments, PatchArguments
from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.objects.content import LAST_APPLIED_PATH, signed, visible
from adapters.kubernetes.objects.cut_texts import CUT_MARK
from adapters.kubernetes.objects.fields import MISSING, Object, differences, dig
from adapters.kubernetes.objects.kinds import is_built_in_group
from adapters.kubernetes.objects.secrets import HIDDEN, NEW_VALUE
from adapters.kubernetes.objects.tables import AS_TABLE, table_rows
from adapters.kubernetes.preview.listed_fields import has_changed_cell, listed_value
from remit import AgentRead, ReplacedValue, Replacements

_READ: Final = "get"
_NO_FIELD: Final = {"field": None}
_ANOTHER_VALUE: Final = {"field": "as listed"}
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\S*")
_ADVICE: Final = "Get the object again. If you send a resourceVersion, send the new one."


@dataclass(frozen=True)
class DraftValues:
    """The draft of an agent's call, and that call's arguments."""

    draft: Draft
    arguments: object
    api: Api
    _newest_list: list[str] = field(default_factory=list, init=False)

    def replacements(self) -> Replacements:
        """A call that names a resourceVersion is compared with the read of that version, whatever was read since."""
        address = self.draft.address
        return Replacements(
            values=self._values,
            name=lambda value: f"{value.field} of {address}",
            reads=(_READ,),
            shown_by=self._shown_by,
            hinted_by=self._hinted_by,
            cut_mark=CUT_MARK,
            advice=_ADVICE,
            present=(self.draft.before, address.kind.label),
            claims_read=bool(self._version),
        )

    @cached_property
    def _version(self) -> str:
        arguments = self.arguments
        return arguments.resource_version() if isinstance(arguments, ApplyArguments | PatchArguments) else ""

    @cached_property
    def _how(self) -> Literal["sets", "removes", "edits"]:
        arguments = self.arguments
        if self.draft.after is None:
            return "removes"
        if self._version and self._version == dig(self.draft.before, "metadata", "resourceVersion"):
            return "edits"  # the call itself proves that its agent knows the present state
        if isinstance(arguments, PatchArguments) and (arguments.to_revision is not None or arguments.shifts_items()):
            return "edits"
        return "sets"

    @cached_property
    def _values(self) -> list[ReplacedValue]:
        """Fields that are sent unchanged count too, because two agents can both turn 3 replicas into 4."""
        draft = self.draft
        if draft.old is None:
            return []
        if draft.after is None:
            changes = {path: (value, MISSING) for path, value in _leaves(signed(draft.address.kind, draft.old)).items()}
        else:
            sent = _leaves(draft.request.body) if isinstance(draft.request.body, dict) else {}
            changes = {path: (value, value) for path, value in _leaves(draft.old).items() if path in sent}
            changes |= {each.path: (each.before, each.after) for each in draft.changed_fields}
        return [
            ReplacedValue(
                object=draft.address.path,
                field=path,
                before=_as_json(before),
                after=_as_json(after),
                how=self._how,
                is_new=before is MISSING,
            )
            for path, (before, after) in changes.items()
            if not _is_bookkeeping(path, before)
            and not (draft.address.kind.is_secret and before in (HIDDEN, NEW_VALUE))
        ]

    async def _shown_by(self, read: AgentRead) -> dict[ReplacedValue, Any]:
        address = self.draft.address
        earlier = read.result.get("object") if f'"{address.name}"' in read.arguments_json else None
        if not isinstance(earlier, dict):
            return await self._listed_by(read)
        if not self._is_same_object(earlier):
            return {}
        if self._version and self._version != dig(earlier, "metadata", "resourceVersion"):
            return {}
        changed = {each.path: each.before for each in differences(visible(address.kind, earlier), self.draft.old)}
        changed.pop(LAST_APPLIED_PATH, None)  # a read leaves it out
        return {value: _earlier_value(value, changed) for value in self._values}

    async def _listed_by(self, read: AgentRead) -> dict[ReplacedValue, Any]:
        row = self._row_in(read)
        if row is None:
            return {}
        unknown = ReplacedValue.UNKNOWN
        shown = {each: listed_value(self.draft.address.kind.label, row, each.field, unknown) for each in self._values}
        known = {value: _as_json(listed) for value, listed in shown.items() if listed is not unknown}
        others = [each for each in self._values if each not in known]
        return known | await self._changed_in_row(read, others)

    async def _changed_in_row(self, read: AgentRead, values: list[ReplacedValue]) -> dict[ReplacedValue, Any]:
        """Have the row printed again, and compare it with itself. All lists have the same columns, so one decides."""
        if not self._newest_list:
            self._newest_list.append(read.command_id)
        if not values or read.command_id not in self._newest_list:
            return {}
        address = self.draft.address
        table = await self.api.read_if_possible(address.path, accept=AS_TABLE)
        rows = table_rows(table or {}, with_namespace=False)
        if not rows:
            return {}
        earlier = self._row_in(read.restored(rows)) or {}
        is_custom = not is_built_in_group(address.kind.group)
        changed = (
            each for each in values if has_changed_cell(earlier, rows[0], each.field, each.before, is_custom=is_custom)
        )
        return dict.fromkeys(changed, _ANOTHER_VALUE)

    def _row_in(self, read: AgentRead) -> Object | None:
        """Return the object's row in a list. A list has no resourceVersion, so it cannot be the read of one."""
        address = self.draft.address
        if self._version or read.tool != _READ or f'"{address.name}"' not in read.result_json:
            return None
        for row in read.result.get("items", ()) if read.result.get("kind") == address.kind.label else ():
            if (row.get("name"), row.get("namespace", read.result["namespace"])) == (address.name, address.namespace):
                return dict(row)
        return None

    def _is_same_object(self, earlier: Object) -> bool:
        present = self.draft.before
        paths = (("apiVersion",), ("kind",), ("metadata", "name"), ("metadata", "namespace"))
        return all(dig(earlier, *path) == dig(present, *path) for path in paths)

    def _hinted_by(self, read: AgentRead, values: Collection[ReplacedValue]) -> Iterator[ReplacedValue]:
        """The columns of a custom kind may have its images and its wanted replicas too."""
        row = self._row_in(read)
        if row is None:
            return
        wanted = str(row.get("desired", row.get("ready", ""))).rpartition("/")[2]
        for value in values:
            is_image = value.field.endswith(".image") and value.before in str(row.get("images")).split(",")
            if is_image or (value.field == "spec.replicas" and str(value.before) == wanted):
                yield value


def _earlier_value(value: ReplacedValue, changed: dict[str, Any]) -> Any:
    """Two comparisons may divide a list differently, so a change inside the field or around it counts too."""
    if value.field in changed:
        return _as_json(changed[value.field])
    overlapping = {
        path: _as_json(earlier)
        for path, earlier in changed.items()
        if _is_inside(path, value.field) or _is_inside(value.field, path)
    }
    return overlapping or value.before


def _is_inside(path: str, outer: str) -> bool:
    return path.startswith((f"{outer}.", f"{outer}["))


def _leaves(content: Object) -> dict[str, Any]:
    return {each.path: each.after for each in differences(MISSING, content)}


def _as_json(value: Any) -> Any:
    return _NO_FIELD if value is MISSING else value


def _is_bookkeeping(path: str, value: Any) -> bool:
    """An annotation with a time, such as that of the last restart, holds nobody's work."""
    is_time = isinstance(value, str) and _TIME.fullmatch(value) is not None
    return path == LAST_APPLIED_PATH or (is_time and "metadata.annotations" in path)
