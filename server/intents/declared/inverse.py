"""The calls of a declaration's `undo`, which reverse a finished command with the values that it replaced."""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.readings import CURRENT, Reading, Readings, is_same_state
from execution.intents.model import Compensation
from execution.intents.watch import InversePlan, UndoContext
from execution.plans.rollback_promises import NOT_READ, Footprint
from server.intents.declared.expressions import (
    BadValue,
    Scope,
    condition_holds,
    evaluate,
    nested_strings,
    reads_any_name,
    render_templates,
    render_text,
    root_names,
)
from server.intents.declared.models import arguments_scope
from server.intents.declared.objects.changes import named_changes, value_change, watched_changes
from server.intents.declared.objects.renames import RENAMED, has_left_path
from server.intents.declared.objects.watch import DeclaredWatch, missing_value
from server.intents.declared.operations import DeclaredContext, DeclaredOperation, _expression_scope
from server.intents.declared.requests.undo_nulls import with_earlier_nulls
from server.intents.declared.schema import Declaration, UndoTable

_INHERITED: Final = ("system", "timeout_s", "max_run_s", "lag_s")
_DELETES: Final = re.compile("delete|remove|drop|destroy", re.IGNORECASE)


@dataclass(frozen=True)
class DeclaredInverse:
    """Implements `Inverse`."""

    declaration: Declaration

    @property
    def tables(self) -> list[UndoTable]:
        """The entries that make a call. They take their limits, and a tool's error rule, from the step."""
        step, found = self.declaration.steps[0], []
        for entry in (entry for entry in self.declaration.undo or () if entry.is_remote):
            names = (*_INHERITED, "rejected") if entry.tool and step.tool else _INHERITED
            inherited = {name: getattr(step, name) for name in names if getattr(entry, name) is None}
            found.append(entry.model_copy(update=inherited))
        return found

    @property
    def calls(self) -> Sequence[Compensation]:
        step = self.declaration.steps[0]
        return [Compensation(**DeclaredOperation(self.declaration, step, each).options()) for each in self.tables]

    @property
    def system(self) -> str:
        return self.declaration.system_of(*self.tables[:1], self.declaration.steps[0])

    @property
    def reads_created_objects(self) -> bool:
        """Whether every read names its object by a result of the write, so that none exists before."""
        reads = self.declaration.reads.values()
        return bool(reads) and all("results" in root_names(read.templates()) for read in reads)

    @property
    def may_refuse(self) -> bool:
        """Whether the state that a call finds can rule out its undo."""
        return any(entry.refuse and entry.when for entry in self.declaration.undo or ())

    @property
    def needs_folders(self) -> bool:
        """Whether its objects are files, which can only be put into a folder that exists."""
        return any(read.inspector == "filesystem" for read in self.declaration.reads.values())

    def plan(self, args: Any, before: Readings | None) -> InversePlan:
        entries = self.declaration.undo or []
        remote = [entry for entry in entries if entry.is_remote]
        if before is None:
            if not remote:
                return _outcome_without_calls(entries)
            if args is None or (self.declaration.reads and not self.reads_created_objects):
                return self._plan_without_readings()
            before = dict.fromkeys(self.declaration.reads, Reading.of(None))
        if (why := missing_value(before)) and any(map(_reads_before, entries)):
            return InversePlan(refusal=f"The earlier value was not saved, because {why}.")
        scope = {**arguments_scope(args), "before": self.declaration.state_value(before)}
        try:
            chosen = [entry for entry in entries if entry.when is None or condition_holds(entry.when, scope)]
        except BadValue:
            return InversePlan(refusal="A condition of its undo does not fit the earlier value.")
        if entries and not chosen and not self._changes_nothing(scope):
            return InversePlan(refusal="Its tool declares no undo for such a call.")
        calls = tuple(index for index, entry in enumerate(remote) if any(entry is each for each in chosen))
        return replace(_outcome_without_calls(chosen), calls=calls)

    def _plan_without_readings(self) -> InversePlan:
        """A `current` is always read before the approval, so its absence means that the read was not possible."""
        entries = self.declaration.undo or []
        certain = _outcome_without_calls([entry for entry in entries if entry.when is None])
        if self.declaration.current or self.may_refuse:
            return InversePlan(refusal=certain.refusal or NOT_READ)
        return replace(certain, calls=tuple(range(len(self.tables))))

    def _changes_nothing(self, scope: Scope) -> bool:
        current = self.declaration.current
        try:
            return current is not None and evaluate(current.proposed or "`null`", scope) == scope["before"]
        except BadValue:
            return False

    def obstacle(self, before: Readings, after: Readings) -> str:
        """Return why the state that the write left rules out its undo, if it does."""
        if has_left_path(self.declaration, before, after):
            return f"{RENAMED} Writing there could create a second one, so change it back with a new call."
        return ""

    def deletes_created_object(self, index: int) -> bool:
        """Whether this call deletes an object that others can refer to. A tool's must have got an ID for that."""
        table = self.tables[index]
        if table.tool:
            return bool(_DELETES.search(table.tool)) and "results" in root_names(table.templates())
        return (table.request or "").startswith("DELETE ")

    def footprint(self, args: Any) -> Footprint:
        entries = self.declaration.undo or []
        stays = not any(entry.is_remote for entry in entries)
        scope = arguments_scope(args)
        objects = {}
        for table in self.declaration.reads.values():
            with suppress(BadValue):
                objects[render_text(table.object or "", scope)] = table.proposed == "`null`"
        objects.pop("", None)
        if stays and not objects:  # any argument may be the name of its object
            objects = {text: False for _, text in nested_strings(scope["args"])}
        has_conditions = any(reads_any_name(entry.when or "@", "args") for entry in entries)
        return Footprint(objects=objects, always_stays=stays, has_conditions=has_conditions)

    def describe(self, index: int, ctx: DeclaredContext) -> tuple[str, Any]:
        scope = _expression_scope(self.declaration, ctx)
        table = with_earlier_nulls(self.tables[index], self.declaration.steps[0], scope)
        if table.tool:
            return table.tool, render_templates(table.arguments, scope)
        return "request", render_templates({name: each for name, each in table.templates().items() if each}, scope)

    def original_changes(self, ctx: UndoContext) -> ChangeList | None:
        """Return what the command changed, judged by the values that it replaced."""
        declaration = self.declaration
        scope = _expression_scope(declaration, ctx)
        with suppress(BadValue):
            if declaration.changes:
                return named_changes(declaration, scope, scope["before"])
            if len(ctx.calls) == 1 and (created := _deleted_by(self.tables[ctx.calls[0]], scope)):
                return created
            if declaration.current is None:
                return watched_changes(declaration, scope, ctx.before)
            before = ctx.before[CURRENT]
            return value_change(declaration, scope, before, (before.value, None))
        return None

    def shows_call(self, index: int, ctx: DeclaredContext, before: Readings, after: Readings) -> bool:
        match = self.tables[index].match
        return is_same_state(before, after) or bool(
            match and DeclaredWatch(self.declaration).holds(match, ctx, before, after)
        )


def _deleted_by(entry: UndoTable, scope: Scope) -> ChangeList | None:
    """An undo that sends `DELETE /issues/${ID}` reverses the creation of that issue."""
    found = re.fullmatch(r"DELETE .*/([A-Za-z_-]{2,}[^s/}])s/(\$\{[^}]*\})/?", entry.request or "")
    if found is None:
        return None
    kind = re.sub(r"ie$", "y", re.sub(r"(?<=ch|sh|ss|us)e$", "", found[1]))
    name = render_text(found[2], scope)
    return ChangeList((Change(kind=re.sub("[_-]", " ", kind), name=name, action=ChangeAction.CREATE),))


def _reads_before(entry: UndoTable) -> bool:
    return "before" in root_names(entry.templates()) or reads_any_name(entry.when or "@", "before")


def _outcome_without_calls(entries: Sequence[UndoTable]) -> InversePlan:
    return InversePlan(
        note=" ".join(entry.note for entry in entries if entry.note),
        refusal=next((entry.refuse for entry in entries if entry.refuse), ""),
    )
