"""Sorts a stdio server's variables into plain settings and secrets. Only secrets are removed from results."""

import re
from collections.abc import Collection, Sequence
from typing import Final

from execution.secrets.credentials import find_secrets
from execution.secrets.names import assigns_secret_name, mentions_secret
from server.intents.tool_words import split_words
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.source import literal_template, required_variable
from server.setup.wrapping.url_secrets import has_path_token, is_plain_url

_TYPED_NAME: Final = re.compile(r"[A-Za-z_][\w.-]*", re.ASCII)
_PLAIN_NAME: Final = re.compile(
    r"LC_\w+|(ALLOW|DISABLE|ENABLE|MAX|MIN)_\w+|(\w+_)?(TZ|TIMEZONE|TIME_ZONE|LANG|LANGUAGE|LOCALE|ENCODING|ENV"
    r"|ENVIRONMENT|STAGE|MODE|DEBUG|VERBOSE|LEVEL|REGION|PROFILE|PORT|HOST|TIMEOUT|VERSION|FORMAT|TRANSPORT|ENABLED"
    r"|DISABLED|READONLY|READ_ONLY|HEADLESS|DISPLAY|TOOLSETS|HOME|PATH|PYTHONPATH|DIR|DIRECTORY|FOLDER|FILE|ROOT)"
)
_NAMES_AN_ACCOUNT: Final = re.compile(r"(\w+_)?(USER|USERNAME|USER_NAME|LOGIN|EMAIL)")
_EMAIL_ADDRESS: Final = re.compile(r"[\w.+-]+@[\w-]+(\.[\w-]+)+")
_NAMES_A_FILE: Final = re.compile(r"(/|~/|\.\.?/).*\.\w{2,5}")
_HOLDS_SECRET: Final = re.compile(r"://[^/\s]*@|(?i:^bearer )")
_JSON_MEMBER: Final = re.compile(r'"([\w.-]+)\\*"\s*:\s*\\*"([^"]+)"')


def sort_variables(
    given: Sequence[str], secret_values: Collection[str] = (), *, is_moved: bool = False
) -> tuple[dict[str, str], dict[str, str]]:
    """Return the plain and the secret values of `--env NAME` and `--env NAME=VALUE`. Raises CommandFailed.

    `is_moved`: they come from a client's entry, so any name is meant as one. A strange name on the command line is more
    likely a value that the shell has expanded, and must not be saved or shown.
    """
    plain, secret = dict[str, str](), dict[str, str]()
    for name, (equals, value) in {each.partition("=")[0]: each.partition("=")[1:] for each in given}.items():
        if not equals or not (is_moved or _TYPED_NAME.fullmatch(name)):
            value = required_variable(name)
        is_plain = not looks_secret(name, value) if equals else is_plain_setting(name, value)
        is_plain = is_plain and not has_path_token(value) and not any(each in value for each in secret_values)
        (plain if is_plain else secret)[name] = value
    if any("\n" in value for value in secret.values()):
        fix = "Save the value in a file, and give the server its path."
        raise usage_error("A variable of --env has several lines.", fix)
    return plain, secret


def argument_templates(words: Sequence[str], secret_values: Collection[str]) -> tuple[list[str], dict[str, str]]:
    """Return a template for each word of a command, and the secrets that they refer to. A secret ends its word."""
    templates, secrets = [], {}
    for position, word in enumerate(words):
        value = max((each for each in secret_values if position and word.endswith(each)), key=len, default="")
        if value and word.removesuffix(value)[-1:] in ("", "=", ":", " "):
            secrets[f"argument_{position}"] = value
            templates.append(f"{literal_template(word.removesuffix(value))}${{secrets.argument_{position}}}")
        else:
            templates.append(literal_template(word))
    return templates, secrets


def looks_secret(name: str, value: str) -> bool:
    """Whether a variable's name or value suggests a credential. A switch or the path of a key file is none."""
    if value.lower() in ("", "0", "1", "true", "false") or _NAMES_A_FILE.fullmatch(value):
        return False
    if any(looks_secret(*member) for member in _JSON_MEMBER.findall(value)):
        return True
    return bool(
        mentions_secret(name) or assigns_secret_name(value) or _HOLDS_SECRET.search(value) or find_secrets(value)
    )


def is_plain_setting(name: str, value: str) -> bool:
    """Whether a variable is certainly no secret, such as TZ. An unknown one is treated as a secret."""
    is_known = _PLAIN_NAME.fullmatch(_upper_snake_case(name)) or value.lower() in ("", "0", "1", "true", "false")
    return bool(is_known or _is_address(name, value)) and not looks_secret(name, value)


def _is_address(name: str, value: str) -> bool:
    """A server's results are full of its own URL and its account's email address, so these must stay readable."""
    words = _upper_snake_case(name)
    if _NAMES_AN_ACCOUNT.fullmatch(words) and _EMAIL_ADDRESS.fullmatch(value):
        return True
    # Whoever knows the URL of a webhook can use it, however readable it is.
    return is_plain_url(value) and "HOOK" not in f"{words} {value.upper()}"


def _upper_snake_case(name: str) -> str:
    return "_".join(split_words(name)).upper()
