"""Resolve a proposal's `custom_fields` to meta fields, ACF fields and terms. WordPress ignores a key that it lacks."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from execution.articles.ports.custom_fields import ACF, TERMS, added_field_name, is_empty
from execution.articles.ports.site_structure import PostSchema, SiteStructure
from execution.articles.ports.terms import TermMatch
from execution.articles.publishing.site.acf_values import (
    CHOICES_SHOWN_MAX,
    acf_value,
    check_backslashes,
    check_restorable,
    refusal,
)
from execution.articles.publishing.site.field_lookup import FieldRefused, custom_values, require_read_result
from execution.core.events import canonical
from execution.text.phrases import with_agent_advice, with_remedy
from execution.text.plurals import list_first

TERMS_MAX: Final = 30
TERM_CHARS_MAX: Final = 200


@dataclass(frozen=True, slots=True)
class ResolvedField:
    """A value to write, and how the approver sees it and the one that it replaces."""

    name: str
    value: Any
    text: str
    previous: str


@dataclass(frozen=True, slots=True)
class CustomFields:
    """`post` has the values of the post to overwrite, if any. `guardable` names the fields that an edit has read."""

    structure: SiteStructure
    schema: PostSchema
    post: Mapping[str, Any]
    guardable: Collection[str]

    async def resolve(self, proposed: Mapping[str, Any]) -> list[ResolvedField]:
        """Return the fields to write. Raises FieldRefused."""
        fields = [await self._resolve_key(key, value) for key, value in proposed.items()]
        names = [each.name for each in fields]
        if any(name.startswith(ACF) for name in names):
            fields += self._other_required_fields(names)
        return fields

    async def _resolve_key(self, key: str, value: Any) -> ResolvedField:
        name = added_field_name(key, self.schema.added_fields)
        if name is None or key in self.schema.custom_fields:
            return self._shown_as_json(*custom_values(self.schema, {key: value}).popitem())
        if self.post and (name not in self.post or (self.guardable and name not in self.guardable)):
            detail = with_agent_advice(f'This post has no field "{key}".', "Read the post again, or remove it.")
            raise FieldRefused("custom_fields", detail)
        if name.startswith(TERMS):
            return await self._resolve_terms(key, value)
        if self.post:
            check_restorable(key, self.post[name], self.schema.added_fields[name])
        check_backslashes(key, value, self.post.get(name))
        return self._shown_as_json(name, acf_value(key, value, self.schema.added_fields[name], self.post.get(name)))

    def _other_required_fields(self, named: Collection[str]) -> Iterator[ResolvedField]:
        """ACF refuses a write that omits one. An edit sends its current value, which is then guarded like the rest."""
        for name, schema in self.schema.added_fields.items():
            if name in named or schema.get("required") is not True:
                continue
            key = name.removeprefix(ACF)
            if name not in self.guardable or (is_empty(self.post.get(name)) and self.post.get(name) is not False):
                fix = "Add it. If the site's custom_fields in remit.toml do not list it, the user must add it there."
                raise refusal(key, f"is required whenever an ACF field is set. {fix}")
            check_backslashes(key, self.post[name])
            yield ResolvedField(name, self.post[name], "unchanged", "")

    def _shown_as_json(self, name: str, value: Any) -> ResolvedField:
        return ResolvedField(name, value, canonical(value), canonical(self.post.get(name)))

    async def _resolve_terms(self, taxonomy: str, value: Any) -> ResolvedField:
        matches = require_read_result(await self.structure.find_terms(taxonomy, _term_names(taxonomy, value)))
        names = {_term_id(taxonomy, each): each.name for each in matches}
        before = require_read_result(await self.structure.term_names(taxonomy, self.post.get(TERMS + taxonomy, ())))
        text = ", ".join(names.values()) or "none"
        return ResolvedField(TERMS + taxonomy, sorted(names), text, ", ".join(before) or "none")


def _term_names(taxonomy: str, value: Any) -> tuple[str, ...]:
    if is_empty(value):
        return ()
    names = value if isinstance(value, list) else [value]
    are_names = all(isinstance(each, str) and 0 < len(each.strip()) <= TERM_CHARS_MAX for each in names)
    if not are_names or len(names) > TERMS_MAX:
        raise FieldRefused("custom_fields", f'The taxonomy "{taxonomy}" needs a list of up to {TERMS_MAX} term names.')
    return tuple(names)


def _term_id(taxonomy: str, match: TermMatch) -> int:
    if match.term_id is not None:
        return match.term_id
    choices = list_first(match.candidates or match.existing, CHOICES_SHOWN_MAX)
    if match.candidates:
        raise FieldRefused(
            "custom_fields", f'Several terms of "{taxonomy}" match "{match.name}". Use one of: {choices}.'
        )
    advice = f"Or use one of: {choices}." if choices else ""
    problem = f'The taxonomy "{taxonomy}" has no term "{match.name}".'
    raise FieldRefused("custom_fields", with_remedy(problem, "An editor can create the term in WordPress.", advice))
