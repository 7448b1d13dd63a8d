"""Escape text so that WordPress displays it as written.

HTML escaping is not enough: WordPress also runs `[shortcodes]`, embeds URLs that are alone on a line, and rewrites
punctuation. Numeric references here have three digits, because the HTML filter (kses) stores that form unchanged and
the shortcode parser turns `&#91;` back into a bracket. `html.unescape` reverses every function in this module.
"""

import re
from typing import Final

_MARKUP: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", "[": "&#091;"})
_OPTION: Final = re.compile(r"(?<![^\s(\"'`])--(?=[a-zA-Z])")
_TYPOGRAPHY: Final = re.compile(r"""['"`]|(?<=[-\s])-|(?<=\.)\.|(?<=\d)x(?=\d)|(?<=\s):""")
_EMBEDDABLE: Final = re.compile(r"((?:^[^\S\n]*+|<p(?: [^>]*+)?>\s*+)https?:)/(?=/)", re.IGNORECASE | re.MULTILINE)


def escape_text(text: str) -> str:
    """Escape a title, excerpt or other prose. The site may curl quotes, but `--option` keeps its hyphens."""
    escaped = _escape_markup(text)
    return _OPTION.sub("-&#045;", escaped) if "--" in escaped else escaped


def escape_code(text: str) -> str:
    """Escape the content of a code element, where WordPress would still capitalize its own name."""
    return _escape_markup(text).replace("Wordpress", "Word&#112;ress")


def escape_verbatim(text: str) -> str:
    """Escape text outside code whose punctuation matters, such as a formula or a URL."""
    return _TYPOGRAPHY.sub(lambda found: f"&#{ord(found[0]):03};", escape_code(text))


def escape_attribute(value: str) -> str:
    """Escape a double-quoted attribute value. WordPress runs shortcodes there too."""
    return _escape_markup(value).replace('"', "&quot;")


def prevent_embeds(html: str) -> str:
    """Stop WordPress from replacing a URL that starts a line or paragraph, which it does even in code."""
    return _EMBEDDABLE.sub(r"\1&#047;", html) if "://" in html else html


def _escape_markup(text: str) -> str:
    """The `#` after an ampersand is escaped too, because kses would decode `&amp;#91;` to `&#091;`."""
    return text.translate(_MARKUP).replace("&amp;#", "&amp;&#035;")
