"""What a call does, in its connector's own words. Pages and rows show that in place of tables of fields."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from execution.text.plurals import count_of, list_first

_SUMMED_MAX: Final = 6


@dataclass(frozen=True, slots=True, kw_only=True)
class WordedItem:
    """One object in the list of a `WordedChange`. All its texts are plain text, and Remit cuts none.

    Attributes:
        name: What people call it, such as the title of a post or the author of a comment.
        url: An HTTP or HTTPS URL of the system itself, to which the name links.
        detail: A few words after the name, such as `draft`.
        quotation: Another text without which this one cannot be judged, such as the comment that it answers.
        text: Its own text, with line breaks.
    """

    name: str
    url: str = ""
    detail: str = ""
    quotation: str = ""
    text: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class WordedChange:
    """One outcome of a call, such as `Mark 11 comments as spam`. A plan adds up those that are worded alike.

    Attributes:
        verb: The first word, such as `Mark`.
        noun: What the objects are, in the singular, such as `comment`.
        count: How many they are. If `items` lists fewer, the page counts the rest.
        name: The name of a single object. It follows the noun, in place of the count.
        result: The words after the objects, such as `as spam`.
        notes: Sentences below the heading. One that is also among the list's `notes` is shown only here.
        items: The objects.
        is_removal: Something is deleted or stops working, so the heading stands out.
        is_consequence: It only follows from another outcome, so sums leave it out unless it is a removal.
    """

    verb: str
    noun: str
    count: int = 1
    name: str = ""
    result: str = ""
    notes: Sequence[str] = ()
    items: Sequence[WordedItem] = ()
    is_removal: bool = False
    is_consequence: bool = False

    @property
    def objects(self) -> str:
        """The heading without its verb."""
        named = f"the {self.noun} {self.name}" if self.name else count_of(self.count, self.noun)
        return f"{named} {self.result}".rstrip()

    @property
    def heading(self) -> str:
        """The whole phrase."""
        return f"{self.verb} {self.objects}"

    @property
    def unlisted(self) -> int:
        """How many objects a list of items leaves out."""
        return max(self.count - len(self.items), 0) if self.items else 0


def parse_wording(stored: Iterable[Mapping[str, Any]]) -> tuple[WordedChange, ...]:
    """Parse the dictionaries of `asdict`."""
    return tuple(WordedChange(**{**each, "items": [WordedItem(**item) for item in each["items"]]}) for each in stored)


def added_up(wording: Iterable[WordedChange]) -> list[WordedChange]:
    """Join the outcomes that differ only in their objects, and put removals first."""
    joined: dict[tuple[str, str, str], WordedChange] = {}
    for each in wording:
        key = (each.verb, each.noun, each.result)
        earlier = joined.get(key)
        if earlier is None:
            joined[key] = each
            continue
        count = earlier.count + each.count
        joined[key] = replace(earlier, count=count, name="", items=[*earlier.items, *each.items])
    return sorted(joined.values(), key=lambda each: not each.is_removal)


def worded_sum(wording: Iterable[WordedChange]) -> str:
    """Return a sentence such as `Publish 14 comments, trash 5 comments.`, or an empty string."""
    headings = [each.heading for each in added_up(wording) if each.is_removal or not each.is_consequence]
    if not headings:
        return ""
    later = [f"{text[:1].lower()}{text[1:]}" for text in headings[1:]]
    return f"{list_first([headings[0], *later], _SUMMED_MAX)}."


def notes_in(wording: Iterable[WordedChange]) -> set[str]:
    """Return the sentences that stand below the headings."""
    return {note for each in wording for note in each.notes}
