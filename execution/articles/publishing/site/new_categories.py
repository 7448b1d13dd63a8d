"""Decide which categories a publication creates, and what they do to its URL. The pivot creates them."""

import html
import re
import unicodedata
from collections.abc import Sequence
from dataclasses import replace
from typing import Final
from urllib.parse import quote

from execution.articles.ports.categories import PRIMARY_CATEGORY, ManagesCategories, NewCategory, names_path, path_of
from execution.articles.ports.terms import SiteTerms
from execution.articles.ports.wordpress import Article, Rendering
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.field_lookup import require_read_result
from execution.articles.publishing.site.primary_category import listed_primary
from execution.articles.text.advice import GIVE_EDITOR_ROLE
from execution.core.definition import CheckFinding
from execution.text.phrases import with_remedy

NEW_CATEGORIES_MAX: Final = 5
"""Each needs a connection of its own, and a host allows few."""
NAME_CHARS_MAX: Final = 200
"""The size of WordPress's column for term names, which holds HTML."""
SLUG_NOTE: Final = "WordPress chooses the slug of the new category, so that part of this URL can differ."
_ACCENT: Final = re.compile("(?<=[a-z])[\u0300-\u036f]+")


class CategoryRefused(Exception):
    """A missing category cannot be created."""

    def __init__(self, detail: str, code: str = "unknown_category") -> None:
        super().__init__(detail)
        self.finding = CheckFinding(code=code, where="categories", detail=detail)


async def categories_to_create(terms: SiteTerms, params: PublishParams, missing: Sequence[str]) -> list[NewCategory]:
    """Return the `missing` categories and their missing parents, parents first. Raises CategoryRefused, Unprepared."""
    if not missing:
        return []
    if not isinstance(terms, ManagesCategories) or not require_read_result(await terms.may_create_categories()):
        problem = f'Category "{missing[0]}" does not exist, and Remit\'s WordPress account may not create categories.'
        raise CategoryRefused(with_remedy(problem, GIVE_EDITOR_ROLE, "Or remove the category."))
    primary = listed_primary(params)
    found: dict[str, NewCategory] = {}
    for name in missing:
        _check_name(name)
        lineage = await _missing_lineage(terms, terms, name)
        for each in lineage:
            found.setdefault(each.label.lower(), each)
        key = lineage[-1].label.lower()
        own = found[key]
        found[key] = replace(own, listed_as=(*own.listed_as, name), is_primary=own.is_primary or name == primary)
        if len(found) > NEW_CATEGORIES_MAX:
            raise CategoryRefused(f"An article can create at most {NEW_CATEGORIES_MAX} categories. Remove some.")
    created = _with_one_spelling(found)
    _check_others_stay_unique(created, [name for name in params.categories if name not in missing])
    return created


def _check_name(name: str) -> None:
    for part in _parts(name):
        if not 0 < len(html.escape(part, quote=False)) <= NAME_CHARS_MAX:
            raise CategoryRefused(f'A part of the category "{name}" is blank or too long for WordPress. Change it.')


def _parts(name: str) -> tuple[str, ...]:
    """Return the names in a path, without the empty one that anchors it."""
    path = path_of(name)
    return path[1:] if len(path) > 1 and not path[0] else path


async def _missing_lineage(terms: SiteTerms, site: ManagesCategories, name: str) -> list[NewCategory]:
    """Return the categories from below the nearest ancestor that exists down to the named one."""
    parts = _parts(name)
    anchor = "> " if len(parts) < len(path_of(name)) else ""
    ancestors = tuple(anchor + " > ".join(parts[:depth]) for depth in range(1, len(parts)))
    matches = require_read_result(await terms.find("categories", ancestors))
    parent_id = 0
    known: tuple[str, ...] = ()
    for depth, match in reversed(list(enumerate(matches, start=1))):
        if match.candidates:
            paths = " or ".join(f'"{path}"' for path in match.candidates[:NEW_CATEGORIES_MAX])
            detail = f'Several categories could be the parent of "{name}". Begin its path with {paths}.'
            raise CategoryRefused(detail, "ambiguous_category")
        if match.term_id is not None:
            parent_id = match.term_id
            known = path_of(require_read_result(await site.category_labels((parent_id,))).get(parent_id, match.name))
            parts = parts[depth:]
            break
    return [
        NewCategory(path=(*known, *parts[:depth]), parent_id=parent_id if depth == 1 else None)
        for depth in range(1, len(parts) + 1)
    ]


def _with_one_spelling(found: dict[str, NewCategory]) -> list[NewCategory]:
    """Two names can spell one new parent in different cases. The first spelling is created."""
    created: dict[str, NewCategory] = {}
    for key, category in found.items():
        path = category.path
        if category.parent_id is None:
            path = (*created[" > ".join(path[:-1]).lower()].path, path[-1])
        created[key] = replace(category, path=path)
    return list(created.values())


def _check_others_stay_unique(created: list[NewCategory], existing: list[str]) -> None:
    """The existing categories are looked up by name again after the write."""
    for name in existing:
        if twin := next((each for each in created if names_path(name, each.path)), None):
            detail = (
                f'"{name}" could also mean the new category "{twin.label}". Give its whole path, beginning with ">".'
            )
            raise CategoryRefused(detail, "ambiguous_category")


async def with_new_category_in_url(terms: SiteTerms, article: Article, draft: Rendering) -> Rendering:
    """Return the draft as it would be with the new categories, which it cannot have yet. Raises Unprepared."""
    category = _category_in_url(article)
    if category is None or not isinstance(terms, ManagesCategories):
        return draft
    root = next(each for each in article.new_categories if _is_first_new_ancestor(each, category))
    slugs = require_read_result(await terms.category_slugs(filter(None, (*draft.categories, root.parent_id))))
    own = [_likely_slug(name) for name in category.path[len(root.path) - 1 :]]
    path = "/".join(filter(None, (slugs.get(root.parent_id or 0), *own)))

    scheme, _, rest = draft.permalink.partition("//")
    for former in sorted((slugs[each] for each in draft.categories if each in slugs), key=len, reverse=True):
        before, found, after = rest.rpartition(f"/{former}/")
        if found:
            return replace(draft, permalink=f"{scheme}//{before}/{path}/{after}", categories=())
    return draft


def _category_in_url(article: Article) -> NewCategory | None:
    """Without a primary category, WordPress takes the oldest."""
    if primary := next((each for each in article.new_categories if each.is_primary), None):
        return primary
    if article.categories or article.fields.get(PRIMARY_CATEGORY):
        return None
    return next((each for each in article.new_categories if each.listed_as), None)


def _is_first_new_ancestor(candidate: NewCategory, category: NewCategory) -> bool:
    return candidate.parent_id is not None and category.path[: len(candidate.path)] == candidate.path


def _likely_slug(name: str) -> str:
    """WordPress removes the accents of Latin letters, and percent-encodes other scripts."""
    plain = unicodedata.normalize("NFC", _ACCENT.sub("", unicodedata.normalize("NFD", name.lower())))
    words = re.split(r"[\s./–—-]+", re.sub(r"[^\w\s./–—-]", "", plain))
    return quote("-".join(filter(None, words))).lower()
