"""Reads a declaration's `limits`, and says which of them a call exceeds."""

from typing import Any, Literal

from execution.articles.text.copies.pictures import picture_problem
from execution.core.plans.step_copies import URL_CHARS, ArgumentLimits
from execution.intents.model import Context
from execution.text.picture_sources import length_with_urls, stored_sources, text_length
from server.intents.declared.expressions import Scope, render_templates, template_references
from server.intents.declared.schema import Declaration, require


def argument_limits(declaration: Declaration, scope: Scope) -> dict[str, ArgumentLimits]:
    """Return the limits with a place's settings filled in. Raises InvalidDeclaration or BadValue."""
    limits = {}
    for name, table in declaration.limits.items():
        settings = [path[-1] for path in template_references(table.chars_max)]
        limits[name] = ArgumentLimits(
            kind=_kind_of(declaration, name),
            chars_max=_number(f"limits.{name}.chars_max", table.chars_max, scope),
            setting=f"{settings[0]} in [intent.{declaration.name}]" if settings else "",
            formats=table.formats,
            bytes_max=_number(f"limits.{name}.bytes_max", table.bytes_max, scope),
            hosts=declaration.picture_hosts,
            link_hosts=table.link_hosts,
        )
    return limits


def _kind_of(declaration: Declaration, name: str) -> Literal["text", "html", "picture"]:
    if name in declaration.arguments_of_type("html"):
        return "html"
    return "picture" if name in declaration.arguments_of_type("picture") else "text"


def _number(key: str, template: int | str | None, scope: Scope) -> int | None:
    if template is None:
        return None
    value = render_templates(template, scope)
    require(type(value) is int and value > 0, key, "must be a whole number above 0", f"Correct {template}.")
    return int(value)


async def exceeded_limits(declaration: Declaration, ctx: Context[Any, Any], scope: Scope) -> list[str]:
    """Return a warning for each. The call stays as it is, because a system may accept more than it documents."""
    warnings = []
    for name, limit in argument_limits(declaration, scope).items():
        value = scope["args"].get(name)
        if not isinstance(value, str):
            continue
        length = text_length(value)
        pictures = {f"the {name}": value} if limit.kind == "picture" else {}
        if limit.kind == "html":
            length = length_with_urls(value, URL_CHARS)
            pictures = {f"picture {number}": each for number, each in enumerate(stored_sources(value), start=1)}
        if limit.chars_max is not None and length > limit.chars_max:
            excess = f"it has {length:,} characters, and the limit is {limit.chars_max:,}"
            warnings.append(f"The system may refuse the {name}: {excess}.")
        for label, reference in pictures.items():
            assert ctx.artifacts is not None, "the engine gives every context its store"
            if problem := picture_problem(await ctx.artifacts.get(reference), limit.formats, limit.bytes_max):
                warnings.append(f"The system may refuse {label}: {problem}.")
                break  # one picture is enough to warn of, and the stored warning has a limit too
    return warnings
