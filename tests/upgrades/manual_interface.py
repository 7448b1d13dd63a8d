"""Reads what a release's manual shows. Only that is public."""

import functools
import io
import re
import subprocess
import tarfile
import tomllib

from tests.repo.tree import ROOT
from tests.support.availability import unavailable

KEY_PAGES = ("configuration", "intent-keys")


@functools.cache
def _files_at(commit):
    command = ["git", "archive", commit, "README.md", "pyproject.toml", ":(glob)docs/**/*.md"]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True)
    if archive.returncode:
        unavailable(f"commit {commit} is not in this clone; run `git fetch --unshallow`")
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
        return {file.name: files.extractfile(file).read().decode() for file in files if file.isfile()}


def version_at(commit):
    return tomllib.loads(_files_at(commit)["pyproject.toml"])["project"]["version"]


def reference_at(commit, page):
    return _files_at(commit)[f"docs/reference/{page}.md"]


def manual_at(commit):
    return "\n".join(text for name, text in _files_at(commit).items() if name.endswith(".md"))


def code_in(text):
    """Return the code blocks and the code spans of a Markdown text."""
    return "\n".join(re.findall(r"(?ms)^ *```.*?^ *```|`[^`\n]+`", text))


def words_in_code(text):
    return set(re.findall(r"\w+", code_in(text)))


def sections_of(page):
    return dict(re.findall(r"(?ms)^## ([^\n]+)\n(.*?)(?=^## |\Z)", page))


def names_in_tables(text):
    """Return the code spans in the first column."""
    cells = re.findall(r"(?m)^\| (`.*?) \|", text)
    return re.findall(r"`([^`]+)`", " ".join(cells))


def python_targets(page):
    """Return the modules and definitions that Sphinx renders on the page of the Python API."""
    return re.findall(r"(?m)^\.\. auto\w+:: ([\w.]+)", page)


def error_codes(page):
    return set(names_in_tables(page))


def configuration_keys(page):
    """Return each key after the heading of its table, as in `[backup] kept`, including those that a table inherits."""
    sections = {heading.replace("`", ""): text for heading, text in sections_of(page).items()}
    by_anchor = {re.sub(r"[^\w -]", "", name).lower().replace(" ", "-"): text for name, text in sections.items()}

    def keys(text):
        yield from names_in_tables(text)
        for sentence in re.findall(r"(?m)^It also takes .*", text):
            for anchor in re.findall(r"\(#([\w-]+)\)", sentence):
                yield from keys(by_anchor[anchor])

    return {f"{name} {key}" for name, text in sections.items() for key in keys(text)}


def command_lines(manual, page):
    """Yield what follows `remit` in the manual's examples, and each command of the reference with its options."""
    for span, line in re.findall(r"(?m)`remit ([^`]+)`|^(?:\$ )?remit ([^#\n]+)", manual):
        yield (span or line).partition(" -- ")[0]
    for heading, text in sections_of(page).items():
        if command := re.fullmatch("`remit (.+)`", heading):
            shared = re.findall(r"(?m)^\[Shared arguments\].*", text)
            options = re.findall(r"--[a-z][a-z-]*", " ".join([*names_in_tables(text), *shared]))
            signer = ["--operator", "--operator-key"] if "*Signed.*" in text else []
            yield " ".join([command[1], *options, *signer])


def url_paths(manual):
    """Return whatever may be a route. Most are those of other systems, or files."""
    return set(re.findall(r"""(?:https?://[^/\s]+|[\s`"])(/[\w.-][\w./-]*)""", code_in(manual)))
