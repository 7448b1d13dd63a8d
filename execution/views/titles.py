"""The short title by which people and agents know a command, and the warning about arguments that it leaves out."""

from __future__ import annotations

import unicodedata
from collections.abc import Mapping, Sequence
from typing import Any, Final

from execution.core._calls.attachments import full_params, full_receipt
from execution.core._calls.check_fields import TITLE_FIELD as TITLE_FIELD
from execution.core._calls.check_fields import PreviewData
from execution.core._calls.tools import wrapped_tool_name
from execution.core._editor_changes import corrected_title
from execution.core.command import SagaState, parse_receipt
from execution.core.identity import ARTICLE
from execution.core.states import CommandKind
from execution.text._plurals import and_more

TITLE_CHARS_MAX: Final = 100
SPOKEN_CHARS_MAX: Final = 80
"""For a title inside a sentence."""
UNDO_PREFIX: Final = "Undo: "
_NAMES_SHOWN_MAX: Final = 5
_NAME_CHARS_MAX: Final = 40


def article_verb(saga: SagaState) -> str:
    """Say what a command does to its article, such as `Undo the edit of`."""
    plan = full_params(saga).get("plan", {})
    if plan.get("undoes"):
        return f"Undo the {undone_noun(plan)} of"
    if "WITHDRAW" in saga.root.command_type:
        return "Withdraw"
    return "Edit" if plan.get("edit") else "Publish"


def command_title(saga: SagaState) -> str:
    """Return one short line that names the change. After an erasure, it names only the kind of change."""
    root = saga.root
    plan = full_params(saga).get("plan", {}) if root.params else {}
    title = shorten_title(str(corrected_title(saga) or _title_from_check(saga) or plan.get("title") or ""))
    if root.object_kind == ARTICLE:
        verb = article_verb(saga)
        return f'{verb} "{title}"' if title else f"{verb} {root.object_id}"
    if title:
        return title
    if tool := wrapped_tool_name(root.command_type):
        return tool.replace("_", " ").strip().capitalize()
    return shorten_title(f"{root.object_kind.replace('_', ' ').capitalize()} {plan.get('key_label') or root.object_id}")


def undone_noun(plan: Mapping[str, Any]) -> str:
    """Name what an article's undo reverses, given the undo's frozen plan."""
    edit = plan.get("edit")
    return "edit" if edit and "guards" not in edit and "status" not in plan["named"] else "publication"


def _title_from_check(saga: SagaState) -> object:
    receipts = (row.receipt for row in saga.members if row.receipt and row.kind is CommandKind.GATE)
    titles = (PreviewData.of(full_receipt(saga, parse_receipt(receipt)).data).title for receipt in receipts)
    return next(filter(None, titles), None)


def shorten_title(title: str, chars_max: int = TITLE_CHARS_MAX) -> str:
    """Fit text on one line, without invisible characters. Both ends are kept, because paths differ at either."""
    if len(title) > 20 * chars_max:
        title = title[: 10 * chars_max] + title[-10 * chars_max :]
    visible = "".join(" " if unicodedata.category(each) in ("Cc", "Cf") else each for each in title)
    line, tail = " ".join(visible.split()).rstrip("."), chars_max // 3
    return line if len(line) <= chars_max else f"{line[: chars_max - tail - 1]}…{line[-tail:]}"


def undeclared_warning(paths: Sequence[str]) -> str:
    """Warn that a call has arguments which its tool does not declare. Returns an empty string if it has none."""
    if not paths:
        return ""
    names = ", ".join(f"`{shorten_title(path, _NAME_CHARS_MAX)}`" for path in paths[:_NAMES_SHOWN_MAX])
    more = and_more(len(paths) - _NAMES_SHOWN_MAX)
    noun, pronoun = ("argument", "it") if len(paths) == 1 else ("arguments", "them")
    effect = f"it will probably ignore {pronoun} and really make the change"
    return f"The tool does not declare the {noun} {names}{more}, so {effect}."


def quoted_title(title: str) -> str:
    """Return the title in quotation marks, which it cannot close itself."""
    inner = title.replace('"', "'")
    return f'"{inner}"'
