"""Identifies operators by their keys, checks their roles, and tells workers whose signatures to accept.

A name alone never authorizes an action. The key file comes from `--operator`, REMIT_OPERATOR_KEY, or the home's
`operators` directory.
"""

import logging
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.keys import OperatorKey, decode_operator_key, load_operator_key
from capabilities.passkeys import PREFIX
from execution.core.command import Command
from execution.core.principals import PERSON
from execution.policy.people import Approver, Approvers, eligible_approvers
from execution.policy.permissions import CONNECT_OWN_AGENT, Action, Place, refusal
from server.configuration.end_dates import without_ended_access
from server.configuration.loader import (
    OPERATOR_KEY_VARIABLE,
    Config,
    ConfigError,
    operator_key_from_environment,
)
from server.configuration.roles import ROLES, OperatorRole, OperatorVerb, verbs_of
from server.configuration.settings import Settings
from server.exits import CommandFailed, ExitCode
from server.permissions.reloading import ReloadedSettings

KEYS_FOLDER: Final = "operators"
KEY_SUFFIX: Final = ".pem"
_ANOTHER: Final = "Add an operator with the approve role (`remit people invite NAME --approve`)"

log = logging.getLogger("remit.operators")


def named_operator(settings: Settings, named: str | None) -> str:
    """Validate an operator name, defaulting to the only one with a key file. Raises CommandFailed."""
    known = sorted(settings.operator)
    with_key = [each for each in known if settings.operator[each].key]
    name = (named or "").removeprefix(PERSON) or (with_key[0] if len(with_key) == 1 else "")
    if name not in known:
        fix = f"Use one of: {', '.join(known) or '(none is configured: add [operator.NAME])'}."
        said = f'Unknown operator "{name}".' if name else "Choose an operator with --operator."
        raise CommandFailed("unknown_operator", said, fix, ExitCode.AUTH)
    return name


def operator_with_key(config: Config, wanted: str | None) -> OperatorKey:
    """Load a key by operator name or file path, and name it after its configured owner.

    Raises CommandFailed (unknown_operator, operator_key_needed, operator_key_differs), KeyFileError.
    """
    settings = config.settings
    by_path = wanted is not None and (os.sep in wanted or wanted.endswith(KEY_SUFFIX))
    named = operator_key_from_environment()
    path = Path(wanted).expanduser().absolute() if by_path and wanted else named
    if path is None:
        name = named_operator(settings, wanted or _only_local_operator(config))
        path = config.home / KEYS_FOLDER / f"{name}{KEY_SUFFIX}"
        if not path.exists():
            fix = f"Pass the key file with --operator FILE, or set {OPERATOR_KEY_VARIABLE}."
            raise CommandFailed(
                "operator_key_needed", f"The key file of operator {name} was not found at {path}.", fix, ExitCode.AUTH
            )
    key = load_operator_key(path)
    held = key.public_key().encode()
    candidates = sorted(settings.operator) if by_path or wanted is None else [named_operator(settings, wanted)]
    owners = [known for known in candidates if settings.operator[known].key == held]
    if not owners:
        fix = "Use the private key that matches your [operator.NAME] section in remit.toml."
        raise CommandFailed(
            "operator_key_differs",
            f"The key in {path} does not match the operator's configured public key.",
            fix,
            ExitCode.AUTH,
        )
    return replace(key, name=owners[0])


def _only_local_operator(config: Config) -> str | None:
    """Return the operator's name if the home contains exactly one key file."""
    here = [path.stem for path in (config.home / KEYS_FOLDER).glob(f"*{KEY_SUFFIX}")]
    return here[0] if len(here) == 1 and here[0] in config.settings.operator else None


def check_role(settings: Settings, name: str, verb: OperatorVerb) -> None:
    """Raise CommandFailed (role_missing) unless the operator has the role that `verb` requires."""
    role = ROLES[verb]
    if verb not in verbs_of(settings.operator[name].roles):
        others = ", ".join(who for who in sorted(settings.operator) if role in settings.operator[who].roles)
        fix = (
            f"Ask an operator who has that role: {others}."
            if others
            else f'Add "{role}" to an operator\'s roles in remit.toml.'
        )
        typed = verb.replace("inbox ", "reports ").replace("decision ", "access ")  # signed actions keep these names
        raise CommandFailed(
            ErrorCode.ROLE_MISSING, f'Operator {name} needs the {role} role for "{typed}".', fix, ExitCode.AUTH
        )


def operators_with_role(settings: Settings, role: OperatorRole) -> tuple[str, ...]:
    """The names of operators with that role."""
    return tuple(name for name in sorted(settings.operator) if role in settings.operator[name].roles)


def available_operators(settings: Settings, verb: OperatorVerb) -> tuple[str, ...]:
    """Return whom to ask for an action: those with its role whose access has not ended."""
    current = without_ended_access(settings)
    return tuple(name for name in operators_with_role(current, ROLES[verb]) if not current.operator[name].is_locked_out)


def approvers_of(settings: Settings) -> Approvers:
    """Return the operators who may approve. Unreadable keys are skipped; `remit doctor` reports them."""
    return _trusted_operators(settings, operators_with_role(settings, OperatorRole.APPROVE), to_approve=True)


def _check_key_approves(settings: Settings, name: str, signature: str = "") -> None:
    """Explain early what workers would refuse: an approval or a rule from a key file that may not approve."""
    if not settings.operator[name].key_approves and not signature.startswith(PREFIX):
        fix = f"Log in to the console with your passkey: {settings.console.link() or 'enable [console]'}"
        raise CommandFailed("passkey_required", f"Only a passkey can approve for {name}.", fix, ExitCode.AUTH)


def may_approve(settings: Settings, name: str, intent: str, site: str) -> bool:
    """Whether the operator's role and limits allow approving that intent, such as `publish`, on that site."""
    return refusal(approvers_of(settings), PERSON + name, Action.APPROVE, Place(intent, site)) is None


def approvers_for(settings: Settings, root: Command) -> tuple[str, ...]:
    """Return the names of the operators whose role and limits allow approving that command."""
    approvers = approvers_of(settings)
    return tuple(name.removeprefix(PERSON) for name in approvers if not refusal(approvers, name, Action.REJECT, root))


def approvers_within(settings: Settings, grants: Collection[str], places: Collection[str]) -> tuple[str, ...]:
    """Return the names of the approvers whose limits include any of those intents, or their tools, and places."""

    def overlaps_scope(approver: Approver) -> bool:
        named = approver.intents is None or any(each.partition(".")[0] in grants for each in approver.intents)
        return named and (approver.sites is None or any(each in places for each in approver.sites))

    return tuple(name.removeprefix(PERSON) for name, each in approvers_of(settings).items() if overlaps_scope(each))


def check_others_approve(
    settings: Settings, chain: Collection[str], people: int, *, among: Collection[str] | None = None
) -> None:
    """Raise CommandFailed unless at least `people` operators outside `chain`, the proposers, can approve.

    `among` names the operators whose intent and site limits include the request.
    """
    approvers = approvers_of(settings)
    within = {name: each for name, each in approvers.items() if among is None or name.partition(":")[2] in among}
    could = eligible_approvers(chain, within)
    if len(could) >= people:
        return
    if excluded := [name.partition(":")[2] for name in eligible_approvers(chain, approvers) if name not in within]:
        said = f"Too few operators can approve this request: it is outside the limits of {', '.join(excluded)}."
        fix = f"{_ANOTHER}, or extend intents and sites in [operator.{excluded[0]}]."
        raise CommandFailed("too_few_approvers", said, fix, ExitCode.AUTH)
    fix = f"{_ANOTHER}, or have an operator without that role run this command."
    if people == 1:
        raise CommandFailed(
            "nobody_else_approves",
            "A different operator must approve this request, but no other operator has the approve role.",
            fix,
            ExitCode.AUTH,
        )
    fix = f"{_ANOTHER}, or require fewer approvals."
    known = f" ({', '.join(name.rpartition(':')[2] for name in could)})" if could else ""
    said = f"This request needs {people} approvers, but only {len(could)} can approve it{known}."
    raise CommandFailed("too_few_approvers", said, fix, ExitCode.AUTH)


def known_operators(settings: Settings) -> Approvers:
    """Return all operators and their permitted actions."""
    return _trusted_operators(settings, tuple(sorted(settings.operator)))


class ConfiguredOperators(Mapping[str, Approver]):
    """The currently configured operators, reloaded when remit.toml changes. An invalid file is ignored.

    With single sign-on, roles also change with the provider's groups and with time.
    """

    def __init__(self, config: Config, of: Callable[[Settings], Approvers]) -> None:
        self._home = config.home
        self._of = of
        self._settings = ReloadedSettings(config)
        self._current = config.settings
        self._known = of(config.settings)
        self._reported: tuple[int, ...] | None = None

    def get(self, named: str, default: Any = None) -> Any:
        """Reload if needed and look up an operator. Indexing does not reload, so one check sees one configuration."""
        self._reload_if_changed()
        return self._known.get(named, default)

    def __getitem__(self, named: str) -> Approver:
        return self._known[named]

    def __iter__(self) -> Iterator[str]:
        self._reload_if_changed()
        return iter(self._known)

    def __len__(self) -> int:
        return len(self._known)

    def _reload_if_changed(self) -> None:
        try:
            current = self._settings.current(force=self._settings.last_valid.sso is not None)
        except ConfigError as error:  # the cause may be temporary, so the next lookup tries again
            if self._settings.stamp != self._reported:
                log.error("cannot reload remit.toml; keeping the previous operators: %s", error)
            self._reported = self._settings.stamp
            current = self._without_lapsed_access()
        if current is not self._current:
            self._current = current
            self._known = self._of(current)

    def _without_lapsed_access(self) -> Settings:
        if self._settings.last_valid.sso is None:
            return self._settings.last_valid
        from server.configuration.sso.access import with_current_access

        return without_ended_access(with_current_access(self._settings.last_valid, self._home))


def _trusted_operators(settings: Settings, names: Iterable[str], *, to_approve: bool = False) -> Approvers:
    found = {}
    confirmed = frozenset((name, each) for name, its in settings.operator.items() for each in its.confirmed_access)
    for name in names:
        section = settings.operator[name]
        try:
            key = decode_operator_key(name, section.key) if section.key_approves or not to_approve else None
        except ValueError:
            key = None
        if key is None and not section.passkeys:
            continue
        passkeys = tuple(each.passkey() for each in section.passkeys)
        found[PERSON + name] = replace(
            rights_of(settings, name), key=key, passkeys=passkeys, confirmed_access=confirmed
        )
    return MappingProxyType(found)


def _intents_within_limits(settings: Settings, name: str) -> tuple[str, ...] | None:
    """A connector's place has the name of its site, but a person who was given only the site does not get it."""
    section = settings.operator[name]
    if section.intents is not None or section.sites is None or not settings.site_intents():
        return section.intents
    return tuple(sorted(settings.grants().keys() - settings.site_intents()))


def rights_of(settings: Settings, name: str) -> Approver:
    """Return an operator's roles and limits, without their keys."""
    section = settings.operator[name]
    may = frozenset(verb.value for verb in verbs_of(section.roles))
    if OperatorRole.USE in section.roles:
        may |= {CONNECT_OWN_AGENT}
    return Approver(
        key=None,
        aliases=section.aliases,
        may=may,
        intents=_intents_within_limits(settings, name),
        sites=section.sites,
        self_approval=settings.team.self_approval if settings.team.is_shared else None,
        use_systems=section.use_systems,
        has_emergency_access=section.emergency,
        systems=section.systems,
        has_ended=section.is_locked_out,
    )
