"""Find what structured data tells search engines and the text does not tell readers.

Search engines penalize such markup. Dates, authors, summaries and URLs are not compared, because the theme shows them
or nobody expects them in the text. Ingredients and steps are not compared either: a text spells their quantities in too
many ways. A claim that is found may still be false, so only one that is missing is ever reported.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from execution.articles.text.document_cache import document_cache
from execution.articles.text.json_ld.documents import Node, all_nodes, documents_in, short_name, types_of, values_of
from execution.articles.text.json_ld.page_text import PageText, first_number, readable
from execution.articles.text.notices import VALUES_MAX, quote_excerpt
from execution.text.plurals import list_first

CLAIM_WARNING: Final = "The structured data states"
_RATING: Final = re.compile(
    r"[★⭐星评評]|(?:/|\b(?:of|von|sur|de|su|van)) ?(?:5|10|100|five|ten)\b"
    r"|\b(?:stars?\b|rat(?:e[ds]?|ings?)\b|review|scor|vot|stern|bewert|étoile|avis|estrel|stelle|reseñ|recens|оцен|отзыв)"
)
_MONEY: Final = re.compile(
    r"[$£¥\u20a0-\u20c0元円원]|(?<![a-z])(?:usd|eur|gbp|chf|cad|aud|inr|kr\b|zł|kč|рубл|dollar|pound|pric|cost|kost|prei|prix)"
)
_ANYTHING: Final = re.compile("")
_FREE: Final = ("free", "gratis", "gratuit", "kostenlos", "бесплатно", "免费", "無料")
_NUMBERS: Final = {
    "ratingValue": ("rating", _RATING),
    "ratingCount": ("number of ratings", _RATING),
    "reviewCount": ("number of reviews", _RATING),
    "offerCount": ("number of offers", _ANYTHING),
    "userInteractionCount": ("number of interactions", _ANYTHING),
    "upvoteCount": ("number of votes", _ANYTHING),
    "calories": ("calories", _ANYTHING),
    **dict.fromkeys(("price", "lowPrice", "highPrice", "minPrice", "maxPrice"), ("price", _MONEY)),
}
"""Each property's label, and what must be near a common number for it to count."""
_AMOUNTS: Final = frozenset({"value", "minValue", "maxValue"})
_STATEMENTS: Final = {
    "acceptedAnswer": "answer",
    "suggestedAnswer": "answer",
    "award": "award",
    "review": "review",
    "reviewBody": "review",
}
"""Properties whose value is a statement, or a node with the statement as its `text`."""
_STATEMENTS_OF_TYPES: Final = {
    "name": {"Question": "question", "Event": "event", "Product": "product"},
    "text": {"Question": "question", "Answer": "answer"},
}


class _Claim(NamedTuple):
    """`beside` is None for a statement."""

    label: str
    value: str
    beside: re.Pattern[str] | None = None


def claim_warnings(html: str, title: str, *, before: str = "", title_before: str = "") -> tuple[str, ...]:
    """Return a sentence about the claims that the text lacks, without those that it already lacked `before`."""
    known = set(_unsupported_claims(before, title_before))
    new = [each for each in _unsupported_claims(html, title) if each not in known]
    listed = list_first([f"the {each.label} {quote_excerpt(each.value)}" for each in new], VALUES_MAX)
    return (f"{CLAIM_WARNING} {listed}, which Remit did not find in the text.",) if new else ()


@document_cache
def _unsupported_claims(html: str, title: str) -> tuple[_Claim, ...]:
    nodes = all_nodes(documents_in(html))
    claims = dict.fromkeys(claim for held_by, node in nodes for claim in _claims_of(node, held_by))
    if not claims:
        return ()
    text = PageText(html, title)
    numbers_first = sorted(claims, key=lambda claim: claim.beside is None)  # the warning lists only the first ones
    return tuple(claim for claim in numbers_first if not _is_supported(claim, text))


def _claims_of(node: Node, held_by: str) -> Iterator[_Claim]:
    types = set(types_of(node))
    for key, values in node.items():
        name = short_name(key)
        for value in (str(each) for each in values_of(values) if not isinstance(each, dict)):
            if name in _NUMBERS:
                label, beside = _NUMBERS[name]
                yield _Claim(label, value, beside)
            elif name in _AMOUNTS and ("MonetaryAmount" in types or held_by == "value"):
                yield _Claim("amount", value, _ANYTHING)
            elif label := _statement_label(name, types, held_by):
                yield _Claim(label, readable(value))


def _statement_label(name: str, types: set[str], held_by: str) -> str:
    by_type = (label for kind, label in _STATEMENTS_OF_TYPES.get(name, {}).items() if kind in types)
    return next(by_type, _STATEMENTS.get(held_by if name == "text" else name, ""))


def _is_supported(claim: _Claim, text: PageText) -> bool:
    if claim.beside is None:
        return text.has_statement(claim.value)
    is_free = claim.beside is _MONEY and first_number(claim.value) == 0
    return text.has_number(claim.value, claim.beside) or (is_free and any(map(text.has_statement, _FREE)))
