"""Check that structured data has the properties without which its type means nothing.

schema.org requires no property, so these follow the required ones in Google Search Central's pages on each type. An
Article has none. Types that are not listed here pass.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from execution.articles.text.json_ld.documents import Node, all_nodes, short_name, top_items, types_of, values_of

_Needs = Mapping[str, tuple[str, ...]]
"""The properties of each type. ` or ` separates alternatives."""

_AS_SUBJECT: Final[_Needs] = {
    "AggregateRating": ("itemReviewed",),
    "Course": ("name", "description"),
    "Dataset": ("name", "description"),
    "Event": ("name", "startDate", "location"),
    "HowTo": ("name", "step"),
    "ItemList": ("itemListElement",),
    "JobPosting": (
        "title",
        "description",
        "datePosted",
        "hiringOrganization",
        "jobLocation or applicantLocationRequirements",
    ),
    "LocalBusiness": ("name", "address"),
    "Product": ("name",),
    "Recipe": ("name",),
    "Review": ("itemReviewed", "reviewRating"),
    "SoftwareApplication": ("name", "offers"),
    "VideoObject": ("name", "thumbnailUrl", "uploadDate"),
}
"""For what the page is about. A node that is only mentioned, such as an article's publisher, needs less."""
_ANYWHERE: Final[_Needs] = {
    "AggregateOffer": ("lowPrice", "priceCurrency"),
    "AggregateRating": ("ratingValue", "ratingCount or reviewCount"),
    "Answer": ("text",),
    "BreadcrumbList": ("itemListElement",),
    "FAQPage": ("mainEntity",),
    "HowToStep": ("text or itemListElement",),
    "QAPage": ("mainEntity",),
    "Rating": ("ratingValue",),
    "Review": ("author",),
}
_IN_PROPERTY: Final[Mapping[tuple[str, str], tuple[str, ...]]] = {
    ("BreadcrumbList", "itemListElement"): ("position", "name or item"),
    ("FAQPage", "mainEntity"): ("@type", "name", "acceptedAnswer"),
    ("Product", "offers"): ("price or lowPrice or priceSpecification",),
    ("QAPage", "mainEntity"): ("name", "answerCount"),
    ("Question", "acceptedAnswer"): ("text",),
}
_IN_PROPERTY_OF_SUBJECT: Final[Mapping[tuple[str, str], tuple[str, ...]]] = {
    ("Event", "location"): ("address or url",),
    ("SoftwareApplication", "offers"): ("price or lowPrice or priceSpecification",),
}
_FOR_RICH_RESULT: Final[_Needs] = {
    "Product": ("offers or review or aggregateRating",),
    "Recipe": ("image",),
    "SoftwareApplication": ("review or aggregateRating",),
}
"""These stop nothing. A picture has no URL before its upload, and an agent must not be driven to invent a rating."""
_SUBTYPES: Final = {
    "Event": re.compile(r"(?!Broadcast|Delivery|OnDemand|Publication)\w+Event|Festival|Hackathon"),
    "SoftwareApplication": re.compile(r"(?:Mobile|Web)Application"),
}
_NO_FAQ_RESULT: Final = "Google no longer shows a rich result for FAQPage. Other search engines may still read it."
_FAQ_BLOCK: Final = re.compile(r"<!--\s++wp:((?:yoast|rank-math)/faq-block)\s")


def problems_of(documents: list[Any], html: str) -> list[str]:
    """Return a clause for each thing to correct. `html` is the post that has the documents."""
    if problem := _syntax_problem(documents):
        return [problem]
    graph = _Graph(documents)
    problems = [*graph.lacking(graph.subjects, _AS_SUBJECT), *graph.lacking(graph.nodes, _ANYWHERE)]
    problems += graph.incomplete_values(graph.nodes, _IN_PROPERTY)
    problems += graph.incomplete_values(graph.subjects, _IN_PROPERTY_OF_SUBJECT)
    faq_pages = sum("FAQPage" in types_of(node) for node in graph.nodes)
    if faq_pages > 1:
        problems.append("a page can have only one FAQPage")
    elif faq_pages and (block := _FAQ_BLOCK.search(html)):
        problems.append(f"a page can have only one FAQPage, and its block {block[1]} already makes one")
    return list(dict.fromkeys(problems))


def rich_result_notes(documents: list[Any]) -> list[str]:
    """Return a sentence for each item that is meaningful, but gets no special search result."""
    graph = _Graph(documents)
    clauses = dict.fromkeys(graph.lacking(graph.subjects, _FOR_RICH_RESULT))
    notes = [f"In the structured data, {clause} for a rich result on Google." for clause in clauses]
    if any("FAQPage" in types_of(node) for node in graph.nodes):
        notes.append(_NO_FAQ_RESULT)
    return notes


def _syntax_problem(documents: list[Any]) -> str:
    if any(isinstance(each, str) for each in documents):
        return "a script does not hold valid JSON"
    if not all(isinstance(each, dict) and each.get("@context") for each in values_of(documents)):
        return "@context is missing"
    if not all(isinstance(each, dict) and types_of(each) for each in top_items(documents)):
        return "@type is missing"
    return ""


class _Graph:
    """The nodes of a page. Those with the same `@id` are one node."""

    def __init__(self, documents: list[Any]) -> None:
        items = list(top_items(documents))
        held = list(all_nodes(items))
        self._merged: dict[str | int, Node] = {}
        for _, node in held:
            self._merged.setdefault(_identity(node), {}).update({short_name(name): node[name] for name in node})
        mentioned = {_identity(node) for held_by, node in held if held_by not in ("", "mainEntity")}
        self.nodes = list(self._merged.values())
        self.subjects = [node for key, node in self._merged.items() if key not in mentioned]

    def lacking(self, nodes: list[Node], needs: _Needs) -> Iterator[str]:
        for node in nodes:
            for kind in needs:
                if _is_a(node, kind) and (missing := _missing(node, needs[kind])):
                    yield f"{kind} needs {missing}"

    def incomplete_values(self, nodes: list[Node], needs: Mapping[tuple[str, str], tuple[str, ...]]) -> Iterator[str]:
        for (kind, name), needed in needs.items():
            for value in values_of([node.get(name) for node in nodes if _is_a(node, kind)]):
                inner = self._merged[_identity(value)] if isinstance(value, dict) else {}
                if missing := _missing(inner, needed):
                    yield f"each {name} of {kind} must be an object with {missing}"


def _is_a(node: Node, kind: str) -> bool:
    types = types_of(node)
    return kind in types or (kind in _SUBTYPES and any(map(_SUBTYPES[kind].fullmatch, types)))


def _identity(node: Node) -> str | int:
    return str(node["@id"]) if node.get("@id") else id(node)


def _missing(node: Node, needed: tuple[str, ...]) -> str:
    return ", ".join(each for each in needed if not any(values_of(node.get(name)) for name in each.split(" or ")))
