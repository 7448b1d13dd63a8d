"""The pairs that an operator chooses, with `--pair PATTERN=READ` or in an answer."""

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final

from server.intents.declared.schema import suggest_spelling
from server.intents.profiles.applying import pair_hash
from server.intents.profiles.arguments import pairs_of
from server.intents.wrapped.file import PREVIEWS_ONLY
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.choices import ToolChoice, matching_choices
from server.setup.wrapping.pairing.arguments import Argument, Table, arguments_of
from server.setup.wrapping.pairing.changes import TableChange
from server.setup.wrapping.pairing.fitting import Fit, Fitter
from server.setup.wrapping.pairing.gaps import is_chosen, is_open, is_plain_read, own_preview_keys
from server.setup.wrapping.source import literal_template, name_list

_ARGUMENT: Final = r'\s*([^\s=,()]+)\s*=\s*("(?:[^"\\]|\\.)*"|[^\s,()"]*)\s*(?:,|$)'
_CHOICE: Final = re.compile(r"([^=()]+)=\s*(?:([^\s=(),]+)\s*(?:\((.*)\))?)?\s*")
_EXAMPLE: Final = "Write it like 'edit_*=get_note', or like 'move_note=get_note(path=source)'."


@dataclass(frozen=True)
class PairChoice:
    """`patterns` are separated by commas. Without a `read`, their pairs are removed. `arguments` are as typed."""

    patterns: str
    read: str
    arguments: tuple[tuple[str, str], ...] = ()

    @classmethod
    def parse(cls, text: str) -> PairChoice:
        """Raises CommandFailed."""
        match = _CHOICE.fullmatch(text)
        if match is None or re.sub(_ARGUMENT, "", match[3] or "").strip():
            raise usage_error(f'The pair "{text}" is malformed.', _EXAMPLE)
        return cls(match[1].strip(), match[2] or "", tuple(re.findall(_ARGUMENT, match[3] or "")))


def chosen_changes(
    tables: Mapping[str, Table], found: Sequence[ToolChoice], choices: Sequence[PairChoice]
) -> dict[str, TableChange]:
    """An exact name wins over a wildcard, and otherwise the later choice does. Raises CommandFailed."""
    fitter = Fitter(tables)
    by_wildcard: dict[str, TableChange] = {}
    by_name: dict[str, TableChange] = {}
    for given in choices:
        choice = replace(given, read=given.read and _checked_read(given.read, tables, found))
        for pattern in choice.patterns.split(","):
            names = [tool.name for _, tool in matching_choices(found, "pair", [pattern])]
            if re.search(r"[*?[]", pattern):
                by_wildcard |= _wildcard_changes(fitter, pattern, names, choice)
            else:
                by_name |= {name: _named_change(fitter, name, choice) for name in names}
    changes = by_wildcard | by_name
    return changes | _preview_only_changes(tables, changes)


def _checked_read(given: str, tables: Mapping[str, Table], found: Sequence[ToolChoice]) -> str:
    """Return the name of its table. It will run before any approval, with arguments that an agent has chosen."""
    name = given if given in tables else next((each.name for each in found if each.upstream_name == given), None)
    if name is None:
        raise usage_error(f'There is no read "{given}".', suggest_spelling(given, tables))
    mode = tables[name]["mode"]
    if mode == "read" or (mode == "off" and is_plain_read(name, tables[name])):
        return name
    state = "needs approval" if mode == "ask" else "is off, and may do more than read"
    fix = f"If it changes nothing and agents may call it without approval, add --read {name}."
    raise usage_error(f"{name} {state}, so it cannot run for a preview.", fix)


def _named_change(fitter: Fitter, name: str, choice: PairChoice) -> TableChange:
    table = fitter.tables[name]
    if not choice.read:
        return _removal(table)
    if table["mode"] != "ask":
        fix = f"Name the write first, as in WRITE=READ. To make it ask for approval, add --ask {name}."
        raise usage_error(f"{name} has the mode {table['mode']}, so it has no approval page.", fix)
    if keys := own_preview_keys(table):
        problem = f"{name} has its own {' and '.join(keys)}, which would take the place of a pair."
        raise usage_error(problem, "Remove that from its table first.")
    fit = _fit(fitter, name, choice)
    if fit is None or fit.missing:
        has = name_list(list(_arguments_by_name(table)), 20) or "none"
        wanted = fit.missing[0] if fit else choice.arguments[0][0]
        problem = f'has no argument for "{wanted}" of' if fit else "lacks an argument that you named for"
        fix = f"Write '{name}={choice.read}({wanted}=ARGUMENT)', or give a text in double quotes. Its arguments: {has}."
        raise usage_error(f"{name} {problem} {choice.read}.", fix)
    return _pairing(table, fit)


def _wildcard_changes(fitter: Fitter, pattern: str, names: Sequence[str], choice: PairChoice) -> dict[str, TableChange]:
    """A wildcard replaces only chosen pairs, because the others can also give a diff and an undo."""
    tables = fitter.tables
    if not choice.read:
        return {name: _removal(tables[name]) for name in names if is_chosen(tables[name])}
    changes = {}
    for name in names:
        if not (is_open(name, tables[name]) or is_chosen(tables[name])):
            continue
        fit = _fit(fitter, name, choice)
        if fit and not fit.missing:
            changes[name] = _pairing(tables[name], fit)
    if not changes:
        problem = f'"{pattern}" matches no write that lacks a preview and has the arguments of {choice.read}.'
        raise usage_error(problem, "Give a tool's exact name to replace its pair, or to see which argument it lacks.")
    return changes


def _fit(fitter: Fitter, write: str, choice: PairChoice) -> Fit | None:
    """Return None if the choice names an argument that the write does not have."""
    fit = fitter.fit(write, choice.read)
    known = [each.path[-1] for each in fit.read.arguments]
    sources = _arguments_by_name(fitter.tables[write])
    values = dict(fit.values)
    for name, typed in choice.arguments:
        if name not in known:
            raise usage_error(f'{choice.read} has no argument "{name}".', suggest_spelling(name, known))
        if not typed:
            values.pop(name, None)
            continue
        values[name] = sources.get(typed) or _constant(typed)
        if values[name] is None:
            return None
    return replace(fit, values=values)


def _arguments_by_name(table: Table) -> dict[str, Argument]:
    own = arguments_of(table)
    members = [member for each in own for member in arguments_of(table, each.path[0])]
    return {".".join(each.path): each for each in (*own, *members)}


def _constant(typed: str) -> Any:
    """Return a text, a number or a flag, and None for anything else."""
    if re.fullmatch(r'".*"|true|false|-?[\d.]{1,18}', typed):
        with suppress(ValueError):
            value = json.loads(typed)
            return literal_template(value) if isinstance(value, str) else value
    return None


def _pairing(table: Table, fit: Fit) -> TableChange:
    """Without `pair_hash`, the pair is the operator's, and no later guess replaces it."""
    pair = fit.pair()
    if is_chosen(table) and table["pair"]["read"] == pair["read"]:
        pair = table["pair"] | pair  # what the operator has added, such as `ignore`, still holds for the same read
    return TableChange({"pair": pair}, ["pair", "pair_hash"])


def _removal(table: Table) -> TableChange:
    """A hash without a pair keeps later runs from guessing one."""
    if not pairs_of(table):
        return TableChange({})
    return TableChange({"pair_hash": pair_hash(table["pair"])}, ["pair"])


def _preview_only_changes(tables: Mapping[str, Table], changes: Mapping[str, TableChange]) -> dict[str, TableChange]:
    """A read that is off serves previews from when it is chosen until its last pair is gone."""
    chosen = {pair["read"] for change in changes.values() for pair in pairs_of(change.added)}
    kept = {pair.get("read") for name, table in tables.items() if name not in changes for pair in pairs_of(table)}
    found = {}
    for name, table in tables.items():
        if table["mode"] == "off" and name in chosen:
            found[name] = TableChange({PREVIEWS_ONLY: True})
        elif PREVIEWS_ONLY in table and name not in kept:
            found[name] = TableChange({}, [PREVIEWS_ONLY])
    return found
