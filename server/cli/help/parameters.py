"""Describes a command's arguments and options in ordinary words, where typer would print Python's types.

--days NUMBER   Days until new access expires. At most 365. Default: 30.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from typer.core import TyperArgument, TyperOption

Parameter = TyperArgument | TyperOption

_FLAGS_BY_VALUE: Final = {
    "DURATION": "--ttl --effects --timeout --for --per --overlap --older-than --newer-than "
    "--check-every --lapse-after --sign-in-every",
    "WHEN": "--since --until",
    "NAME": "--tenant --operator --user --owner --person --world --groups-claim",
    "ID": "--client-id --delivery --article",
    "TEXT": "--reason --comment --note --search --evidence",
    "URL": "--proxy --webhook",
    "ADDRESS": "--host --health-host",
    "PORT": "--port --health-port",
    "FOLDER": "--home --keep",
    "HEADER": "--webhook-header",
    "VAR": "--env --bearer-env",
    "GROUP": "--use --approve --drop-group",
}
_VALUES: Final = {flag: value for value, flags in _FLAGS_BY_VALUE.items() for flag in flags.split()}
"""What these flags take in every command. An option's own `metavar` comes first."""
_INLINE_CHOICES_CHARS_MAX: Final = 20
_USEFUL_LIMIT_MAX: Final = 100_000
"""A higher limit only guards against a typing error."""


class Row(NamedTuple):
    """One line of help. `names` are the spellings, `value` is the placeholder of an option that takes one."""

    names: tuple[str, ...]
    value: str
    meaning: str

    @property
    def usage(self) -> str:
        return f"{', '.join(self.names)} {self.value}".rstrip()


def visible(parameters: Iterable[object]) -> list[Parameter]:
    """Return the parameters that help shows."""
    return [each for each in parameters if isinstance(each, Parameter) and not each.hidden]


def rows_by_section(parameters: list[Parameter], sections: Mapping[str, str]) -> dict[str, list[Row]]:
    """Group the rows under their headings. `sections` has the flags of each heading, separated by spaces."""
    options = {each.opts[0]: each for each in parameters if isinstance(each, TyperOption)}
    grouped = {"Arguments": [describe(each) for each in parameters if isinstance(each, TyperArgument)]}
    for heading, flags in sections.items():
        grouped[heading] = [describe(options.pop(flag)) for flag in flags.split() if flag in options]
    grouped["Other options" if sections else "Options"] = [describe(each) for each in options.values()]
    return {heading: rows for heading, rows in grouped.items() if rows}


def usage_of_arguments(parameters: list[Parameter]) -> Iterator[str]:
    """Yield each argument as the usage line shows it: NAME, [NAME] or NAME..."""
    for argument in parameters:
        if isinstance(argument, TyperArgument):
            name = _argument_name(argument)
            yield name if argument.required else f"[{name}]"


def describe(parameter: Parameter) -> Row:
    """Return the row of an argument or an option."""
    if isinstance(parameter, TyperArgument):
        names: tuple[str, ...] = (_argument_name(parameter),)
        value = ""
    else:
        names = (*parameter.opts, *parameter.secondary_opts)
        value = _placeholder(parameter)
    meaning = " ".join((parameter.help or "", *_notes(parameter, value)))
    return Row(names, value, meaning.strip())


def _argument_name(argument: TyperArgument) -> str:
    name = argument.metavar or argument.opts[0].upper().removesuffix("_ID")
    return name if argument.nargs == 1 else f"{name}..."


def _placeholder(option: TyperOption) -> str:
    if option.is_flag:
        return ""
    if option.metavar:
        return option.metavar
    choices = "|".join(_choices(option))
    if 0 < len(choices) <= _INLINE_CHOICES_CHARS_MAX:
        return choices
    flag = option.opts[0]
    if flag in _VALUES:
        return _VALUES[flag]
    if option.type_descriptor.annotation in (int, float):
        return "NUMBER"
    if option.type_descriptor.is_path:
        return "FILE"
    return flag.lstrip("-").replace("-", "_").upper()


def _choices(parameter: Parameter) -> list[str]:
    return [str(getattr(choice, "value", choice)) for choice in parameter.type_descriptor.choices or ()]


def _notes(parameter: Parameter, value: str) -> Iterator[str]:
    """Yield the sentences that follow from the declaration."""
    choices = _choices(parameter)
    if choices and value != "|".join(choices):
        yield f"One of {', '.join(choices[:-1])} or {choices[-1]}."
    if parameter.min is not None and parameter.min > 1:
        yield f"At least {parameter.min:,g}."
    if parameter.max is not None and parameter.max <= _USEFUL_LIMIT_MAX:
        yield f"At most {parameter.max:,g}."
    if parameter.envvar:
        yield f"Also read from {parameter.envvar}."
    if default := _default(parameter):
        yield f"Default: {default}."
    if isinstance(parameter, TyperOption) and parameter.required:
        yield "Required."


def _default(parameter: Parameter) -> str:
    default = parameter.default
    if default is None or not parameter.show_default:
        return ""
    if isinstance(default, bool):
        if not parameter.secondary_opts:
            return ""
        return parameter.opts[0] if default else parameter.secondary_opts[0]
    if isinstance(default, int | float):
        return f"{default:,g}"
    text = str(getattr(default, "value", default))
    return f'"{text}"' if " " in text else text
