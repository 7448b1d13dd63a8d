"""Sphinx settings for the manual. Build it with `make docs`."""

import importlib
import json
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


# Documenting a pydantic model adds annotations to BaseModel, after which pydantic refuses to build some new models.
importlib.import_module("remit.testing")


def _link_changelog(app: Sphinx, page: str, source: list[str]) -> None:
    """Point links to the repository's changelog at the page that includes it."""
    source[0] = source[0].replace("../CHANGELOG.md)", "changelog.md)")


def _moves(app: Sphinx) -> Iterator[tuple[str, str, str]]:
    """Yield each former page, its section or "" for the whole page, and the present URL relative to that page."""
    for old, new in tomllib.loads(Path(app.srcdir, "redirects.toml").read_text("utf-8")).items():
        former, _, section = old.partition(".md")
        present, _, fragment = new.partition(".md")
        yield former, section, app.builder.get_relative_uri(former, present) + fragment


def _redirect_pages(app: Sphinx) -> Iterator[tuple[str, dict[str, str], str]]:
    """Yield a page at each former URL that leads to the present one."""
    for former, section, url in _moves(app):
        if not section:
            yield former, {"url": url}, "redirect.html"


def _redirect_sections(app: Sphinx, page: str, *_: object) -> None:
    """Lead a link to a section that has left this page to its present place. Only the browser sees a URL's fragment."""
    moved = {section: url for former, section, url in _moves(app) if former == page and section}
    if moved:
        script = f"{{ const url = {json.dumps(moved)}[location.hash]; if (url) location.replace(url); }}"
        app.add_js_file(None, body=script)


def setup(app: Sphinx) -> None:
    app.connect("source-read", _link_changelog)
    app.connect("html-collect-pages", _redirect_pages)
    app.connect("html-page-context", _redirect_sections)
