"""Decide whether a post's HTML is known to run no script in WordPress's editor.

The editor shows the stored source, and not the site's rendering of it, so more is inert there than in a theme's
preview. Each further kind is replaced here with harmless markup, and the result must pass the preview's rule. Add a
kind only after a script in that place has stayed inert in `tests/server/console/test_inert_drafts_browser.py`.

Shortcodes are not among them, because the classic editor and the Classic block show the output of some.
"""

import re
from collections.abc import Sequence
from typing import Final

from execution.articles.text.reading.harmless import PLAIN_TAG, is_harmless_source
from execution.text.html_tokens import HtmlTag, tokenize_with_source

_VIDEO_URL: Final = (
    r"https://(?:(?:www\.)?youtube\.com/watch\?v=[\w-]{6,20}+|youtu\.be/[\w-]{6,20}+|vimeo\.com/\d{1,12}+)"
    r"(?>(?:\?|&amp;|&|\\u0026)(?:t|si)=[\w-]{1,32}+)*+"
)
_VIDEO_CLASSES: Final = r"(?>(?:wp-block-embed|wp-embed-aspect|wp-has-aspect|is-type|is-provider)[a-z\d-]*+ ?)++"
_VIDEO_BLOCK: Final = re.compile(
    rf'<!-- wp:embed \{{"url":"{_VIDEO_URL}"'
    rf'(?>,"type":"video"|,"providerNameSlug":"(?:youtube|vimeo)"|,"responsive":true|,"className":"{_VIDEO_CLASSES}")*+'
    rf'\}} -->\s*+<figure class="{_VIDEO_CLASSES}"><div class="wp-block-embed__wrapper">\s*+{_VIDEO_URL}\s*+'
    r"</div></figure>\s*+<!-- /wp:embed -->",
    re.ASCII,
)
"""These two providers answer with a frame of their own origin. Others answer with scripts."""
_MEDIA_ATTRIBUTES: Final = {
    "audio": {"controls", "loop", "src"},
    "source": {"src", "type"},
    "video": {"controls", "height", "loop", "muted", "poster", "src", "width"},
}
_REMOTE_URL: Final = re.compile(
    r"https?://(?P<host>[a-z0-9-]++(?>\.[a-z0-9-]++)++)(?::\d++)?(?P<rest>[/?][!-~]*+|)", re.I
)
_FILE_PATH: Final = re.compile(
    r"(?>\.{0,2}/)*+(?>[\w@~+-]++(?>\.\d[\w-]*+)*+/)*+(?>[\w@~+-]|%20|%[89a-f][0-9a-f]|\.(?!php))+"
    r"\.(?:png|jpe?g|gif|webp|avif|svg|mp4|webm|mov|ogv|mp3|m4a|ogg|wav)",
    re.IGNORECASE,
)
_SOURCE: Final = re.compile(r""" src=(?:"[^"]*+"|'[^']*+')""")
_URL_AMID_PROSE: Final = re.compile(r"(?<=[\w!-~\u2018-\u201d])( *+)https?://", re.IGNORECASE)
"""The editors embed a URL only if it is alone on its line or in its paragraph."""
_ENTITY: Final = re.compile(r"&#?\w++;")
"""It may stand for a space."""


def is_inert_content(html: str, origins: Sequence[str]) -> bool:
    """Judge a post's content as it is stored."""
    parts = []
    for piece, source in tokenize_with_source(_VIDEO_BLOCK.sub("<hr>", html)):
        if isinstance(piece, HtmlTag):
            parts.append(_without_inert_media(piece, source, origins))
        elif isinstance(piece, str):
            parts.append(_URL_AMID_PROSE.sub(r"\1", _ENTITY.sub(" ", source)))
        else:
            parts.append(source)
    return is_harmless_source(html, origins) or is_harmless_source("".join(parts), origins)


def is_inert_line(html: str, origins: Sequence[str]) -> bool:
    """Judge a title or an excerpt. No editor replaces shortcodes or URLs in those."""
    return "<" not in html or is_harmless_source(html, origins)


def _without_inert_media(tag: HtmlTag, source: str, origins: Sequence[str]) -> str:
    attributes = dict(tag.attributes)
    if not PLAIN_TAG.fullmatch(source) or len(attributes) != len(tag.attributes):
        return source
    if not all(_is_passive_url(attributes[name], origins) for name in ("src", "poster") if name in attributes):
        return source
    if tag.name == "img":
        return _SOURCE.sub(' src="/picture.png"', source)
    if tag.name in _MEDIA_ATTRIBUTES and attributes.keys() <= _MEDIA_ATTRIBUTES[tag.name]:
        return "<hr>"
    return source


def _is_passive_url(url: str, origins: Sequence[str]) -> bool:
    """The browser sends the editor's cookies to the site, so a URL there must name a file and no script."""
    remote = _REMOTE_URL.fullmatch(url)
    if remote is None:
        return _FILE_PATH.fullmatch(url) is not None
    if _host_of(remote["host"]) not in map(_host_of, origins):
        return True
    return _FILE_PATH.fullmatch(remote["rest"]) is not None


def _host_of(origin: str) -> str:
    return origin.lower().rpartition("//")[2].partition(":")[0].removeprefix("www.")
