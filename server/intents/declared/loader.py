"""Compiles a TOML declaration to a public `Intent`. Every error names the file, the key and a fix.

An intent's version is the hash of its text. Each loaded text is kept and compiled again as an older version, so an
unfinished command keeps its requests, lookups and compensations after the file is edited.
"""

import logging
import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import lru_cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from pydantic import BaseModel, ValidationError

from _remit import files
from adapters.upstream.calls import SCHEMA_CHANGED, text_digest
from execution.intents.model import Check, Compensation, DefinitionError, Effect, Intent, Loop, Step, secret_fields
from execution.intents.watch import WatchedIntent
from server.configuration.loader import ConfigError
from server.intents.declared import history, schema
from server.intents.declared.expressions import BadValue, condition_holds, render_text
from server.intents.declared.inverse import DeclaredInverse
from server.intents.declared.messages import MESSAGES
from server.intents.declared.models import arguments_model, arguments_scope, field_name, settings_model, settings_scope
from server.intents.declared.objects.watch import DeclaredWatch
from server.intents.declared.operations import DeclaredContext, DeclaredOperation, check_tools_unchanged, run_check
from server.intents.declared.previews.call_warnings import undo_warning_checks
from server.intents.declared.previews.current import current_check
from server.intents.declared.runtime import IntentRuntime
from server.intents.declared.schema import Declaration, InvalidDeclaration
from server.intents.declared.systems import SystemConnections
from server.intents.declared.validation import validate_declaration

if TYPE_CHECKING:
    from execution.intents.media import MediaArguments

HISTORY_FOLDER: Final = "intent-versions"
FILE_BYTES_MAX: Final = 256 * 1024
_STANDALONE: Final = IntentRuntime()
_TOOL_CHANGED: Final = "An MCP tool that this intent calls is missing or its schema has changed. See the worker's log."
_STAYS: Final = "Its effect is harmless, and stays."
_LOG: Final = logging.getLogger("remit.intents")


def load_declared_intent(file: Path, runtime: IntentRuntime = _STANDALONE) -> Intent:
    """Compile a file, with its earlier versions from `runtime.history`, and add it to them. Raises ConfigError."""
    runtime = replace(runtime, directory=file.absolute().parent)
    text = _read_intent_file(file)
    intent = parse_declared_intent(text, runtime, source=str(file))
    if runtime.history is None:
        return intent
    folder, older = runtime.history / intent.name, []
    try:
        history.store_once(folder / f"{intent.version}.toml", text)
    except OSError as error:
        problem = f"cannot keep a copy of {file.name} for unfinished commands: {error.strerror}"
        raise ConfigError(str(folder), problem, "Make this folder writable for Remit.") from None
    for copy in sorted(set(folder.glob("*.toml")) - {folder / f"{intent.version}.toml"}):
        try:
            earlier = parse_declared_intent(_read_intent_file(copy), runtime, source=str(copy))
        except ConfigError:
            earlier = None
        if earlier and earlier.version == copy.stem:
            older.append(earlier)
        else:
            _LOG.warning("%s is damaged. Commands that started on it wait until it is restored.", copy)
    return parse_declared_intent(text, runtime, source=str(file), older=older) if older else intent


def parse_declared_intent(
    text: str, runtime: IntentRuntime = _STANDALONE, *, source: str = "intent.toml", older: Sequence[Intent] = ()
) -> Intent:
    """Compile a declaration without any I/O. Raises ConfigError."""
    try:
        return _build_intent(_parse_declaration(tomllib.loads(text)), text_digest(text), runtime, older)
    except tomllib.TOMLDecodeError as error:
        raise ConfigError(source, f"invalid TOML: {error}", syntax_fix(text, error)) from None
    except RecursionError:
        raise ConfigError(source, "a value is nested too deeply", "Simplify it.") from None
    except InvalidDeclaration as error:
        raise ConfigError(f"{source}, {error.key}", error.problem, error.fix) from None


def syntax_fix(text: str, error: tomllib.TOMLDecodeError) -> str:
    """Return the fix for invalid TOML, naming common causes such as a Markdown fence."""
    at = re.search(r"\(at line (\d+), column (\d+)\)$", str(error))
    return files.syntax_fix(text, int(at[1]), int(at[2])) if at else "Complete the last value or table."


def _read_intent_file(file: Path) -> str:
    try:
        return files.read_text(file, bytes_max=FILE_BYTES_MAX)
    except files.FileError as error:
        raise ConfigError(str(file), f"the file {error.problem}", error.fix) from None
    except OSError as error:
        raise ConfigError(
            str(file), error.strerror or "unreadable", "Make sure that the file exists and this user can read it."
        ) from None


def _parse_declaration(data: dict[str, Any]) -> Declaration:
    try:
        return Declaration.model_validate(data)
    except ValidationError as failure:
        error = failure.errors()[0]
    path = list(error["loc"])
    if len(path) > 1 and isinstance(index := path[1], int):
        table = data[str(path[0])][index]
        path[1] = table.get("name", index + 1) if isinstance(table, dict) else index + 1
    key = ".".join(str(part) for part in path if part not in ("dict", "list") and "[" not in str(part))
    if isinstance(cause := error.get("ctx", {}).get("error"), InvalidDeclaration):
        raise InvalidDeclaration(f"{key}.{cause.key}".strip("."), cause.problem, cause.fix)
    if error["type"] == "missing":
        raise InvalidDeclaration(key, "is required", f"Add {path[-1]}.")
    if key in ("steps", "checks"):
        raise InvalidDeclaration(key, "must be a list of tables", f"Start each one with [[{key}]].")
    if error["type"] == "invalid-json-value":
        raise InvalidDeclaration(key, "dates and times are not JSON values", "Put the value in quotes.")
    raise InvalidDeclaration(
        key, "invalid value", f"{error['msg'].replace('Input', 'It').replace('dictionary', 'table')}."
    )


@contextmanager
def _errors_at_key(key: str) -> Iterator[None]:
    """Give the public API's errors a key."""
    try:
        yield
    except DefinitionError as error:
        problem, _, fix = str(error).partition(". ")
        if named := re.search(r'\b(step|check|argument) "(\w+)"', problem):
            key = f"{named[1]}s.{named[2]}"
        key = "name" if problem.startswith("Intent name") else key
        raise InvalidDeclaration(key, problem.rstrip("."), fix or "Correct it.") from None


def _build_intent(
    declaration: Declaration,
    version: str,
    runtime: IntentRuntime,
    older: Sequence[Intent],
    models: Mapping[str, Any] | None = None,
) -> WatchedIntent:
    """A wrapped tool is already validated, and brings what `_build_models` would build."""
    schema.require(declaration.summary.strip(), "summary", "is empty", "Say what the intent does.")
    if declaration.is_harmless and declaration.undo is None:
        stays = schema.UndoTable.model_validate({"note": _STAYS})
        declaration = declaration.model_copy(update={"undo": [stays]})
    with _errors_at_key("steps"):
        return WatchedIntent(
            declaration.name,
            summary=declaration.summary,
            **(models or _build_models(declaration, older)),
            target_kind=declaration.target_kind,
            exclusive=declaration.exclusive,
            erasable=declaration.erasable,
            plain_key=declaration.plain_key,
            steps=list(_build_steps(declaration)),
            checks=list(_build_checks(declaration, runtime)),
            connect=partial(SystemConnections, declaration, runtime),
            object_version=declaration.object_version and field_name(declaration.object_version),
            title=partial(_render_title, declaration) if declaration.title else None,
            noun=declaration.noun,
            past=declaration.past,
            messages=MESSAGES,
            version=version,
            older=tuple(older),
            watch=DeclaredWatch(declaration) if _needs_readings(declaration) else None,
            inverse=None if declaration.undo is None else DeclaredInverse(declaration),
            media=_media_arguments(declaration, is_wrapped=models is not None),
            undo_checks=[*_schema_check(declaration, until=None), *undo_warning_checks(declaration)],
        )


def _media_arguments(declaration: Declaration, *, is_wrapped: bool) -> MediaArguments | None:
    """Return None if the intent has no such argument, so that its frozen plans stay as they were."""
    pictures = declaration.arguments_of_type("picture")
    html = declaration.arguments_of_type("html")
    if not (pictures or html or declaration.limits or declaration.picture_hosts):
        return None
    from execution.intents.media import MediaArguments  # only such intents load this
    from server.intents.declared.limits import argument_limits
    from server.intents.declared.requests.media import upload_names

    return MediaArguments(
        pictures=pictures,
        html=html,
        is_wrapped=is_wrapped,
        illustrated=tuple(step.each_picture for step in declaration.steps if step.each_picture),
        uploads=tuple(upload_names(step) for step in declaration.steps if step.each_picture),
        hosts=tuple(declaration.picture_hosts),
        limits=lambda settings: argument_limits(declaration, settings_scope(declaration, settings)),
    )


def _needs_readings(declaration: Declaration) -> bool:
    can_be_compensated = all(step.compensation for step in declaration.steps)
    return declaration.compares_readings or (bool(declaration.reads) and can_be_compensated)


def _build_models(declaration: Declaration, older: Sequence[Intent]) -> dict[str, Any]:
    """Validate the declaration. Return the intent's models, and the options that name their fields."""
    fix = "Add key, naming the argument that identifies the object. Only an intent of harmless steps needs none."
    schema.require(declaration.key or declaration.is_harmless, "key", "is required", fix)
    used = validate_declaration(declaration)
    retired = [
        ("secrets" if name in secret_fields(model) else "settings", name)
        for model in filter(None, (each.settings for each in older))
        for name in model.model_fields
    ]
    return {
        "arguments": arguments_model(declaration),
        "key": tuple(map(field_name, declaration.key)),
        "target": tuple(map(field_name, declaration.target)),
        "settings": settings_model(declaration, used, retired),
    }


def _render_title(declaration: Declaration, args: BaseModel) -> str:
    try:
        return render_text(declaration.title or "", arguments_scope(args))
    except BadValue:
        return declaration.summary


def _build_steps(declaration: Declaration) -> Iterator[Step | Loop]:
    runs: list[list[schema.StepTable]] = []
    for table in declaration.steps:
        if table.same_loop:
            runs[-1].append(table)
        else:
            runs.append([table])
    for tables in runs:
        steps = [_build_step(declaration, table) for table in tables]
        if len(steps) > 1:
            yield _join_in_loop(steps)
        elif tables[0].each_picture:
            yield from _steps_for_pictures(tables[0], steps[0])
        else:
            yield steps[0]


def _join_in_loop(steps: Sequence[Step]) -> Loop:
    for_each, max_items = steps[0].for_each, steps[0].max_items
    assert for_each is not None and max_items is not None, "the declaration was validated"
    single = [replace(step, for_each=None, max_items=None) for step in steps]
    return Loop(single, for_each=for_each, max_items=max_items)


def _steps_for_pictures(table: schema.StepTable, step: Step) -> Iterator[Step]:
    """A saga's steps are fixed, so it has one for each possible picture, and a command plans those that it needs."""
    from server.intents.declared.requests.media import inline_uploads, upload_names  # only such intents load this

    @lru_cache(maxsize=1)
    def uploads_in(html: str) -> dict[str, str]:
        return inline_uploads(table, {"args": {table.each_picture: html}})

    def is_needed(name: str, args: BaseModel) -> bool:
        return name in uploads_in(str(arguments_scope(args)["args"].get(table.each_picture)))

    for number, name in enumerate(upload_names(table), start=1):
        yield replace(step, name=name, when=partial(is_needed, name), summary=f"{step.summary} ({number})")


def _build_step(declaration: Declaration, step: schema.StepTable) -> Step:
    undo = step.compensation
    when = None if step.is_decided_late else step.when
    with _errors_at_key(f"steps.{step.name}"):
        return Step(
            step.name,
            **DeclaredOperation(declaration, step, step).options(),
            compensation=Compensation(**DeclaredOperation(declaration, step, undo).options()) if undo else None,
            effect=Effect(step.effect.upper()) if step.effect else None,
            when=(lambda args: condition_holds(when, arguments_scope(args))) if when else None,
            run_if=_late_condition(declaration, step) if step.is_decided_late else None,
            for_each=field_name(step.for_each) if step.for_each else None,
            max_items=declaration.arguments[step.for_each].max_items if step.for_each else None,
            on_rejected=step.on_rejected,
            on_exhausted=step.on_exhausted,
            system=declaration.system_of(step),
            summary=step.summary or step.request or f"call the tool {step.tool}",
            manual=step.manual,
            harmless=step.harmless,
            lasting=step.lookup is None or step.lookup.lasting,
            lookup_needs_result=bool(step.results_in_lookup),
            waits=step.waits_for({each.name for each in declaration.steps}),
        )


def _late_condition(declaration: Declaration, step: schema.StepTable) -> partial[object]:
    condition = partial(_step_runs, declaration, step)
    condition.__doc__ = " ".join(str(step.when).split())  # approvers are shown it
    return condition


def _step_runs(declaration: Declaration, step: schema.StepTable, ctx: DeclaredContext) -> object:
    from server.intents.declared.flow import step_runs  # only such steps load this

    return step_runs(declaration, step, ctx)


def _schema_check(declaration: Declaration, until: str | None) -> Iterator[Check]:
    if any(call.tool for call, _, _ in declaration.calls()):
        yield Check(SCHEMA_CHANGED, partial(check_tools_unchanged, declaration), message=_TOOL_CHANGED, until=until)


def _build_checks(declaration: Declaration, runtime: IntentRuntime) -> Iterator[Check]:
    yield from _schema_check(declaration, until=declaration.steps[0].name)
    for check in declaration.checks:
        test = partial(run_check, declaration, check)
        with _errors_at_key(f"checks.{check.name}"):
            yield Check(check.name, test, message=check.message, on_failure=check.on_failure, until=check.until)
    if compared := current_check(declaration, reads=runtime.reads):
        yield compared
