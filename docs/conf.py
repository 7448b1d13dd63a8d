"""Sphinx settings for the manual. Build it with `make docs`."""

import tomllib
from collections.abc import Iterator
from pathlib import Path

from sphinx.application import Sphinx

project = "Remit"
release = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text("utf-8"))["project"]["version"]
extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.napoleon", "sphinxcontrib.mermaid"]

html_theme = "furo"
html_title = f"Remit {release}"
templates_path = ["_templates"]
html_show_copyright = False
html_copy_source = False
smartquotes = False  # they would turn the two hyphens of an option into a dash
suppress_warnings = ["misc.highlighting_failure"]  # Pygments has no lexer for HAProxy

myst_heading_anchors = 3
myst_fence_as_directive = ["mermaid"]

default_role = "literal"  # docstrings mark code with single backticks
autodoc_member_order = "bysource"
napoleon_use_ivar = True
python_maximum_signature_line_length = 100
toc_object_entries_show_parents = "hide"


def _link_changelog(app: Sphinx, page: str, source: list[str]) -> None:
    """Point links to the repository's changelog at the page that includes it."""
    source[0] = source[0].replace("../CHANGELOG.md)", "changelog.md)")


def _redirects(app: Sphinx) -> Iterator[tuple[str, dict[str, str], str]]:
    """Yield a page at each former URL that leads to the present one."""
    for old, new in tomllib.loads(Path(app.srcdir, "redirects.toml").read_text("utf-8")).items():
        former = old.removesuffix(".md")
        present, _, fragment = new.partition(".md")
        yield former, {"url": app.builder.get_relative_uri(former, present) + fragment}, "redirect.html"


def setup(app: Sphinx) -> None:
    app.connect("source-read", _link_changelog)
    app.connect("html-collect-pages", _redirects)
