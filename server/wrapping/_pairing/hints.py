"""Finds the `remit wrap` command that gives a write a preview."""

from __future__ import annotations

import shlex
import tomllib
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from execution.text._plurals import list_first
from server.intents._profiles import MARKER, has_guessed_pair
from server.wrapping._pairing.fitting import fitting_reads
from server.wrapping._pairing.gaps import Gaps, is_open, own_preview_keys
from server.wrapping._pairing.unoffered import tables_for_pairing

_READS_MAX: Final = 4
_HINTS_KEPT_MAX: Final = 64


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
    if is_open(write, table):
        text = f"To get a preview for `{write}`, an operator can name the read that shows what it changes:"
    elif read_has_failed and has_guessed_pair(table):
        text = f"If calls of `{write}` keep lacking a preview, an operator can have a read's response shown as it is:"
    else:
        return None

    gaps = Gaps(tables)
    options = []
    remarks = []
    if write in gaps.off_reads:
        reads = [gaps.off_reads[write]]
        remarks.append(f"`{reads[0]}` stays off for agents.")
    elif not (reads := fitting_reads(tables, write)):
        unmarked = {name: {**tables[name], "mode": "read"} for name in gaps.unmarked_reads}
        if reads := fitting_reads(tables | unmarked, write):
            options = ["--read", reads[0]]
            remarks.append(f"`{reads[0]}` then runs without approval, so check that it only reads.")

    if not reads:
        remarks.append("No read takes this call's arguments. Fill in one, its ARGUMENT, and the call's as SOURCE.")
    elif others := [f"`{name}`" for name in reads[1:]]:
        remarks.append(f"The call's arguments also fit {list_first(others, _READS_MAX)}.")
    remarks.append("This applies to later proposals.")
    read = reads[0] if reads else "READ(ARGUMENT=SOURCE)"
    command = shlex.join(["remit", "wrap", file["name"], *options, "--pair", f"{write}={read}"])
    return PreviewHint(text, command, " ".join(remarks))
