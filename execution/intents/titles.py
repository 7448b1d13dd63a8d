"""The title of a proposal whose intent declares none: what the intent does, and the arguments that name its object."""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from execution.secrets.names import may_name_secret
from execution.text.titles import first_sentence

PART_CHARS_MAX: Final = 80
NAMES_MAX: Final = 2
_NAMING: Final = re.compile(
    r"(.*_)?(path|file|filename|filepath|source|destination|branch|name|title|subject|url|uri|service|table|id|number)s?"
)
_DESCRIBING: Final = re.compile(r"(.*_)?(query|sql|statement|command|message|element|summary|label)")
_TICKET_KEY: Final = re.compile(r"[A-Za-z][\w./]*[-#]\d+")
_FILE: Final = re.compile(r"(/|~/|[A-Za-z]:\\).*[^/\\]")


def default_title(summary: str, arguments: Mapping[str, Any]) -> str:
    """Return, for example, `Write file: /srv/app.ini`. A wrapped tool's values are nested in `arguments`."""
    if isinstance(nested := arguments.get("arguments"), Mapping):
        arguments = nested
    action = first_sentence(summary, PART_CHARS_MAX)
    names = {
        name: text
        for name, value in arguments.items()
        if _is_identifying_argument(name) and (text := _shorten_middle(value))
    }
    if len(names) > 1:
        names = {name: f"{name} {text}" for name, text in names.items()}
    return f"{action.rstrip('.')}: {', '.join(list(names.values())[:NAMES_MAX])}" if names else action


def tool_title(tool: str, arguments: Mapping[str, Any]) -> str:
    """Return, for example, `Write file: app.ini`. Pass only the arguments that the tool declares."""
    action = tool.replace("_", " ").strip().capitalize()
    source, destination = arguments.get("source"), arguments.get("destination")
    if isinstance(source, str) and isinstance(destination, str):
        kept = 2 if _file_name(source) == _file_name(destination) else 1
        return f"{action}: {_shorten_middle(_file_name(source))} to {_shorten_middle(_file_name(destination, kept))}"
    subject = _telling_value(arguments, _snake_case(tool).split("_")[1:])
    return f"{action}: {subject}" if subject else action


def _telling_value(arguments: Mapping[str, Any], nouns: Sequence[str] = ()) -> str:
    """Prefer a name or path, then a statement or message, the names of nested objects, an ID, and any text.

    nouns: the words of the tool's name after its verb.
    """
    named = {_snake_case(name): value for name, value in sorted(arguments.items())}
    identifying = [name for name in named if _is_identifying_argument(name)]
    vague = [name for name in identifying if re.fullmatch(r"(.*_)?(id|number)s?|repo_path", name)]
    # Titles reach notifications, so arbitrary text is not taken from a call that may carry a credential.
    is_private = any(map(may_name_secret, named))
    candidates = [
        *(_file_names(named[name]) for name in identifying if name not in vague),
        *(value for name, value in named.items() if _DESCRIBING.fullmatch(name)),
        *(list(filter(None, map(_telling_value, _objects_in(value)[:5]))) for value in named.values()),
        *(_file_names(named[name]) for name in vague),
        *(() if is_private else _texts(named, nouns)),
    ]
    return next(filter(None, map(_shorten_middle, candidates)), "")


def _texts(named: Mapping[str, Any], nouns: Sequence[str]) -> list[str]:
    """Those that refer to an object come first: a key such as `JAR-4`, and the `epic` of `update_epic`."""
    texts = {name: value for name, value in named.items() if isinstance(value, str)}
    keys = [text for text in texts.values() if _TICKET_KEY.fullmatch(text)]
    handles = [texts[noun] for noun in nouns if noun in texts and len(texts[noun].split()) == 1]
    return [*keys, *handles, *texts.values()]


def _file_names(value: object) -> list[object]:
    values = value if isinstance(value, list) else [value]
    return [_file_name(each) if isinstance(each, str) else each for each in values]


def _objects_in(value: object) -> list[Mapping[str, Any]]:
    return [each for each in (value if isinstance(value, list) else [value]) if isinstance(each, Mapping)]


def _file_name(text: str, segments: int = 1) -> str:
    """Shorten an absolute path to its last segments. Other text stays as it is."""
    return "/".join(re.split(r"[/\\]", text)[-segments:]) if _FILE.fullmatch(text) else text


def _snake_case(name: str) -> str:
    return re.sub(r"(?<=[a-z])(?=[A-Z])|-", "_", name).lower()


def _is_identifying_argument(name: str) -> bool:
    words = _snake_case(name)
    return words != "request_id" and _NAMING.fullmatch(words) is not None


def _shorten_middle(value: object) -> str:
    """Keep both ends of a long value, because paths and URLs differ at either."""
    scalars = [str(each) for each in (value if isinstance(value, list) else [value]) if type(each) in (str, int)]
    text, half = " ".join(", ".join(scalars).split()), PART_CHARS_MAX // 2
    return text if len(text) <= PART_CHARS_MAX else f"{text[:half]}…{text[-half:]}"
