"""Git object SHAs, compared with those that Git computes."""

import os
import subprocess
from pathlib import Path

import pytest

from adapters.github.git_objects import (
    Commit,
    CommitAuthor,
    TreeEntry,
    blob_sha,
    commit_message,
    marker_in_commit,
    parent_folders,
    tree_sha_with_files,
)

ANNA = CommitAuthor(name="Anna Ä", email="anna@example.test")
AT_S = 1_700_000_000
FILES = {
    "remit/blog/a/v1/source.md": "# Hé\r\nllo 🎉",
    "remit/blog/a/v1/content.html": "<p>x</p>\n",
    "remit/blog/a.b/v1/metadata.json": "{}",
}
STANDING = {
    "README.md": "read me\n",
    "remit.txt": "a file beside the folder\n",
    "remit/blog/a/v0/source.md": "before\n",
}


def git(folder: Path, *words: str, given: str | None = None) -> str:
    identity = {f"GIT_{who}_{what}": value for who in ("AUTHOR", "COMMITTER") for what, value in signed().items()}
    done = subprocess.run(
        ["git", *words],
        cwd=folder,
        input=given,
        capture_output=True,
        check=True,
        text=True,
        env={"PATH": os.environ["PATH"], "HOME": str(folder), "GIT_CONFIG_NOSYSTEM": "1", **identity},
    )
    return done.stdout.strip()


def signed() -> dict[str, str]:
    return {"NAME": ANNA.name, "EMAIL": ANNA.email, "DATE": f"{AT_S} +0000"}


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    git(tmp_path, "init", "--quiet", "--initial-branch=main")
    add(tmp_path, STANDING)
    git(tmp_path, "commit", "--quiet", "--message=before")
    return tmp_path


def add(repository: Path, files: dict[str, str]) -> None:
    for path, content in files.items():
        (repository / path).parent.mkdir(parents=True, exist_ok=True)
        (repository / path).write_bytes(content.encode())
    git(repository, "-c", "core.autocrlf=false", "add", "--all")


def folders(repository: Path) -> dict[str, tuple[TreeEntry, ...]]:
    found = {}
    for folder in parent_folders(FILES):
        listed = git(repository, "ls-tree", f"HEAD:{folder}") if (repository / folder).is_dir() else ""
        rows = [line.partition("\t") for line in listed.splitlines()]
        found[folder] = tuple(
            TreeEntry(name=name, mode=head.split(" ")[0], sha=head.split(" ")[2]) for head, _, name in rows
        )
    return found


def test_blob_sha_matches_git(repository: Path) -> None:
    for content in FILES.values():
        assert blob_sha(content) == git(repository, "hash-object", "--stdin", given=content)


def test_tree_sha_with_existing_files_matches_git(repository: Path) -> None:
    before = folders(repository)
    add(repository, FILES)
    assert tree_sha_with_files(before, FILES) == git(repository, "write-tree")


def test_tree_sha_in_an_empty_repository_matches_git(tmp_path: Path) -> None:
    git(tmp_path, "init", "--quiet")
    add(tmp_path, FILES)
    assert tree_sha_with_files({}, FILES) == git(tmp_path, "write-tree")


@pytest.mark.parametrize(("end", "which"), [("", 0), ("\n", 1)])
def test_commit_sha_matches_git_with_or_without_a_trailing_newline(repository: Path, end: str, which: int) -> None:
    tree, parent = git(repository, "write-tree"), git(repository, "rev-parse", "HEAD")
    message = commit_message("Archive a", "m" * 24, "h" * 64)
    commit = Commit(tree=tree, parent=parent, identity=ANNA, at_s=AT_S, message=message)
    text = f"tree {tree}\nparent {parent}\nauthor {ANNA.line(AT_S)}\ncommitter {ANNA.line(AT_S)}\n\n{message}{end}"
    assert commit.possible_shas()[which] == git(repository, "hash-object", "-t", "commit", "--stdin", given=text)
    if end:
        assert commit.possible_shas()[which] == git(repository, "commit-tree", tree, "-p", parent, "-m", message)


def test_parent_folders_are_listed_outermost_first() -> None:
    assert parent_folders(["a/b/c", "a/d"]) == ("", "a", "a/b")


@pytest.mark.parametrize(
    ("message", "found"),
    [
        (commit_message("Archive a", "abc", "h"), "abc"),
        (commit_message("Archive a", "abc", "h") + "\n", "abc"),
        ("Remit-Marker: abc\n\nnot in the last paragraph", ""),
        ("Archive a\n\nRemit-Marker: abc\nRemit-Marker: abd", ""),
        ("Archive a", ""),
        ("", ""),
    ],
)
def test_marker_is_read_only_from_commit_trailers(message: str, found: str) -> None:
    assert marker_in_commit(message) == found
