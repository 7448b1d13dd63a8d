"""Choose the primary category of a post among its categories."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from execution.articles.ports.categories import PRIMARY_CATEGORY, ManagesCategories, names_path, path_of
from execution.articles.ports.terms import SiteTerms
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.field_lookup import FieldRefused, require_read_result
from execution.articles.text.advice import INSTALL_PLUGIN
from execution.text.phrases import with_agent_advice, with_remedy

_NEEDS_PLUGIN: Final = with_remedy(
    "Choosing primary_category needs the current version of Remit's WordPress plugin.",
    INSTALL_PLUGIN,
    "Or remove primary_category.",
)
_CHOSEN_ELSEWHERE: Final = (
    'On this site, the plugin or theme "{}" chooses the category in a post\'s URL, and Remit cannot change its '
    "setting. Remove primary_category, or give the post only one category."
)


@dataclass(frozen=True, slots=True)
class PrimaryChoice:
    """`term_id` is 0 for none, and for a category that does not exist yet. `previous` names the post's present one."""

    term_id: int
    name: str
    previous: str


def listed_primary(params: PublishParams) -> str | None:
    """Return the one entry of the proposed categories that `primary_category` names."""
    return _only_match((params.fields or {}).get(PRIMARY_CATEGORY, ""), params.categories)


def replaces_categories(params: PublishParams) -> bool:
    """A whole article always does."""
    return params.edit is None or "categories" in params.named


async def choose_primary(terms: SiteTerms, params: PublishParams, post: Mapping[str, Any]) -> PrimaryChoice | None:
    """Return the primary category to write, if any. `post` is empty for a new post. Raises FieldRefused."""
    asked = (params.fields or {}).get(PRIMARY_CATEGORY)
    if not asked:
        return await _kept_primary(terms, params, post)
    if not isinstance(terms, ManagesCategories):
        raise FieldRefused(PRIMARY_CATEGORY, _NEEDS_PLUGIN)
    await _check_support(terms, params)

    own = require_read_result(await terms.category_labels(post.get("categories", ())))
    previous = own.get(post.get(PRIMARY_CATEGORY, 0), "none")
    if not replaces_categories(params):
        ids = {f"> {label}": term_id for term_id, label in own.items()}
        chosen = ids[_require_match(asked, list(ids))]
        return PrimaryChoice(chosen, own[chosen], previous)

    name = _require_match(asked, params.categories)
    matches = require_read_result(await terms.find("categories", params.categories))
    return PrimaryChoice(matches[params.categories.index(name)].term_id or 0, name, previous)


async def _check_support(terms: ManagesCategories, params: PublishParams) -> None:
    support = require_read_result(await terms.primary_category_support())
    if not support.has_plugin:
        raise FieldRefused(PRIMARY_CATEGORY, _NEEDS_PLUGIN)
    if support.chosen_by:
        raise FieldRefused(PRIMARY_CATEGORY, _CHOSEN_ELSEWHERE.format(support.chosen_by))
    if not _is_guarded(params):
        raise FieldRefused(
            PRIMARY_CATEGORY,
            with_agent_advice("The read of this post has no primary_category.", "Read the post again."),
        )


def _is_guarded(params: PublishParams) -> bool:
    """An edit can write only what its read has, because it must notice a change and be able to restore the value."""
    return params.edit is None or PRIMARY_CATEGORY in params.edit["stamps"]


async def _kept_primary(terms: SiteTerms, params: PublishParams, post: Mapping[str, Any]) -> PrimaryChoice | None:
    """Write the present choice again with new categories, so that the draft has the URL that the post will have."""
    present = post.get(PRIMARY_CATEGORY)
    if not present or not replaces_categories(params) or not _is_guarded(params):
        return None
    for match in require_read_result(await terms.find("categories", params.categories)):
        if match.term_id == present:
            return PrimaryChoice(present, match.name, match.name)
    return PrimaryChoice(0, "none", "a category that is removed")


def _require_match(asked: str, names: Sequence[str]) -> str:
    if name := _only_match(asked, names):
        return name
    choices = ", ".join(f'"{name.removeprefix("> ")}"' for name in names) or "none"
    problem = f'primary_category "{asked}" must name exactly one of the post\'s categories ({choices}).'
    raise FieldRefused(PRIMARY_CATEGORY, f"{problem} Correct it, or add it to `categories`.")


def _only_match(asked: str, names: Sequence[str]) -> str | None:
    """Either side can omit ancestors. A name with the same path wins."""
    fitting = [name for name in names if names_path(asked, _parts(name)) or names_path(name, _parts(asked))]
    same = [name for name in fitting if len(_parts(name)) == len(_parts(asked))]
    best = same or fitting
    return best[0] if asked and len(best) == 1 else None


def _parts(name: str) -> tuple[str, ...]:
    return tuple(filter(None, path_of(name)))
