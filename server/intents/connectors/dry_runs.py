"""Turns the `dry_run` of a connector's write into a read, so that it has a read's permission, quota and record."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, Final

from pydantic import BaseModel, Field

from execution.core.calls.changes import Change, ChangeList, is_decimal
from execution.core.calls.tools import PLAN_DRY_RUN, dry_run_name
from execution.core.plans.groups import CALLS_MAX
from execution.intents.connectors.definition import Call, Preview, Read, Write
from execution.intents.model import Rejected
from execution.intents.previews.lossy_writes import refuse_lossy_changes
from execution.intents.user_code import call_user_code
from execution.views.results.change_lists import count_changes
from server.intents.connectors.arguments import ToolModel

_CHANGES_MAX: Final = 10
_CHANGE_CHARS_MAX: Final = 4_000


class _PlannedCall(BaseModel):
    position: int
    tool: str
    arguments: dict[str, Any]


class _Plan(BaseModel):
    calls: list[_PlannedCall] = Field(min_length=1, max_length=CALLS_MAX)


def dry_run_reads(writes: Iterable[Write]) -> list[Read]:
    """Return a read for each write that has a `dry_run`, and one for a plan of them."""
    usable = {write.name: write for write in writes if write.dry_run}
    reads = [
        Read(dry_run_name(name), partial(_run, write), summary=write.summary, arguments=write.arguments)
        for name, write in usable.items()
    ]
    if usable:
        reads.append(Read(PLAN_DRY_RUN, partial(_run_plan, usable), summary="Preview a plan.", arguments=_Plan))
    return reads


async def _run(write: Write, call: Call[Any, Any]) -> dict[str, Any]:
    return _findings(write, await _preview(write, call), _CHANGES_MAX)


async def _run_plan(writes: Mapping[str, Write], call: Call[_Plan, Any]) -> dict[str, Any]:
    """Preview the calls in order. They share `call.planned`, and the room for first changes."""
    models = {name: ToolModel(write.arguments) for name, write in writes.items()}
    share = max(_CHANGES_MAX // len(call.args.calls), 1)
    lists = []
    found = []
    for index, planned in enumerate(call.args.calls):
        with _refusing_call(planned.position):
            own = replace(call, args=_parse(models, planned))
            preview = await _preview(writes[planned.tool], own)
        lists.append(replace(preview.changes, all_changes=()))
        findings = _findings(writes[planned.tool], preview, share if index < _CHANGES_MAX else 0)
        found.append({"call": planned.position, **findings, "provisional": preview.is_provisional})
    return {"counts": _counts(lists), "calls": found}


def _parse(models: Mapping[str, ToolModel], planned: _PlannedCall) -> Any:
    try:
        return models[planned.tool].parse(planned.arguments)
    except KeyError, ValueError:
        raise Rejected("invalid_argument", "It does not fit the worker's version of this tool.") from None


@contextmanager
def _refusing_call(position: int) -> Iterator[None]:
    try:
        yield
    except Rejected as error:
        raise Rejected(error.code, f"Call {position}: {error.message}") from None


async def _preview(write: Write, call: Call[Any, Any]) -> Preview:
    assert write.dry_run is not None
    preview: Preview = await call_user_code(f"the dry run of {write.name}", partial(write.dry_run, call), threads=True)
    refuse_lossy_changes(preview.changes, call.args.model_dump(), call.settings)
    return preview


def _counts(lists: Sequence[ChangeList]) -> str:
    unlisted = dict.fromkeys(each.unlisted for each in lists if each.unlisted)
    return " ".join([count_changes(lists), *unlisted])


def _findings(write: Write, preview: Preview, changes_max: int) -> dict[str, Any]:
    listed = preview.changes
    cautions = [f"{each.name}: {each.caution}." for each in listed.changes if each.caution]
    losses = [each.irreversible for each in listed.changes]
    others = [each.text for each in preview.findings if each.kind.gravity.is_warning and not each.is_warning]
    warnings = dict.fromkeys(filter(None, [preview.warning, *losses, *others, *cautions[:_CHANGES_MAX]]))
    return {
        "counts": _counts([listed]),
        "irreversible": any(losses) or (write.undo is None and bool(listed.changes)),
        "summary": list(listed.summary),
        "warnings": list(warnings),
        "notes": list(listed.notes),
        "first_changes": [_entry(change) for change in listed.changes[:changes_max]],
    }


def _entry(change: Change) -> dict[str, Any]:
    """Long values are left out and not cut, because a cut credential would not be recognized and masked."""
    entry: dict[str, Any] = {"action": change.action.value, "name": change.name}
    values = json.dumps({"before": change.before, "after": change.after}, ensure_ascii=False, default=str)
    if len(values) > _CHANGE_CHARS_MAX:
        return {**entry, "note": "Its values are too long for a preview."}
    sides = [side for side in (change.before, change.after) if isinstance(side, Mapping)]
    if decimals := sorted({name for side in sides for name, value in side.items() if is_decimal(value)}):
        entry["decimals"] = decimals  # JSON carries them as strings, so that they keep every digit
    return {**entry, **json.loads(values)}
