"""What the repository's tests about itself look at: tracked files, parsed modules, comments."""

import ast
import functools
import io
import re
import subprocess
import tokenize
from collections.abc import Iterator
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[2]
PRODUCT: Final = ("remit", "server", "capabilities", "execution", "adapters", "_remit")
Function = ast.FunctionDef | ast.AsyncFunctionDef


@functools.cache
def files() -> tuple[str, ...]:
    """Paths of what is, or is about to be, under version control."""
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    listed = subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout.splitlines()
    return tuple(sorted({path for path in listed if (ROOT / path).is_file()}))


def modules(*tops: str) -> tuple[str, ...]:
    """Python files below the top-level folders `tops`."""
    return tuple(path for path in files() if path.endswith(".py") and path.split("/")[0] in tops)


def documents() -> list[str]:
    """The Markdown files at the top, and the pages of the manual."""
    return [
        "README.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        *(path for path in files() if path.startswith("docs/") and path.endswith(".md")),
    ]


def anchors(page: Path) -> list[str]:
    """The fragments with which a link can name the headings of a Markdown file."""
    headings = re.findall(r"^#+ (.*)", page.read_text(), re.MULTILINE)
    return [re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings]


def text(path: str) -> str:
    return (ROOT / path).read_text(encoding="utf-8", errors="replace")


@functools.cache
def parsed(path: str) -> ast.Module:
    return ast.parse(text(path), filename=path)


@functools.cache
def nodes(path: str) -> tuple[ast.AST, ...]:
    """Every node of a module. Walking a tree takes as long as parsing it."""
    return tuple(ast.walk(parsed(path)))


def functions(path: str) -> Iterator[Function]:
    return (node for node in nodes(path) if isinstance(node, Function))


def comments(path: str) -> Iterator[tuple[int, str]]:
    """(line, comment) for each comment; strings that look like one do not count."""
    for token in tokenize.generate_tokens(io.StringIO(text(path)).readline):
        if token.type == tokenize.COMMENT:
            yield token.start[0], token.string


def dotted(node: ast.expr) -> str:
    """`a.b.c` of such an expression, else the empty string."""
    match node:
        case ast.Name(id=name):
            return name
        case ast.Attribute(value=value, attr=attribute) if prefix := dotted(value):
            return f"{prefix}.{attribute}"
        case _:
            return ""
