"""The expression functions that decide what an undo compares, and whether a Git command can be undone.

Digests of their results are stored, so a function must keep returning the same value for the same input.
"""

import posixpath
import re
from collections.abc import Collection
from fnmatch import fnmatchcase
from typing import Any, Final

from jmespath.functions import Functions, signature

_COLOR: Final = re.compile(r"\x1b\[[0-9;]*m")
_TEMPORARY_FILE: Final = re.compile(r"(?<=[/\\])(git-blob-\w{6}(?=[/\\])|[A-Za-z0-9]{6}_)")
_LONG_STATUS: Final = re.compile(r"^(On branch |HEAD detached |Not currently on any branch|.*rebase in progress)", re.M)
_IN_PROGRESS: Final = re.compile(
    r"^(All conflicts fixed|You have unmerged paths|Unmerged paths:|You are currently (?!bisecting)"
    r"|You are in the middle of|.*(rebase|Cherry-pick currently|Revert currently) in progress)",
    re.M,
)
_ERRORS_BEFORE_ANY_CHANGE: Final = (
    r"validation errors? for",
    r"outside the (allowed )?repository",
    r"index\.lock",
    r"cannot start with",
    # git_add and git_commit
    r"No files provided",
    r"did not match any file",
    r"cmdline: git ls-files --stage",
    r"No changes staged for commit",
    # git_create_branch
    r"Invalid reference 'refs/heads/",
    r"already exists",
    r"(Is a directory|Not a directory|File exists|File name too long|Lock at).*[/\\]refs[/\\]+heads[/\\]",
    r"HEAD is detached, so",
    r"No item found with id",
    # git_checkout
    r"did not resolve to an object",
    r"would be (overwritten|removed) by checkout",
    r"you need to resolve your current index first",
    r"fatal: (reference is not a tree|Cannot switch branch to a non-commit)",
    r"fatal: '.*' is already (checked out|used by worktree) at",
)


class UndoFunctions(Functions):
    """Functions for the inverses of HTTP APIs and for the Git profile."""

    @signature({"types": ["object"]}, {"types": ["array-string"]}, {"types": ["array-string"]})
    def _func_own_fields(self, item: dict[str, Any], ignored: list[str], references: list[str]) -> dict[str, Any]:
        """Return what a deletion would lose: no ignored field at any depth, and only the IDs of other objects."""
        return {
            name: _ids_of(value) if name in references else _without_fields(value, ignored)
            for name, value in item.items()
            if name not in ignored
        }

    @signature(
        {"types": ["object"]}, {"types": ["array-string"]}, {"types": ["array-string"]}, {"types": ["array-string"]}
    )
    def _func_created_fields(
        self, item: dict[str, Any], ignored: list[str], references: list[str], maps: list[str]
    ) -> dict[str, Any]:
        """Like `own_fields`, but ignore nothing inside the `maps`, whose members can have any name."""
        own = _without_fields(item, ignored, maps)
        return {name: _ids_of(item[name]) if name in references else value for name, value in own.items()}

    @signature({"types": ["string"]})
    def _func_git_changed_nothing(self, error: str) -> bool:
        """Other errors can follow a change: a hook that fails after a commit, or one ignored file among others."""
        return any(re.search(pattern, error) for pattern in _ERRORS_BEFORE_ANY_CHANGE)

    @signature({"types": ["string"]})
    def _func_git_staged(self, text: str) -> str | None:
        """Return the output of `git diff --cached`, or null if there is none.

        An external diff program prints any text, which may name the temporary files that Git gave it.
        """
        diff = text.removeprefix("Staged changes:").strip("\n")
        return (diff if "diff --git" in diff else _TEMPORARY_FILE.sub("", diff)) or None

    @signature({"types": ["string"]})
    def _func_git_index(self, text: str) -> dict[str, Any]:
        """Return what the output of `git status` says about the index. Edits of the working tree do not change it."""
        status = _COLOR.sub("", text)
        unstaged = _section(status, "Changes not staged for commit")
        return {
            "is_understood": bool(_LONG_STATUS.search(status)),
            "has_commit": not re.search(r"^No commits yet", status, re.M),
            "is_sparse": bool(re.search(r"^You are in a sparse checkout", status, re.M)),
            "staged": _section(status, "Changes to be committed"),
            "unmerged": _section(status, "Unmerged paths"),
            "intended": [line for line in unstaged if line.startswith(("new file:", "renamed:", "copied:"))],
        }

    @signature({"types": ["array-string"]}, {"types": ["array-string"]}, {"types": ["string"]})
    def _func_git_lists(self, lines: list[str], paths: list[str], repository: str) -> bool:
        """Whether these lines of `git status` have a file for each of the paths, which may be folders or patterns."""
        files = [_unquoted(name) for line in lines for name in line.partition(":")[2].strip().split(" -> ")]
        wanted = (posixpath.relpath(posixpath.join(repository, path), repository) for path in paths)
        return all(any(_is_selected(file, path) for file in files) for path in wanted)

    @signature({"types": ["string"]})
    def _func_git_head(self, text: str) -> dict[str, Any]:
        """Return the branch or commit in the output of `git status`, and whether a merge or the like is unfinished."""
        status = _COLOR.sub("", text)
        found = re.search(r"^(?:On branch|HEAD detached at) (.+)$", status, re.M)
        return {"name": found and found[1], "is_busy": bool(_IN_PROGRESS.search(status))}


def _ids_of(value: Any) -> Any:
    if isinstance(value, list):
        return list(map(_ids_of, value))
    return value.get("id", value) if isinstance(value, dict) else value


def _without_fields(value: Any, names: Collection[str], whole: Collection[str] = ()) -> Any:
    if isinstance(value, list):
        return [_without_fields(member, names, whole) for member in value]
    if isinstance(value, dict):
        kept = {name: member for name, member in value.items() if name not in names}
        return {
            name: member if name in whole else _without_fields(member, names, whole) for name, member in kept.items()
        }
    return value


def _section(status: str, heading: str) -> list[str]:
    found = re.search(rf"^{heading}:\n((?:[ \t].*\n?)*)", status, re.M)
    return [line.strip() for line in found[1].split("\n") if line.startswith("\t")] if found else []


def _unquoted(name: str) -> str:
    """Git quotes an unusual file name, with C's escapes for its bytes."""
    if not name.startswith('"'):
        return name
    return name[1:-1].encode().decode("unicode_escape").encode("latin-1").decode(errors="replace")


def _is_selected(file: str, path: str) -> bool:
    return path in (".", file) or file.startswith(f"{path}/") or fnmatchcase(file, path)
