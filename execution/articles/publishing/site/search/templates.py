"""Compare and fill in texts that contain an SEO plugin's variables. No I/O."""

import re
from html import escape
from typing import Final

from execution.articles.ports.search import AIOSEO, SEO_FRAMEWORK, SLIM_SEO, VARIABLE, SearchSettings
from execution.articles.text.comparison import same_text

TITLE_VARIABLE: Final = re.compile(r"%%(?:post_)?title%%|%title%|#post_title\b|\{\{ *post\.title *\}\}")
_AIOSEO_TAGS: Final = (
    r"(?:alt|archive|attachment|author|blog|category|current|custom|event|featured|page|parent|post|search|separator"
    r"|site|tax|taxonomy)_[a-z0-9_]+(?:-[\w-]+)?|categories|category|description|permalink|tagline"
)
_NOTATIONS: Final = {
    AIOSEO: re.compile(rf"(#(?:{_AIOSEO_TAGS})\b)", re.IGNORECASE),
    SEO_FRAMEWORK: re.compile(r"((?!))"),  # it has none
    SLIM_SEO: re.compile(r"(\{\{[^{}]{1,100}\}\})"),
}
"""On any other site, such a text is a hashtag or has no meaning."""
_SAME_VARIABLES: Final = {
    **dict.fromkeys(("post_title", "post.title"), "title"),
    **dict.fromkeys(("site_title", "sitetitle", "site.title"), "sitename"),
    **dict.fromkeys(("tagline", "site.description"), "sitedesc"),
    "separator_sa": "sep",
}


def variable_pattern(seo_plugin: str) -> re.Pattern[str]:
    """Return the pattern of the variables in a site's texts. Its one group is the whole variable."""
    return _NOTATIONS.get(seo_plugin, VARIABLE)


def is_rendering(template: str, printed: str, seo_plugin: str = "") -> bool:
    """Whether a site may print this for the template. It may drop the separator beside an empty variable."""
    pattern = variable_pattern(seo_plugin)
    if not pattern.search(template):
        return same_text(template, escape(printed))
    if any(variable in printed for variable in pattern.findall(template)):
        return False
    first, *middle, last = map(letters, pattern.split(template)[::2])
    rest = letters(printed)
    if not rest.startswith(first):
        return False
    rest = rest.removeprefix(first)
    for part in filter(None, middle):
        _, found, rest = rest.partition(part)
        if not found:
            return False
    return rest.endswith(last)


def filled(template: str, title: str, settings: SearchSettings) -> str:
    """Fill in the post's title and the site's known variables. The others stay as they are."""
    known = {**settings.variables, "title": title}

    def value_of(found: re.Match[str]) -> str:
        name = found[0].strip("%#{} ")
        return known.get(_SAME_VARIABLES.get(name, name), found[0])

    return " ".join(variable_pattern(settings.seo_plugin).sub(value_of, template).split())


def framed(title: str, settings: SearchSettings) -> str:
    """Add what the site puts around every title."""
    prefix, suffix = settings.title_frame
    return f"{prefix}{title}{suffix}"


def contains(text: str, part: str) -> bool:
    """Whether a text has these words, whatever the site did to their case and punctuation."""
    return letters(part) in letters(text)


def letters(text: str) -> str:
    """Reduce a text to its letters and digits. WordPress prints 2x4 with a multiplication sign."""
    return "".join(filter(str.isalnum, text.casefold().replace("×", "x")))
