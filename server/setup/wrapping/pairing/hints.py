"""Finds the `remit wrap` command that gives a write a preview."""

import shlex
import tomllib
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from execution.text.plurals import list_first
from server.intents.profiles.applying import MARKER, has_guessed_pair
from server.intents.profiles.arguments import pairs_of
from server.setup.wrapping.pairing.arguments import Table
from server.setup.wrapping.pairing.changes import pair_changes
from server.setup.wrapping.pairing.fitting import Fitter, fitting_reads
from server.setup.wrapping.pairing.gaps import Gaps, is_open, own_preview_keys
from server.setup.wrapping.pairing.unoffered import tables_for_pairing

_READS_MAX: Final = 4
_HINTS_KEPT_MAX: Final = 64
_RELOAD: Final = "Then run `remit up`, so that Remit loads the change. This applies to later proposals."


@dataclass(frozen=True, slots=True)
class PreviewHint:
    """`text` introduces the command, and `remark` follows it."""

    text: str
    command: str
    remark: str


@lru_cache(maxsize=_HINTS_KEPT_MAX)
def hint_for(file_text: str, write: str, *, read_has_failed: bool) -> PreviewHint | None:
    """Return None if a profile or the operator has decided about the write, or if it has a preview by now."""
    file = tomllib.loads(file_text)
    tables = tables_for_pairing(file)
    table = tables.get(write)
    if table is None or table["mode"] != "ask" or MARKER in table or own_preview_keys(table):
        return None
    gaps = Gaps(tables)
    if is_open(write, table) and not gaps.may_replace(write):  # setup does not ask about it either
        if not _chosen_for_others(tables, fitting_reads(tables, write)):
            return None
        text = f"If `{write}` replaces something despite its name, an operator can name the read that shows it:"
    elif is_open(write, table):
        text = f"To get a preview for `{write}`, an operator can name the read that shows what it changes:"
    elif read_has_failed and has_guessed_pair(table):
        text = f"If calls of `{write}` keep lacking a preview, an operator can have a read's response shown as it is:"
    else:
        return None

    options, remarks = _options_and_remarks(tables, gaps, write)
    command = shlex.join(["remit", "wrap", file["name"], *options])
    return PreviewHint(text, command, " ".join([*remarks, _RELOAD]))


def _options_and_remarks(tables: dict[str, Table], gaps: Gaps, write: str) -> tuple[list[str], list[str]]:
    if off_read := gaps.off_reads.get(write):
        return ["--pair", f"{write}={off_read}"], [f"`{off_read}` stays off for agents."]
    if reads := fitting_reads(tables, write):
        if likely := _chosen_for_others(tables, reads) or Fitter(tables).likely_read(write):
            return ["--pair", f"{write}={likely}"], _alternatives(reads, likely)
        return ["--pair", f"{write}=READ"], [_open_choice(reads)]

    unmarked = {name: {**tables[name], "mode": "read"} for name in gaps.unmarked_reads}
    reads = fitting_reads(tables | unmarked, write)
    if not reads:
        advice = "Remit found no read for this call. Fill in a read, its argument, and the call's argument for that."
        return ["--pair", f"{write}=READ(ARGUMENT=SOURCE)"], [advice]
    if _would_be_guessed(tables, write, reads[0]):  # such a pair can also give a diff and an undo
        return ["--read", reads[0]], [_caution(reads[0])]
    if likely := Fitter(tables | unmarked).likely_read(write):
        return ["--read", likely, "--pair", f"{write}={likely}"], [_caution(likely), *_alternatives(reads, likely)]
    return ["--read", "READ", "--pair", f"{write}=READ"], [_open_choice(reads), _caution("READ")]


def _chosen_for_others(tables: dict[str, Table], reads: list[str]) -> str | None:
    """Return the first of these reads that the operator has chosen for some write."""
    pairs = (pair for table in tables.values() if table["mode"] == "ask" for pair in pairs_of(table))
    chosen = {pair["read"] for pair in pairs if pair.get("raw")}
    return next((read for read in reads if read in chosen), None)


def _caution(read: str) -> str:
    return f"`{read}` then runs without approval, so check that it only reads."


def _open_choice(reads: list[str]) -> str:
    names = list_first([f"`{name}`" for name in reads], _READS_MAX)
    return f"Replace READ with that read. The call's arguments fit {names}, which may show something else."


def _would_be_guessed(tables: dict[str, Table], write: str, read: str) -> bool:
    change = pair_changes(tables, also_read=[read]).get(write)
    return change is not None and any(pair["action"] in ("update", "delete") for pair in pairs_of(change.added))


def _alternatives(reads: list[str], chosen: str) -> list[str]:
    others = [f"`{name}`" for name in reads if name != chosen]
    remarks = [f"`{chosen}` is a guess, so check that it shows what the call changes."]
    if others:
        remarks.append(f"The call's arguments also fit {list_first(others, _READS_MAX)}.")
    return remarks
