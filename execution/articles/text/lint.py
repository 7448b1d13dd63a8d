"""Find the parts of rendered content that cannot work on a WordPress site.

The checks read only the markup to be stored, so the preview and the validation gate agree. A notice is blocking when
readers would almost certainly get a broken page. Code and formulas are exempt.
"""

import re
from collections.abc import Iterator
from typing import Final
from urllib.parse import unquote

from execution.articles.text.citation_marks import CHAT_MARKUP
from execution.articles.text.document_cache import document_cache
from execution.articles.text.front_matter import split_front_matter
from execution.articles.text.notices import ContentNotice, notice_listing
from execution.articles.text.outline import OBJECT, Outline, parse_outline
from execution.text.html_tokens import ELEMENTS, HtmlTag, decode_entities, tokenize_html
from execution.text.picture_sources import STORED_IMAGE

ARTIFACT: Final = re.compile(r"artifact://sha256/(?P<sha256>[0-9a-f]{64})")
LIBRARY_IMAGE: Final = re.compile(r"media:([1-9][0-9]{0,17})")

_ABSOLUTE: Final = re.compile(r"[a-zA-Z][a-zA-Z0-9+.-]++:|//")
_SITE_FILE: Final = re.compile(r"(?:/[^/]++)*?/wp-(?:content|includes)/")
_TEMPLATE: Final = re.compile(
    r"\{\{[^{}]*+\}\}|\{%[^{}]*%\}|\{\{[<%][^{}\n]{0,60}|<%[^<>]*%>"  # Hugo, Liquid, Jinja, ERB
    r"|</[A-Z][\w.]*+>|<[A-Z][\w.]*+(?:\s*+/>|\s++(?:[\w:]++\s++)?[\w:-]++=[^<>\n]{0,60}>?)"  # MDX components
    r"""|^import [^\n'"]{1,200} from ['"][^'"\n]++['"]|^export (?:const \w++ =|default |function )""",
    re.MULTILINE,
)
_PRIVATE_COMMENT: Final = re.compile(
    r"(?<!%)%%(?!%)(?!(?<=\d%%)[\s.,;)][^%]*+(?<=\d)%%)"  # Obsidian, but not two percentages of a format string
    r"(?:[^%]++|%[^%])+?%%|^%%(?!%)[^%]{1,100}"  # without an end, it hides the rest
    r"|\{#(?:[^#{]++|#(?!\})|\{(?!#))+?#\}"  # Jinja, Twig, Nunjucks
    r"|\{>>(?:[^<{]++|<(?!<\})|\{(?!>>))+?<<\}"  # CriticMarkup
    r"|\{::comment\}[^{]{0,100}|^#\+(?i:begin_comment)[^#]{0,100}",  # kramdown, Org
    re.MULTILINE,
)
_UNRENDERED: Final = re.compile(
    r"\[\^[^\s\[\]]++\]|\^\[[^\[\]\n]++\]"  # undefined and inline footnotes
    r"|!?\[\[[^\[\]\n]++\]\]|\[(?:TOC|toc)\]"  # wiki links, tables of contents
    r"|(?<![a-zA-Z0-9_\]])!?\[[^\[\]\n]*+\](?:\([^()\n]++\)|\[(?!\d+\])[^\[\]\n]*+\])"  # malformed or undefined links
    r"|(?<![\w\]])\[[^\d\[\]\n][^\[\]\n]*+\]\[\d++\]"
    r"|\{ ?(?:[:.#]|\w++=)[^{}\n]++\}|^(?::::|!!! \w|=== [\"\u201c]|/// \w).{0,40}"  # attribute lists, directives
    r"|(?<![\w:]):[a-z][a-z0-9_+-]++:(?![\w:])|</[a-z][\w-]*+>|<[a-z][\w-]*+ (?:/>|[\w:-]++=)"  # emoji, unknown tags
    r"|\\\([^()\n]++\)"  # TeX with doubled backslashes
    r"|(?<![\d*]\*)(?!(?<=\d)\*\*\d)\*\*[^*\n]++\*\*"  # bold text, but not masked digits or powers
    r"|^#{2,6}+.{1,40}|```\w*+|\| ?:?-{3,}+:? ?\||\\n\\n",  # malformed Markdown
    re.MULTILINE,
)
_CORE_SHORTCODE: Final = r"(?:audio|caption|embed|gallery|playlist|video|wp_caption)(?![\w-])"
_SHORTCODE: Final = rf"(?:{_CORE_SHORTCODE}|[a-z][\w-]*+ ++[\w-]++=|[a-z]++_\w++(?=\]))[^\[\]\n]{{0,300}}+\]"


@document_cache
def lint(html: str, content_format: str) -> tuple[ContentNotice, ...]:
    """Return at most one notice of each kind for markup that was rendered from this format."""
    found, markdown = parse_outline(html), content_format == "markdown"
    if content_format == "text":
        return tuple(_chat_markup_notices(found))
    return (
        *_media_notices(found, markdown=markdown),
        *_syntax_notices(found),
        *_private_comment_notices(html, found),
        *_chat_markup_notices(found),
        *_link_notices(found),
        *(() if markdown else _unconverted_notices(html, found)),
    )


def running_shortcodes(html: str) -> list[str]:
    """Return the shortcodes that the site will replace. It does so in code too."""
    return re.findall(rf"(?<!\[)\[{_SHORTCODE}", html)


def is_image_reference(source: str) -> bool:
    """Whether an image source names a stored file or a media library item."""
    return bool(STORED_IMAGE.fullmatch(source) or LIBRARY_IMAGE.fullmatch(source))


def _media_notices(found: Outline, *, markdown: bool) -> Iterator[ContentNotice]:
    urls = [media.urls[0] for media in found.media if media.urls]
    relative = [url for url in urls if not _ABSOLUTE.match(url) and not _SITE_FILE.match(url)]
    advice = (
        "Use a full URL, media:ID for a media library item, or a data: URL of a PNG, JPEG, GIF or WebP file. "
        "The user can also upload the file on the console's Pictures page, or with `remit artifact put FILE`."
    )
    yield from notice_listing(
        map(unquote, relative),
        "relative_image",
        "Images or media with a relative path are not uploaded with the article: {}. " + advice,
        # Markdown paths come from another site's folders. HTML is more often written for this site.
        blocking=markdown or any(not url.startswith("/") for url in relative),
    )
    images = [media.urls[0] if media.urls else "" for media in found.media if media.element == "img"]
    yield from notice_listing(
        (
            url or f"image {number}"
            for number, url in enumerate(images, 1)
            if not url or (url.startswith(("artifact:", "media:")) and not is_image_reference(url))
        ),
        "image_source_invalid",
        "Images have a missing or unsupported source: {}. " + advice,
        blocking=True,
    )


def _syntax_notices(found: Outline) -> Iterator[ContentNotice]:
    source = "\n".join(passage.prose for passage in found.passages).replace(OBJECT, "…")
    prose = decode_entities(source)
    urls = [*found.links, *(url for media in found.media for url in media.urls)]
    yield from notice_listing(
        (tag for text in (prose, *(unquote(url.partition("?")[0]) for url in urls)) for tag in _TEMPLATE.findall(text)),
        "template_tag",
        "WordPress does not run the template tags, shortcodes or components of site generators, so readers would see "
        "{}. Replace each with its content, or format it as code.",
        blocking=True,
    )
    yield from notice_listing(
        _UNRENDERED.findall(prose),
        "unrendered_syntax",
        "Readers will see this markup as written: {}. If that is not intended, correct the syntax or add the missing "
        "link or footnote definition.",
    )
    yield from notice_listing(
        map(decode_entities, re.findall(rf"(?<!\[)\[(?!embed\]http){_SHORTCODE}", source)),
        "shortcode",
        "The site will replace these shortcodes with output that the approval does not show: {}. "
        "To show one as text, write its opening bracket as &#091;.",
    )
    yield from notice_listing(
        map(decode_entities, re.findall(rf"&#091;{_SHORTCODE}", source)),
        "shortcode_as_text",
        'This is shown as text, not run as a shortcode: {}. To run it, use content_format "html" or "blocks".',
    )


def _private_comment_notices(html: str, found: Outline) -> Iterator[ContentNotice]:
    """A comment may span paragraphs, and may stand in a picture's alt text or a link's title."""
    prose = decode_entities("\n".join(passage.prose for passage in found.passages).replace(OBJECT, "…"))
    tags = (piece for piece in tokenize_html(html) if isinstance(piece, HtmlTag))
    labels = [value for tag in tags for name, value in tag.attributes if name in ("alt", "title")]
    yield from notice_listing(
        (comment for text in (prose, *labels) for comment in _PRIVATE_COMMENT.findall(text)),
        "private_comment",
        "WordPress does not hide the comments of note-taking apps or templates, so readers would see {}. "
        "Remove each, or format it as code.",
        blocking=True,
    )


def _chat_markup_notices(found: Outline) -> Iterator[ContentNotice]:
    yield from notice_listing(
        CHAT_MARKUP.findall(decode_entities("\n".join(passage.prose for passage in found.passages))),
        "citation_mark",
        "Readers will see these citation marks or other leftovers from a chat: {}. Remove them or use links.",
    )


def _link_notices(found: Outline) -> Iterator[ContentNotice]:
    footnotes = {anchor.removesuffix("-link") for anchor in found.anchors}  # WordPress adds the list of notes
    targets = found.anchors | footnotes | {"", "top", "comments", "respond"}
    yield from notice_listing(
        (unquote(url) for url in found.links if url[:1] == "#" and not {url[1:], unquote(url[1:])} & targets),
        "anchor_missing",
        "Links point to anchors that the article does not have: {}. Correct the link or give the heading that id.",
    )
    local = (url for url in found.links if url[:1] not in "#?" and not _ABSOLUTE.match(url))
    yield from notice_listing(
        (unquote(url) for url in local if url[0] != "/"),  # a worker checks the others on the site
        "relative_link",
        "Relative links work only if the same path exists on the WordPress site: {}. Check them or use full URLs.",
    )


def _unconverted_notices(html: str, found: Outline) -> Iterator[ContentNotice]:
    """Report problems that rendering prevents in Markdown, but that stay in content stored byte for byte."""
    yield from notice_listing(
        split_front_matter(html.lstrip("\ufeff").replace("\r\n", "\n"))[0],
        "front_matter",
        'The front matter ({}) would be published. Remove it, or use content_format "markdown".',
        blocking=True,
    )
    code = (passage for passage in found.code if "[" in passage)
    unescaped = set(map(decode_entities, re.findall(rf"(?<!\[)\[{_SHORTCODE}", html)))
    yield from notice_listing(
        (tag for sample in code for tag in re.findall(rf"\[{_SHORTCODE}", sample) if tag in unescaped),
        "shortcode_in_code",
        "WordPress runs shortcodes even inside code: {}. Write the opening bracket as &#091;.",
    )
    tags = [piece for piece in tokenize_html(html) if isinstance(piece, HtmlTag)]
    known = ELEMENTS | {tag.name for tag in tags if tag.ends or tag.more.endswith("/")}
    yield from notice_listing(
        (f"<{tag.name}>" for tag in tags if tag.name not in known),
        "unknown_element",
        "Browsers hide these unknown tags: {}. To show one as text, write its opening bracket as &lt;.",
    )
    if "<!-- wp:" not in html:
        wrapped = (
            decode_entities(one.source) for one in found.passages if re.search(r"\S[^\S\n]*+\n[^\S\n]*+\S", one.prose)
        )
        yield from notice_listing(
            list(wrapped)[:1],
            "line_breaks",
            "WordPress turns line ends inside HTML paragraphs into line breaks, first in {}. "
            "Write each paragraph on one line if it should flow.",
        )
