"""Checks `[site.SITE.steps.NAME]` against the intents that the home enables."""

import difflib
from collections.abc import Collection, Mapping
from typing import Any, Final

from execution.catalog import Catalog, CatalogEntry
from execution.core.plans.added_steps import ARTICLE, STEPS, AddedStep, Occasion
from server.configuration.loader import CONFIG_NAME, Config, ConfigError
from server.configuration.settings import StepSection
from server.intents.declared.expressions import Expression, split_template, template_references

ARTICLE_FIELDS: Final = (
    *("url", "urls", "title", "description", "html", "picture", "picture_url"),
    *("site", "id", "version", "occasion"),
)
_LISTS: Final = frozenset({"article.urls"})


def configured_steps(config: Config, catalog: Catalog, site: str) -> tuple[AddedStep, ...]:
    """Return the site's steps in the order of the file. Raises ConfigError."""
    steps: dict[str, AddedStep] = {}
    for name, section in config.settings.site[site].steps.items():
        where = f"{config.home / CONFIG_NAME}, site.{site}.steps.{name}"
        intent = _find_intent(catalog, where, section.intent or name)
        reads = _checked_references(f"{where}.arguments", section.arguments, steps)
        _check_argument_names(f"{where}.arguments", section.arguments, _schema_of(catalog, intent))
        needed = [steps[path[1]] for path in reads if path[0] == STEPS]
        steps[name] = AddedStep(
            name=name,
            intent=intent.name,
            place=_choose_place(catalog, f"{where}.place", intent, section.place),
            occasions=_choose_occasions(f"{where}.on", section, intent, needed),
            arguments=section.arguments,
            reads=reads,
            is_harmless=intent.is_harmless,
        )
    return tuple(steps.values())


def _find_intent(catalog: Catalog, where: str, name: str) -> CatalogEntry:
    usable = {
        intent.name.removeprefix("propose_"): intent
        for intent in catalog.intents.values()
        if intent.tool is not None and (intent.grant not in catalog.servers or _is_write_tool(catalog, intent))
    }
    if name in usable:
        return usable[name]
    server = name.partition(".")[0]
    if server in catalog.servers:
        tools = [each for each in usable if each.startswith(f"{server}.")]
        fix = f"Set `intent` to one of its writes that is turned on: {', '.join(tools) or 'there is none'}."
        raise ConfigError(where, f'"{name}" is not a write of the server {server}', fix)
    fix = f"Enable it with [intent.{server}], or set `intent` to an enabled one. {_suggest(name, usable)}"
    raise ConfigError(where, f'no intent "{name}" is enabled', fix.strip())


def _is_write_tool(catalog: Catalog, intent: CatalogEntry) -> bool:
    tool = catalog.server_tool(intent)
    return tool is not None and not tool.read_only


def _choose_place(catalog: Catalog, where: str, intent: CatalogEntry, given: str | None) -> str:
    tool = catalog.server_tool(intent)
    places = list(intent.places if tool is None else tool.places)
    if given is None and len(places) == 1:
        return places[0]
    if given is None:
        raise ConfigError(where, "the intent has several places", f"Set `place` to one of: {', '.join(places)}.")
    if given not in places:
        raise ConfigError(where, f'the intent has no place "{given}"', f"Use one of: {', '.join(places)}.")
    return given


def _choose_occasions(where: str, section: StepSection, intent: CatalogEntry, needed: list[AddedStep]) -> list[str]:
    """A step that uses a result can only run when the step that gives it does."""
    possible = [each.value for each in Occasion if all(each in step.occasions for step in needed)]
    occasions: list[str] = list(dict.fromkeys(section.on or ()))
    if section.on is None:
        occasions = possible if intent.is_harmless else [Occasion.PUBLICATION.value]
    if not occasions or not set(occasions) <= set(possible):
        names = ", ".join(sorted({step.name for step in needed}))
        problem = f"the step uses the result of {names}, which does not run on the same occasions"
        raise ConfigError(where, problem, f"Give it only occasions of {names}, or add occasions there.")
    return occasions


def _checked_references(where: str, arguments: Mapping[str, Any], earlier: Collection[str]) -> list[list[str]]:
    try:
        references = sorted(set(template_references(dict(arguments))))
    except ValueError as error:
        raise ConfigError(where, str(error), "Correct the template, as in ${article.url}.") from None
    for path in references:
        shown = f"${{{'.'.join(path)}}}"
        if path[0] == ARTICLE and (len(path) != 2 or path[1] not in ARTICLE_FIELDS):
            raise ConfigError(where, f"the article has no value {shown}", _suggest(path[-1], ARTICLE_FIELDS))
        if path[0] == STEPS and (len(path) < 3 or path[1] not in earlier):
            fix = "Name a step above this one and a field of its result, as in ${steps.NAME.id}."
            raise ConfigError(where, f"{shown} is not a result of an earlier step", fix)
        if path[0] == STEPS and any(other[: len(path)] == path for other in references if other != path):
            raise ConfigError(where, f"{shown} is an object, and a step can use only single values", "Name a field.")
        if path[0] not in (ARTICLE, STEPS):
            fix = "Arguments can use only ${article.NAME} and ${steps.STEP.NAME}. Use settings in the intent's file."
            raise ConfigError(where, f"{shown} is unknown here", fix)
    return [list(path) for path in references]


def _schema_of(catalog: Catalog, intent: CatalogEntry) -> Mapping[str, Any]:
    assert intent.tool is not None
    tool = catalog.server_tool(intent)
    return intent.tool.arguments.model_json_schema() if tool is None else tool.schema_at("")


def _check_argument_names(where: str, arguments: Mapping[str, Any], schema: Mapping[str, Any]) -> None:
    """The values depend on the article, so they are validated when its approval is requested."""
    properties = schema.get("properties", {})
    is_open = not properties or schema.get("additionalProperties") not in (None, False)
    for name, value in arguments.items():
        if name not in properties and not is_open:
            raise ConfigError(f"{where}.{name}", "the intent has no such argument", _suggest(name, properties))
        _check_list(f"{where}.{name}", value, properties.get(name, {}))
    if missing := [name for name in schema.get("required", ()) if name not in arguments]:
        fix = f'Add it, as in arguments = {{ {missing[0]} = "${{article.url}}" }}.'
        raise ConfigError(where, f"the intent requires the argument `{'`, `'.join(missing)}`", fix)


def _check_list(where: str, value: Any, schema: Any) -> None:
    wanted = schema.get("type") if isinstance(schema, dict) else None
    is_list = isinstance(value, list)
    if isinstance(value, str):
        match split_template(value):
            case (Expression() as lone,) if [".".join(each) for each in lone.references()] != [lone.source]:
                return  # a function can give either
            case (Expression() as lone,):
                is_list = lone.source in _LISTS
            case _:
                pass
    if wanted == "array" and not is_list:
        raise ConfigError(where, "the intent needs a list", 'Put the value in brackets, as in ["${article.url}"].')
    if wanted == "string" and is_list:
        raise ConfigError(where, "the intent needs a text, not a list", 'Give one value, as in "${article.url}".')


def _suggest(name: str, known: Collection[str]) -> str:
    near = difflib.get_close_matches(name, list(known), n=1)
    if near:
        return f"Did you mean `{near[0]}`?"
    return f"Use one of: {', '.join(known)}." if known else ""
