"""What a search engine gets from an article, for the console and the terminal.

The structured data and the links are read from the signed content, so they include an editor's changes and any script
that the proposal wrote into its HTML.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, ClassVar, Final

from execution.articles.text.json_ld.documents import documents_in
from execution.articles.text.json_ld.essentials import rich_result_notes
from execution.articles.text.json_ld.figures import figures_in
from execution.articles.text.json_ld.words import DataLine, in_words
from execution.articles.text.outline import parse_outline
from server.operations.approvals.diff import collapse_whitespace

_DROPPED: Final = (
    'The description "{}" will not be published, because this site cannot store it without Remit\'s plugin.'
)


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchResult:
    """An entry in a search engine's results."""

    title: str = ""
    url: str = ""
    description: str = ""
    keyphrase: str = ""
    canonical: str = ""
    index: bool = True
    placeholder: ClassVar[str] = "(no description, so the site or the search engine chooses a text)"

    @property
    def remarks(self) -> list[str]:
        """The settings that a search result does not display."""
        remarks = (
            "" if self.index else "Hidden from search engines (noindex)",
            self.canonical and f"Canonical URL: {self.canonical}",
            self.keyphrase and f"Keyphrase: {self.keyphrase}",
        )
        return list(filter(None, remarks))


@dataclass(frozen=True, slots=True, kw_only=True)
class ShareCard:
    """What a social network shows for a link, as three lines of text."""

    title: str
    description: str
    picture: str


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchView:
    """`results` and `cards` are by caption. `dropped` says that the site will not store the description.

    caveat: what Remit could not see when it made the results.
    """

    results: dict[str, SearchResult]
    dropped: str
    figures: list[DataLine]
    """The ratings and prices among the `data`."""
    data: list[DataLine]
    data_notes: list[str]
    sources: list[str]
    sources_note: str
    cards: dict[str, ShareCard] = field(default_factory=dict)
    caveat: str = ""
    not_checked: ClassVar[str] = "Remit has not checked that these values are true, or that they agree with the text."

    @property
    def fields(self) -> set[str]:
        """The signed fields that need no row of their own beside this view."""
        return {"sources", "structured_data"} if self.data else {"sources"}


def search_view(subject: Mapping[str, Any], html: str) -> SearchView:
    """Describe a request to publish or edit a post."""
    documents = documents_in(html)
    search = subject.get("search") or {}
    sources = list(subject.get("sources") or ())
    return SearchView(
        results=_results(search),
        cards=_cards(search.get("card")),
        caveat=search.get("caveat", ""),
        dropped=_DROPPED.format(subject["meta_description"]) if _drops_description(subject) else "",
        figures=[
            DataLine(0, collapse_whitespace(each.caption), collapse_whitespace(each.value))
            for each in figures_in(documents)
        ],
        data=[line._replace(text=collapse_whitespace(line.text)) for line in in_words(documents)],
        data_notes=rich_result_notes(documents),
        sources=sources,
        sources_note=_sources_note(sources, html) if sources else "",
    )


def _drops_description(subject: Mapping[str, Any]) -> bool:
    return bool(subject.get("meta_description")) and "meta_description" in subject.get("difference", ())


def _results(search: Mapping[str, Any]) -> dict[str, SearchResult]:
    """Without the site's report there is none, because the post's title may not be its SEO title."""
    if "after" not in search:
        return {}
    after = SearchResult(**search["after"])
    if not search.get("before"):
        return {"": after}
    before = SearchResult(**search["before"])
    return {"Unchanged": after} if before == after else {"Before": before, "After": after}


def _cards(card: Mapping[str, Any] | None) -> dict[str, ShareCard]:
    if not card:
        return {}
    before = _share_card(card["before"])
    after = _share_card(card["after"])
    return {"Unchanged": after} if before == after else {"Before": before, "After": after}


def _share_card(parts: Mapping[str, str | None]) -> ShareCard:
    """None stands for a value that the site will choose."""

    def text(name: str, chosen: str) -> str:
        value = parts[name]
        return chosen if value is None else value or f"(no {name})"

    return ShareCard(
        title=text("title", "(the site chooses a title)"),
        description=text("description", "(the site chooses a text)"),
        picture="Picture: " + text("image", "(the site chooses one, usually the featured image)"),
    )


def _sources_note(sources: list[str], html: str) -> str:
    linked = {link.rstrip("/") for link in parse_outline(html).links}
    unseen = sum(source.rstrip("/") not in linked for source in sources)
    if not unseen:
        return "The article links to these sources."
    which = "these sources" if unseen == len(sources) else f"{unseen} of these {len(sources)} sources"
    return f"Readers do not see {which}. The agent can list them with show_sources."
