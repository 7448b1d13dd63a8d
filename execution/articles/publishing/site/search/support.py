"""Refuse search fields that the site cannot store, before anything is written."""

import re
from collections.abc import Mapping
from typing import Any, Final

from execution.articles.ports.search import (
    AIOSEO,
    CANONICAL,
    DEFAULTS,
    DESCRIPTION,
    INDEX,
    NO_SEO_PLUGIN,
    RANK_MATH,
    SEO_FRAMEWORK,
    SEOPRESS,
    SLIM_SEO,
    SOCIAL,
    TITLE,
    VARIABLE,
    YOAST,
    SearchResult,
    SearchSettings,
    ShowsSearch,
)
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import PublishParams, proposed_seo
from execution.articles.publishing.site.field_lookup import FieldRefused, require_read_result
from execution.articles.publishing.site.search.public_head import UPDATE_PLUGIN, refuse_foreign_values
from execution.articles.text.advice import GIVE_EDITOR_ROLE, INSTALL_PLUGIN
from execution.articles.text.notices import quote_excerpt
from execution.text.phrases import with_agent_advice, with_remedy

_INSTALL: Final = (
    "That needs Remit's WordPress plugin. Ask the user to upload wordpress/remit.zip from the Remit home under "
    "Plugins > Add Plugin."
)
_NO_SUCH_FIELD: Final = "The site has no SEO plugin with such a field that Remit can reach. Leave it out."
_VARIABLE_ADVICE: Final = {
    YOAST: "Yoast SEO writes variables like %%title%%.",
    RANK_MATH: "Rank Math writes variables like %title%.",
    AIOSEO: "All in One SEO writes variables like #post_title.",
    SEOPRESS: "SEOPress writes variables like %%post_title%%.",
    SEO_FRAMEWORK: "The SEO Framework has no variables, so send the text itself.",
    SLIM_SEO: "Slim SEO writes variables like {{ post.title }}.",
    NO_SEO_PLUGIN: "It has no SEO plugin that Remit knows, so send the text itself.",
}
_TAG: Final = re.compile(r"<(?![\s3])\S*")
"""All in One SEO removes this from what it prints, however it is escaped."""


async def settings_of(site: WordPress, post_id: str | None) -> SearchSettings:
    """Return the settings of a post or of a new one. Raises Unprepared if the read fails."""
    if not isinstance(site, ShowsSearch):
        return SearchSettings()
    return require_read_result(await site.search.settings(post_id))


async def result_of(site: WordPress, post_id: str | None) -> SearchResult | None:
    """Return what the SEO plugin says it prints. Raises Unprepared if the read fails."""
    if post_id is None or not isinstance(site, ShowsSearch):
        return None
    return require_read_result(await site.search.result(post_id))


def planned_values(params: PublishParams) -> dict[str, Any]:
    """Return the search fields that a plan writes. A whole article always writes its description."""
    restored = (params.edit or {}).get("writes", {})
    values = {name: restored[name] for name in DEFAULTS if name in restored} | proposed_seo(params.fields)
    if params.edit is None or DESCRIPTION in params.named:
        values[DESCRIPTION] = params.meta_description
    return values


async def check_search_fields(site: WordPress, params: PublishParams, *, in_plan: bool = False) -> SearchSettings:
    """Return the settings of the post to write. Raises FieldRefused if the site cannot take the planned values."""
    settings = await settings_of(site, params.post_id)
    values = planned_values(params)
    if missing := [name for name in values if name not in settings.stored and _must_be_stored(name, params, in_plan)]:
        problem = f"This site does not let Remit change {', '.join(missing)} of a {params.post_type}."
        raise FieldRefused(missing[0], _with_way_to_store(problem, settings))
    if params.edit and not _needed_in_read(params, settings) <= params.edit["stamps"].keys():
        raise FieldRefused(
            "base_version", with_agent_advice("The post was read without its `seo` fields.", "Read it again.")
        )
    restricted = [name for name in (CANONICAL, INDEX) if name in values]
    if restricted and isinstance(site, ShowsSearch) and not require_read_result(await site.search.may_set_indexing()):
        problem = f"Changing {restricted[0]} needs a WordPress account with the Editor role."
        raise FieldRefused(restricted[0], with_remedy(problem, GIVE_EDITOR_ROLE))
    if not params.undoes:
        _check_variables(values, settings.seo_plugin)
    _check_limits_of_plugin(values, params, settings)
    await refuse_foreign_values(site, params, settings, values)
    return settings


def advice_for_missing_field(settings: SearchSettings) -> str:
    """Say what would let Remit write a field that the site does not expose."""
    if not settings.through_plugin:
        return _INSTALL
    return UPDATE_PLUGIN if settings.plugin_is_outdated else _NO_SUCH_FIELD


def _with_way_to_store(problem: str, settings: SearchSettings) -> str:
    if not settings.through_plugin:
        return with_remedy(f"{problem} That needs Remit's WordPress plugin.", INSTALL_PLUGIN)
    if settings.plugin_is_outdated:
        return with_remedy(f"{problem} Remit's WordPress plugin is outdated.", INSTALL_PLUGIN)
    return with_agent_advice(f"{problem} It has no SEO plugin with such a field that Remit can reach.", "Leave it out.")


def _needed_in_read(params: PublishParams, settings: SearchSettings) -> set[str]:
    """An undo restores what was read. A read has no social fields if none are set."""
    return {name for name in proposed_seo(params.fields) if name != SOCIAL or settings.stored[SOCIAL]}


def _check_limits_of_plugin(values: Mapping[str, Any], params: PublishParams, settings: SearchSettings) -> None:
    if values.get(INDEX) is True and not settings.default_index and not settings.can_force_index:
        problem = f"The SEO plugin gives every {params.post_type} noindex, and lets no single one override that."
        raise FieldRefused(INDEX, with_remedy(problem, "An administrator can change that in the plugin's settings."))
    if params.undoes and values.get(DESCRIPTION) == "" and settings.covered_description:
        problem = f"The undo would erase {quote_excerpt(settings.covered_description)}, which the SEO plugin stores."
        raise FieldRefused(DESCRIPTION, with_agent_advice(problem, "Propose an edit with that description instead."))
    if settings.seo_plugin != AIOSEO or params.undoes:
        return
    for name in (TITLE, DESCRIPTION):
        if name in settings.native and (tag := _TAG.search(values.get(name, ""))):
            raise FieldRefused(name, f"All in One SEO would remove {quote_excerpt(tag[0])}. Write it without <.")


def _must_be_stored(name: str, params: PublishParams, in_plan: bool) -> bool:
    """A new description that the site drops is only a warning, which comes from the draft. A plan shows no draft."""
    if name != DESCRIPTION:
        return True
    return params.edit is not None and (in_plan or not params.meta_description) and not params.undoes


def _check_variables(values: Mapping[str, Any], seo_plugin: str) -> None:
    if seo_plugin not in _VARIABLE_ADVICE:
        return
    for name in (TITLE, DESCRIPTION):
        for variable in VARIABLE.findall(values.get(name, "")):
            owners = (YOAST, SEOPRESS) if variable.startswith("%%") else (RANK_MATH,)
            if seo_plugin not in owners:
                raise FieldRefused(name, f"This site cannot fill in {variable}. {_VARIABLE_ADVICE[seo_plugin]}")
