"""The search appearance of the fake WordPress, which has no SEO plugin."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from html import escape
from typing import Any

from execution.articles.ports.search import CANONICAL, DEFAULTS, INDEX, NO_SEO_PLUGIN, TITLE, SearchSettings
from execution.core.outcomes import CannotTell
from execution.core.request import Prepared


@dataclass(frozen=True, slots=True)
class FakeSearch:
    """A fake `SiteSearch`. The site has the `seo` fields only with Remit's plugin."""

    field_values: Callable[..., Awaitable[Mapping[str, Any] | CannotTell]]
    plugin: bool

    async def settings(self, post_id: str | None) -> SearchSettings | CannotTell:
        if not self.plugin:
            return SearchSettings()
        values = DEFAULTS if post_id is None else await self.field_values(post_id=post_id)
        if isinstance(values, CannotTell):
            return values
        return SearchSettings(stored={name: values[name] for name in DEFAULTS}, seo_plugin=NO_SEO_PLUGIN)

    async def result(self, post_id: str) -> None:
        """Only an SEO plugin says what it will print."""

    async def page(self, url: str) -> CannotTell:
        return CannotTell(code="other_host")  # only Remit prints tags on the fake, so its page adds nothing

    async def may_set_indexing(self) -> bool:
        return True

    def with_second_save(self, write: Prepared, post_id: str) -> Prepared:
        return write  # the fake caches nothing

    async def home_is_noindex(self) -> bool:
        return False


def head_tags(values: Mapping[str, Any]) -> str:
    """Return the tags that the site prints for a post's fields."""
    title = f"<title>{escape(values[TITLE])}</title>" if values[TITLE] else ""
    canonical = f'<link rel="canonical" href="{escape(values[CANONICAL])}">' if values[CANONICAL] else ""
    robots = '<meta name="robots" content="noindex">' if values[INDEX] is False else ""
    return title + canonical + robots
