"""The expression functions that predict a write's result and work out its inverse."""

import ast
import json
import re
from typing import Any, Final

from jmespath.functions import Functions, signature

from adapters.upstream.responses import parse_json
from execution.core.events import canonical

_SAME_PATH_TWICE: Final = re.compile(r"diff --git a/(.+) b/\1")


class StateFunctions(Functions):
    """JMESPath cannot compare a list's items with an outer value, so the set operations are functions."""

    @signature({"types": ["array"]}, {"types": ["array", "null"]})
    def _func_without(self, items: list[Any], others: list[Any] | None) -> list[Any]:
        excluded = set(map(canonical, others or ()))
        return [item for item in items if canonical(item) not in excluded]

    @signature({"types": ["array"]}, {"types": ["array", "null"]})
    def _func_within(self, items: list[Any], others: list[Any] | None) -> list[Any]:
        included = set(map(canonical, others or ()))
        return [item for item in items if canonical(item) in included]

    @signature({"types": ["array-object"]}, {"types": ["array-string"]}, {"types": ["array"]})
    def _func_having(self, items: list[dict[str, Any]], fields: list[str], values: list[Any]) -> list[Any]:
        wanted = set(map(canonical, values))
        return [item for item in items if any(canonical(item.get(field)) in wanted for field in fields)]

    @signature({"types": ["array"]})
    def _func_pairs(self, groups: list[Any]) -> list[Any]:
        """Turn `[[name, [a, b]]]` into `[{name, value: a}, {name, value: b}]`."""
        return [{"name": name, "value": value} for name, values in groups for value in values]

    @signature({"types": ["object"]}, {"types": ["array-string"]})
    def _func_omit(self, table: dict[str, Any], names: list[str]) -> dict[str, Any]:
        return {name: value for name, value in table.items() if name not in names}

    @signature({"types": ["object"]}, {"types": ["string"]})
    def _func_dns_record(self, record: dict[str, Any], zone: str) -> dict[str, Any]:
        from execution.text.dns_records import normalized_record  # only some files use it

        return normalized_record(record, zone)

    @signature({"types": ["string"]})
    def _func_current_tab_urls(self, text: str) -> list[str]:
        from execution.text.browser_tabs import current_tab_urls  # only some files use it

        return current_tab_urls(text)

    @signature({"types": ["object"]})
    def _func_without_nulls(self, table: dict[str, Any]) -> dict[str, Any]:
        return {name: value for name, value in table.items() if value is not None}

    @signature({"types": ["array"]}, {"types": []}, {"types": ["number"]})
    def _func_removed(self, items: list[Any], unwanted: Any, count: float) -> list[Any]:
        """Remove the first `count` occurrences of a value: the last ones if it is negative, and all if it is zero."""
        found = [index for index, item in enumerate(items) if item == unwanted]
        gone = set(found[: int(count)] if count > 0 else found[int(count) :])
        return [item for index, item in enumerate(items) if index not in gone]

    @signature({"types": ["string"]})
    def _func_from_json(self, text: str) -> Any:
        return parse_json(text)

    @signature({"types": []})
    def _func_python_json(self, value: Any) -> str:
        """Write JSON as a server in Python does by default: in ASCII, with a space after each comma and colon."""
        return json.dumps(value)

    @signature({"types": ["string"]})
    def _func_from_python(self, text: str) -> Any:
        """Parse a value that a server has printed in Python's notation. Null unless JSON can express it."""
        try:
            return json.loads(json.dumps(ast.literal_eval(text), allow_nan=False))
        except ValueError, TypeError, SyntaxError, RecursionError, MemoryError:
            return None

    @signature({"types": ["string"]}, {"types": ["string"]}, {"types": ["string"]})
    def _func_replace(self, text: str, old: str, new: str) -> str:
        return text.replace(old, new)

    @signature({"types": ["string"]}, {"types": ["array"]})
    def _func_edited(self, text: str, edits: list[Any]) -> str | None:
        """Replace the first occurrence of each `[old, new]` in turn. Null if one does not occur."""
        for old, new in edits:
            if old not in text:
                return None
            text = text.replace(old, new, 1)
        return text

    @signature({"types": ["string"]}, {"types": ["array-object"]})
    def _func_file_edited(self, text: str, edits: list[dict[str, str]]) -> str | None:
        """Apply the `edits` of the filesystem server's `edit_file`. Null if one finds nothing to replace."""
        from server.intents.declared.functions.file_edits import apply_file_edits  # only workers get here

        if not all(isinstance(edit.get(key), str) for edit in edits for key in ("oldText", "newText")):
            return None
        return apply_file_edits(text, edits)

    @signature({"types": ["string"]}, {"types": ["string", "null"]})
    def _func_git_changed_paths(self, repository: str, diff: str | None) -> list[str]:
        """Return the files in the output of `git diff`, or the whole repository if it does not name them plainly."""
        root = repository.rstrip("/")
        headers = [line for line in (diff or "").split("\n") if line.startswith("diff --git ")]
        found = [_SAME_PATH_TWICE.fullmatch(header) for header in headers]
        is_empty = diff is not None and not diff.partition("\n")[2].strip()  # the first line is the server's heading
        if not all(found) or not (found or is_empty):
            return [root]
        return [f"{root}/{each[1]}" for each in found if each]

    @signature({"types": ["string"]})
    def _func_dirname(self, path: str) -> str:
        """Keep the last separator, so that `dirname` and `basename` can be joined."""
        trimmed = path.rstrip("/\\")
        return trimmed[: max(trimmed.rfind("/"), trimmed.rfind("\\")) + 1]
