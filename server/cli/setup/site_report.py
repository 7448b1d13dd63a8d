"""What `remit init --wordpress` says about a site: its plugins, what will work, and what to do next."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from server.cli.setup.site_upkeep import can_add_upkeep, upkeep_system
from server.configuration.settings import Settings
from server.setup.installing.init_home import WordPressAccount

_SEO_NAMES: Final = {
    "yoast": "Yoast SEO",
    "rank-math": "Rank Math",
    "aioseo": "All in One SEO",
    "seopress": "SEOPress",
    "seo-framework": "The SEO Framework",
    "slim-seo": "Slim SEO",
    "other": "one whose fields the installed Remit plugin cannot read",
    "": "none that Remit knows",
}
_FIELD_NAMES: Final = {"canonical": "canonical URL", "index": "indexing", "social": "share card reset"}
_UNTESTED: Final = "stored, but not tested: a theme or another SEO plugin may ignore them"
_EDITOR_FIELDS: Final = ("canonical", "index")


@dataclass(frozen=True, slots=True)
class SiteReport:
    """A site as it was found and saved. `archive` is the plugin's zip file."""

    account: WordPressAccount
    settings: Settings
    archive: Path

    def data(self) -> dict[str, Any]:
        site = self.account.site
        return {
            "site": self.account.name,
            "url": site.url,
            "permalinks": site.permalinks,
            "timezone": site.timezone,
            "notes": "\n".join(self.account.notes),
            "seo_plugin": site.seo_plugin,
            "search_fields": self._search_fields(),
            "plugin_zip": str(self.archive),
            "steps": self._steps(),
            "upkeep": upkeep_system(self.settings, self.account.name),
            "advice": list(self.advice()),
        }

    def rows(self) -> dict[str, str]:
        site = self.account.site
        example = f"like {site.permalinks}" if site.permalinks else "read when you publish"
        installed = "installed" if site.plugin_is_current else "outdated"
        upkeep = upkeep_system(self.settings, self.account.name)
        return {
            "site name": self.account.name,
            "permalinks": site.public_url or example,
            "time zone": site.timezone or "not detected, so times are shown in UTC",
            "SEO plugin": f"{_SEO_NAMES[site.seo_plugin]} {site.seo_plugin_version}".strip(),
            "Remit plugin": installed if site.plugin else "not installed (optional)",
            "search fields": self._search_fields(),
            "further steps": ", ".join(self._steps()) or "none (see --github, --cloudflare, --monitor and --record)",
            **({"upkeep": f"the system {upkeep}"} if upkeep else {}),
        }

    def advice(self) -> Iterator[str]:
        site = self.account.site
        section = self.settings.site[self.account.name]
        if not site.plugin_is_current:
            gain = "a current sitemap, " if site.seo_plugin in ("rank-math", "seo-framework") else ""
            fields = "all search fields" if site.seo_plugin else "search fields (if no theme or plugin ignores them)"
            yield (
                f"For {gain}{fields} and redirects, have an Administrator upload {self.archive} at "
                f"{site.url}/wp-admin/plugin-install.php?tab=upload and activate it. Then run this command again."
            )
        if section.key_strategy == "plugin" and not site.plugin:
            yield 'Warning: new proposals fail until the plugin is active again, or key_strategy is "slug".'
        if site.is_closed_to_search_engines:
            yield "Warning: the whole site is closed to search engines. See Settings > Reading in WordPress."
        if site.seo_plugin_denies_indexing and not self.account.own_posts_only:
            yield (
                f"{_SEO_NAMES[site.seo_plugin]} does not let this account set a post's indexing or canonical URL in "
                "WordPress. Remit's plugin does, so an approved proposal can set them."
            )
        if can_add_upkeep(self.account, self.settings):
            yield "To let agents moderate comments and change categories, tags and redirects, add --upkeep."
        if unused := sorted(site.publishable_types.difference(section.post_types)):
            yield f"To let agents use a custom type ({', '.join(unused)}), add --post-type NAME."
        if self.settings.sandbox.start:
            yield "Warning: this home also runs the sandbox, so archives and notifications may go to its fake services."
        elif self.settings.github or section.cloudflare:
            yield "The tokens of the further steps were not tested. Run `remit doctor` to test them."

    def _search_fields(self) -> str:
        """Without a known SEO plugin, only a published page can show whether a stored field is printed."""
        site = self.account.site
        stored = self._stored_search_fields()
        return f"{stored} ({_UNTESTED})" if site.plugin and not site.seo_plugin else stored

    def _stored_search_fields(self) -> str:
        site = self.account.site
        if site.plugin_search_fields:
            denied = _EDITOR_FIELDS if self.account.own_posts_only else ()
            return ", ".join(_FIELD_NAMES.get(name, name) for name in site.plugin_search_fields if name not in denied)
        if site.exposed_search_fields:
            return f"{', '.join(site.exposed_search_fields)} (of posts)"
        if site.plugin:
            return "description"
        return "unknown until the site has a post" if site.seo_plugin and not site.permalinks else "none"

    def _steps(self) -> list[str]:
        sections = {
            "github": self.settings.github,
            "cloudflare": self.settings.site[self.account.name].cloudflare,
            "publications": self.settings.publications,
            "monitoring": self.settings.monitoring,
        }
        return [name for name, section in sections.items() if section]
