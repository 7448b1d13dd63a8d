"""Choose the language of a post on a site that uses Polylang.

Polylang fixes a post's language when the post is created. If the post is then given a term of another language,
Polylang copies that term, and it drops a parent of another language. Both are checked before anything is written.
"""

from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import parse_qs, urlsplit

from execution.articles.ports.site_structure import Language, SiteEntry, SiteStructure
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.field_lookup import FieldRefused, require_read_result


async def choose_language(
    site: WordPress, structure: SiteStructure, params: PublishParams, post: Mapping[str, Any], parent: SiteEntry | None
) -> Language | None:
    """Return the language, or None on a site without languages. `post` is empty for a new post. Raises FieldRefused."""
    languages, asked = require_read_result(await structure.languages()), (params.fields or {}).get("language", "")
    if not languages:
        if asked and (plugin := require_read_result(await structure.unsupported_translator())):
            fix = 'Remove language and save the post with status "draft", so that an editor can choose it.'
            raise FieldRefused("language", f"Remit cannot set a language on a site that uses {plugin}. {fix}")
        return None
    languages = tuple(sorted(languages, key=lambda each: not each.is_default))
    possible = [_language_named(asked, languages)] if asked else list(languages)
    if post:
        current = await _languages_of_post(site, languages, params.post_id or "", post)
        if not (possible := [each for each in possible if each in current]):
            fix = "Remove language, or publish the translation as a new article."
            raise FieldRefused(
                "language", f"The post is in {_list_language_names(current)}, which Remit cannot change. {fix}"
            )
    if parent is not None:
        possible = _narrow_languages(possible, _languages_of_url(parent.url, languages), "parent", "The parent page")
    for name, having in (await _languages_of_terms(site, languages, "categories", params.categories)).items():
        possible = _narrow_languages(possible, having, "categories", f'The category "{name}"')
    if len(possible) > 1:  # a missing tag is created, so tags suggest a language but never rule one out
        tags = (await _languages_of_terms(site, possible, "tags", params.tags)).values()
        possible.sort(key=lambda each: -sum(each in having for having in tags))
    return possible[0]


async def has_language(structure: SiteStructure, url: str, code: str) -> bool:
    """Return whether a post's URL is consistent with this language."""
    return any(each.code == code for each in _languages_of_url(url, require_read_result(await structure.languages())))


def _language_named(asked: str, languages: Sequence[Language]) -> Language:
    wanted = asked.strip().casefold().replace("_", "-")
    for name in (wanted, wanted.partition("-")[0]):
        for each in languages:
            if name in (each.code.casefold(), each.name.casefold(), each.locale.casefold().replace("_", "-")):
                return each
    raise FieldRefused(
        "language", f'The site has no language "{asked}". Use the code of {_list_language_names(languages)}.'
    )


def _narrow_languages(
    possible: Sequence[Language], having: Sequence[Language], field: str, what: str
) -> list[Language]:
    both = [each for each in possible if each in having]
    if not both:
        fix = "A post, its categories and its parent must have the same language."
        raise FieldRefused(
            field,
            f"{what} is in {_list_language_names(having)}, but the post is in {_list_language_names(possible)}. {fix}",
        )
    return both


async def _languages_of_terms(
    site: WordPress, languages: Sequence[Language], taxonomy: str, names: tuple[str, ...]
) -> dict[str, list[Language]]:
    """Return the languages in which each name exists. Names that exist in none are left out."""
    found: dict[str, list[Language]] = {}
    for language in languages:
        for match in require_read_result(await site.in_language(language.code).terms.find(taxonomy, names)):
            if match.term_id is not None or match.candidates:
                found.setdefault(match.name, []).append(language)
    return found


async def _languages_of_post(
    site: WordPress, languages: Sequence[Language], post_id: str, post: Mapping[str, Any]
) -> list[Language]:
    """Free Polylang does not report a post's language. Its URL shows it, or else its categories do."""
    by_url = _languages_of_url(post["url"], languages)
    if len(by_url) > 1 and post["categories"]:
        names = require_read_result(await site.article(post_id=post_id)).categories
        for language in by_url:
            matches = require_read_result(await site.in_language(language.code).terms.find("categories", names))
            if any(match.term_id in post["categories"] for match in matches):
                return [language]
    return by_url


def _languages_of_url(url: str, languages: Sequence[Language]) -> list[Language]:
    """Return the languages that a URL may have. A site with `/language/` roots may leave it out of post URLs."""
    if named := [each for each in languages if each.code in parse_qs(urlsplit(url).query).get("lang", ())]:
        return named
    best = max(
        (each for each in languages if url.startswith(each.root_url)), key=lambda each: len(each.root_url), default=None
    )
    if best is None or (best.is_default and any("/language/" in each.root_url for each in languages)):
        return list(languages)
    return [best]


def _list_language_names(languages: Sequence[Language]) -> str:
    return " or ".join(f"{each.name} ({each.code})" for each in languages)
