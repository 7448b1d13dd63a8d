"""The operators of a home: who is meant, is it really them, may they do that, and whose yes a worker believes.

A name is no proof: whatever an operator does is done with their key. It is looked for where `--operator` or
REMIT_OPERATOR_KEY says, else in the home's folder `operators`, where `init` puts it; where operators keep their keys
elsewhere, nobody acts by a name alone.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final

from capabilities.file_cache import stamp
from capabilities.keys import OperatorKey, decode_operator_key, load_operator_key
from execution.policy.approvers import Approver, Approvers, others
from server.configuration.loader import (
    CONFIG_NAME,
    OPERATOR_KEY_VARIABLE,
    Config,
    ConfigError,
    load_config,
    operator_key_from_environment,
)
from server.configuration.roles import ROLES, Role, Verb
from server.configuration.settings import Settings
from server.exits import CommandFailed, Exit

KEYS_FOLDER: Final = "operators"
KEY_SUFFIX: Final = ".pem"
_ANOTHER: Final = "Add another [operator.NAME] with the role approve (`remit keys operator NAME` makes it)"

log = logging.getLogger("remit.operators")


def named_operator(settings: Settings, named: str | None) -> str:
    """The name that is meant, else the only one that this home knows. Raises CommandFailed."""
    known = sorted(settings.operator)
    name = (named or "").removeprefix("operator:") or (known[0] if len(known) == 1 else "")
    if name not in known:
        fix = f"Use one of: {', '.join(known) or '(none is configured: add [operator.NAME])'}."
        said = f"There is no operator {name} here." if name else "It is not clear who acts: add --operator."
        raise CommandFailed("unknown_operator", said, fix, Exit.AUTH)
    return name


def proven_operator(config: Config, wanted: str | None) -> OperatorKey:
    """The key that is there, under the name of whoever the configuration says it is. `wanted`: a name, or the path of
    a key file.

    Raises CommandFailed (unknown_operator, operator_key_needed, operator_key_differs), KeyFileError.
    """
    settings = config.settings
    by_path = wanted is not None and (os.sep in wanted or wanted.endswith(KEY_SUFFIX))
    named = operator_key_from_environment()
    path = Path(wanted).expanduser().absolute() if by_path and wanted else named
    if path is None:
        name = named_operator(settings, wanted or _only_one_here(config))
        path = config.home / KEYS_FOLDER / f"{name}{KEY_SUFFIX}"
        if not path.exists():
            fix = f"Name it: --operator FILE, or {OPERATOR_KEY_VARIABLE}=FILE."
            raise CommandFailed("operator_key_needed", f"The key of {name} is not here.", fix, Exit.AUTH)
    key = load_operator_key(path)
    held = key.public_key().encode()
    candidates = sorted(settings.operator) if by_path or wanted is None else [named_operator(settings, wanted)]
    owners = [known for known in candidates if settings.operator[known].key == held]
    if not owners:
        fix = "Use the key that belongs to the public half in [operator.NAME]."
        raise CommandFailed("operator_key_differs", "That is not the key of that operator.", fix, Exit.AUTH)
    return replace(key, name=owners[0])


def _only_one_here(config: Config) -> str | None:
    """Whose key alone lies in this home: the others have theirs elsewhere, and cannot be meant."""
    here = [path.stem for path in (config.home / KEYS_FOLDER).glob(f"*{KEY_SUFFIX}")]
    return here[0] if len(here) == 1 and here[0] in config.settings.operator else None


def check_role(settings: Settings, name: str, verb: Verb) -> None:
    """Raises CommandFailed (role_missing) when that operator may not do that."""
    role = ROLES[verb]
    if role not in settings.operator[name].roles:
        others = ", ".join(who for who in sorted(settings.operator) if role in settings.operator[who].roles)
        fix = f"Let one of these do it: {others}." if others else f'Give somebody the role: roles = ["{role}", …].'
        raise CommandFailed("role_missing", f"{name} may not {verb}: that needs the role {role}.", fix, Exit.AUTH)


def having(settings: Settings, role: Role) -> tuple[str, ...]:
    """The names of operators with that role."""
    return tuple(name for name in sorted(settings.operator) if role in settings.operator[name].roles)


def approvers_of(settings: Settings) -> Approvers:
    """Whose yes a worker believes. A key that cannot be read approves nothing; `remit doctor` names it."""
    return _believed(settings, having(settings, Role.APPROVE))


def check_others_approve(settings: Settings, chain: Collection[str], people: int) -> None:
    """What only those could approve whose proposal it is, or too few people, would wait for ever. Raises CommandFailed.

    chain: who proposes. people: how many have to say yes.
    """
    could = others(chain, approvers_of(settings))
    if len(could) >= people:
        return
    fix = f"{_ANOTHER}, or have somebody do this who may not approve it anyway."
    if people == 1:
        raise CommandFailed(
            "nobody_else_approves", "Somebody else must approve this, and nobody could.", fix, Exit.AUTH
        )
    fix = f"{_ANOTHER}, or ask for fewer people's approval."
    known = f" ({', '.join(name.rpartition(':')[2] for name in could)})" if could else ""
    said = f"{people} people must approve this, and {len(could)} could{known}."
    raise CommandFailed("too_few_approvers", said, fix, Exit.AUTH)


def known_operators(settings: Settings) -> Approvers:
    """Everybody, and what they may do."""
    return _believed(settings, tuple(sorted(settings.operator)))


class AsConfigured(Mapping[str, Approver]):
    """Whom a running worker believes: who is added to the configuration counts at once, who is taken out no more. While
    the file cannot be used everybody stays as they were."""

    def __init__(self, config: Config, of: Callable[[Settings], Approvers]) -> None:
        self._home = config.home
        self._of = of
        self._known = of(config.settings)
        self._file = stamp(self._home / CONFIG_NAME)

    def get(self, named: str, default: Any = None) -> Any:
        """The question that begins every judgement; what else is asked in it is answered from the same file."""
        self._look()
        return self._known.get(named, default)

    def __getitem__(self, named: str) -> Approver:
        return self._known[named]

    def __iter__(self) -> Iterator[str]:
        self._look()
        return iter(self._known)

    def __len__(self) -> int:
        return len(self._known)

    def _look(self) -> None:
        file = stamp(self._home / CONFIG_NAME)
        if file == self._file:
            return
        self._file = file
        try:
            self._known = self._of(load_config(self._home).settings)
        except ConfigError as error:
            log.error("the operators stay those of before: %s", error)


def _believed(settings: Settings, names: Iterable[str]) -> Approvers:
    found = {}
    for name in names:
        section = settings.operator[name]
        try:
            key = decode_operator_key(name, section.key)
        except ValueError:
            continue
        may = frozenset(verb.value for verb, role in ROLES.items() if role in section.roles)
        found[f"operator:{name}"] = Approver(key=key, aliases=section.aliases, may=may)
    return MappingProxyType(found)
