"""A post's primary category, and the categories that a publication creates."""

import html
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final, Protocol, runtime_checkable

from execution.core.outcomes import CannotTell

PRIMARY_CATEGORY: Final = "primary_category"
"""A field of a post, if the site can store it: the ID of one of its categories, or 0."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NewCategory:
    """A category that the site did not have when the command started.

    path: the names of all its ancestors, followed by its own. parent_id: 0 at the top level, None if that is new too.
    listed_as: its entries among the proposal's categories. It has none if it is needed only as a parent.
    """

    path: tuple[str, ...]
    parent_id: int | None
    listed_as: tuple[str, ...] = ()
    is_primary: bool = False

    @property
    def label(self) -> str:
        return " > ".join(self.path)

    @property
    def reference(self) -> str:
        """A name that matches no other category."""
        return f"> {self.label}"


@dataclass(frozen=True, slots=True, kw_only=True)
class PrimaryCategorySupport:
    """`chosen_by` names a plugin or theme that chooses the category in URLs, from a setting that Remit cannot reach."""

    has_plugin: bool
    chosen_by: str = ""


@runtime_checkable
class ManagesCategories(Protocol):
    """The terms of a site that can also create categories and choose a primary one."""

    async def may_create_categories(self) -> bool | CannotTell:
        """Return whether the account's role allows that."""
        ...

    async def primary_category_support(self) -> PrimaryCategorySupport | CannotTell:
        """Return what the choice of a primary category depends on."""
        ...

    async def category_labels(self, ids: Iterable[int]) -> Mapping[int, str] | CannotTell:
        """Return the path of each category that exists, such as `Travel > Alps`."""
        ...

    async def category_slugs(self, ids: Iterable[int]) -> Mapping[int, str] | CannotTell:
        """Return how each category that exists appears in a post's URL, such as `travel/alps`."""
        ...


def path_of(name: str) -> tuple[str, ...]:
    """Split a name such as `Travel > Alps`. A leading `>` gives an empty first part."""
    return tuple(" ".join(part.split()) for part in html.unescape(name).split(">"))


def names_path(name: str, path: Iterable[str]) -> bool:
    """Whether a name, which can omit ancestors, can mean the category at this path."""
    wanted = [part.lower() for part in path_of(name)]
    anchored = ["", *(part.lower() for part in path)]
    return anchored[-len(wanted) :] == wanted
