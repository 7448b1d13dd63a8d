"""Keeps a restore from giving back access, by editing the unpacked backup before it becomes the home.

A replaced home that is a later state of the backup decides who has access. Otherwise only its removals are used, and a
team's administrator has to confirm the result. The changes to the journal wait in a file for `finish_restore`, because
the journal may first need a migration.
"""

import asyncio
import shutil
import tomllib
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from _remit import files
from execution.store.access import people
from execution.store.commands import acts
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.maintenance import ended_access
from execution.store.maintenance.ended_access import EndedAccess
from execution.store.opening import read_without_migrating
from server.configuration.access_edits import PASSKEY, configured_access, take_edits
from server.configuration.client_secrets import SECRET_KEYS
from server.configuration.loader import (
    CONFIG_BYTES_MAX,
    CONFIG_NAME,
    JOURNAL_COPY_MARKER,
    POSTGRESQL_MARKER,
    Config,
    ConfigError,
    load_settings_as_written,
)
from server.configuration.removed_people import public_keys
from server.configuration.restored_people import has_several_people, is_unconfirmed
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings
from server.configuration.sso import memberships
from server.exits import CommandFailed
from server.operations.access.access import serve_decision, served_decisions
from server.operations.people.invitations import FOLDER as INVITATIONS_FOLDER
from server.operations.people.operator_config import edit_config, set_passkeys
from server.operations.people.restored_access import PendingRestore, save_pending
from server.operations.people.restored_agents import SignedDecision, bot_keys, decisions_in_use, keep_up_limits
from server.operations.people.restored_systems import differing_systems, keep_system_limits
from server.operations.people.webhooks import edit_section
from server.permissions.agent_owners import AgentOwners, agent_of
from server.permissions.operators import KEY_SUFFIX, KEYS_FOLDER, operators_with_role
from server.permissions.person_limits import bot_agent

_OWN_SECTIONS: Final = ("operator", "client", "webhook")
_TEAM_SECTIONS: Final = (*_OWN_SECTIONS, "team", "sso", "policy")
_WEBHOOK_FILES: Final = "secrets/webhook-*"
_ACCESS_FILES: Final = (f"{KEYS_FOLDER}/*{KEY_SUFFIX}", memberships.FILE, "secrets/sso-*", _WEBHOOK_FILES)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Replaced:
    """What could be read of the replaced home. `is_later` says that its journal continues that of the backup.

    `may_be_later` also holds if the journal is unreadable, or has gone on from the restore of an older backup.
    """

    config: Config | None = None
    ended: EndedAccess | None = None
    is_later: bool = False
    may_be_later: bool = True


def carry_over(copy: Path, previous: Path | None) -> None:
    """Apply the access of the `previous` home of the same installation, if there is one, to the backup in `copy`."""
    if (backup := _load(copy)) is None:
        return  # it belongs to a later release, and this one cannot run it
    replaced = _read_replaced(previous, backup) if previous else _Replaced()
    known = _read_journal(backup, ended_access.read) or EndedAccess()
    ended = (replaced.ended or EndedAccess()).without(known)
    is_team = any(each and has_several_people(each.settings) for each in (backup, replaced.config))
    bots = bot_keys(backup)  # before the later keys replace them
    is_current = replaced.is_later and _take_access(copy, replaced.config, is_team=is_team)
    if not is_current:
        _drop_removed(copy, ended, replaced.config if replaced.ended is None else None)
        _drop_ended_bots(backup, ended, replaced.config if replaced.ended is None else None)
        if replaced.config and replaced.may_be_later:
            _take_secrets(copy, replaced.config)
            _take_webhooks(copy, replaced.config)
    decisions = _take_agents(backup, previous, replaced) if previous else []
    limited = keep_system_limits(backup, replaced.config) if replaced.config and replaced.may_be_later else []
    if replaced.config is not None or is_team:
        shutil.rmtree(copy / INVITATIONS_FOLDER, ignore_errors=True)  # any of them may have been cancelled
    if replaced.config is not None and replaced.may_be_later:
        _take_backup_settings(copy, replaced.config)
    take_edits(copy)  # the audit trail gets the original changes instead
    settings = load_settings_as_written(copy)
    gone = (set(backup.settings.operator) - set(settings.operator)) - _names_in(ended.removals.values())
    open_ids = _read_journal(backup, partial(_open_decisions, backup.settings)) or set()
    ended = replace(ended, closed={key: each for key, each in ended.closed.items() if key in open_ids})
    before, after = configured_access(backup.settings), configured_access(settings)
    kept_bots = bot_keys(replace(backup, settings=settings))
    pending = PendingRestore(
        decisions=decisions,
        removed_bots={name: backup.settings.client[name].decision for name, _ in bots.items() - kept_bots.items()},
        limited_systems=limited,
        differing_systems=differing_systems(backup, replaced.config) if replaced.config else [],
        ended=ended,
        removed=_read_journal(backup, partial(_removals, backup.settings, gone)) or [],
        changed=sorted(name for name in {*before, *after} if before.get(name) != after.get(name)),
        needs_confirmation=is_team and (not is_current or bool(previous and is_unconfirmed(previous))),
    )
    if is_team or pending != PendingRestore(needs_confirmation=False):
        save_pending(copy, pending)


def _load(home: Path) -> Config | None:
    """Only the home's SQLite file is read, because a restore never opens a live PostgreSQL journal."""
    try:
        settings = load_settings_as_written(home)
    except ConfigError:
        return None
    return Config(home=home, settings=settings, log_level="info", token_file=None, has_journal_copy=True)


def _take_backup_settings(copy: Path, later: Config) -> None:
    """Keep the next backup from being unencrypted, or readable with a key that was removed."""
    section = _document(later.home).get("backup")
    recipients = load_settings_as_written(copy).backup.recipients
    if section is not None and recipients and not section.get("recipients"):
        section["recipients"] = list(recipients)

    def edit_document(document: Any, settings: Settings) -> None:
        document["backup"] = section

    if section is not None and section != _document(copy).get("backup"):
        edit_config(copy, edit_document)


def _read_journal[T](config: Config, work: Callable[[Connection], T]) -> T | None:
    try:
        return asyncio.run(read_without_migrating(config.journal, work))
    except StoreError, ConfigError:
        return None


def _read_replaced(home: Path, backup: Config) -> _Replaced:
    config = _load(home)
    newest_id = _read_journal(backup, ended_access.newest_act_id)
    trail = (_read_journal(backup, ended_access.read) or EndedAccess()).trail

    def read_journal(conn: Connection) -> _Replaced:
        ended = ended_access.read(conn)
        has_acts = newest_id is None or acts.find(conn, newest_id) is not None
        return _Replaced(config=config, ended=ended, is_later=has_acts and trail.keys() <= ended.trail.keys())

    source = config or replace(backup, home=home)
    if (home / POSTGRESQL_MARKER).exists() and not (home / JOURNAL_COPY_MARKER).exists():
        return _Replaced(config=config)  # any SQLite file there is from before the move
    replaced = _read_journal(source, read_journal) or _Replaced(config=config)
    if replaced.is_later or replaced.ended is None:
        return replaced
    own_id = _read_journal(source, ended_access.newest_act_id)
    has_gone_on = own_id is not None and _read_journal(backup, partial(acts.find, act_id=own_id)) is None
    return replace(replaced, may_be_later=has_gone_on)


def _take_access(copy: Path, replaced: Config | None, *, is_team: bool) -> bool:
    """Copy the sections and files that give access. Return False if they do not fit the rest of the backup."""
    if replaced is None or not operators_with_role(replaced.settings, OperatorRole.ISSUE):
        return False
    former, later = _document(copy), _document(replaced.home)
    sections = [name for name in (_TEAM_SECTIONS if is_team else _OWN_SECTIONS) if former.get(name) != later.get(name)]
    if "client" in sections and not load_settings_as_written(copy).token_endpoint.enabled:
        sections.append("token_endpoint")  # the first bot has turned it on

    def edit_document(document: Any, settings: Settings) -> None:
        for name in sections:
            document.pop(name, None)
            if name in later:
                document[name] = later[name]

    try:
        if sections:
            edit_config(copy, edit_document)
    except ConfigError, CommandFailed:
        return False
    _copy_files(_access_files(replaced), replaced, copy)
    return True


def _copy_files(paths: Collection[Path], replaced: Config, copy: Path) -> None:
    for file in paths:
        target = copy / file.relative_to(replaced.home)
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        target.unlink(missing_ok=True)
        shutil.copy(file, target, follow_symlinks=False)


def _take_agents(backup: Config, previous: Path, replaced: _Replaced) -> list[SignedDecision]:
    """Keep the limits and the choice of access of `remit up`. Return the decisions that the backup lacks."""
    keep_up_limits(backup.home, previous, is_later=replaced.is_later)
    if not replaced.may_be_later:
        return []
    # If a decision was lost with the journal, the agent has no access until someone gives it again.
    for agent, decision_id in served_decisions(previous).items():
        if decision_id.isprintable() and decision_id:
            serve_decision(backup.home, agent, decision_id)
    later = replaced.config or replace(backup, home=previous)
    known = _read_journal(backup, partial(_open_decisions, backup.settings)) or set()
    in_use = _read_journal(later, partial(decisions_in_use, later)) or []
    return [each for each in in_use if each.decision.decision_id not in known]


def _drop_ended_bots(backup: Config, ended: EndedAccess, later: Config | None) -> None:
    """Delete the bots whose access was closed, and those that a `later` configuration lacks."""
    bots = bot_keys(backup)
    kept = bot_keys(later) if later and later.settings.operator else bots
    closed = {name for name, client in backup.settings.client.items() if client.decision in ended.closed}
    names = [name for name in bots if name in closed or bots[name] != kept.get(name)]

    def edit_document(document: Any, settings: Settings) -> None:
        for name in names:
            del document["client"][name]
            edit_section(document, bot_agent(settings.client[name].owner, name), None)
        if not document["client"]:
            del document["client"]

    if names:
        edit_config(backup.home, edit_document)


def _take_secrets(copy: Path, later: Config) -> None:
    """Keep a client secret that was replaced after the backup from working again."""
    changed = {}
    for name, client in load_settings_as_written(copy).client.items():
        other = later.settings.client.get(name)
        if other and other.secret_sha256 and other.bot_id == client.bot_id and other != client:
            changed[name] = other.model_dump(include=set(SECRET_KEYS), exclude_none=True)

    def edit_document(document: Any, settings: Settings) -> None:
        for name, keys in changed.items():
            document["client"][name].update(keys)

    if changed:
        edit_config(copy, edit_document)


def _take_webhooks(copy: Path, later: Config) -> None:
    """Keep outcomes from going to a URL that was replaced or removed after the backup."""
    sections = _document(later.home).get("webhook", {})

    def edit_document(document: Any, settings: Settings) -> None:
        for agent in settings.webhook:
            edit_section(document, agent, sections.get(agent))

    if later.settings.operator and load_settings_as_written(copy).webhook:
        edit_config(copy, edit_document)
        _copy_files(list(later.home.glob(_WEBHOOK_FILES)), later, copy)


def _access_files(config: Config) -> list[Path]:
    found = [file for pattern in _ACCESS_FILES for file in config.home.glob(pattern)]
    found += [config.path(client.public_key_file) for client in config.settings.client.values()]
    return [file for file in found if file.is_file() and file.is_relative_to(config.home) and ".." not in file.parts]


def _document(home: Path) -> dict[str, Any]:
    return tomllib.loads(files.read_text(home / CONFIG_NAME, bytes_max=CONFIG_BYTES_MAX))


def _drop_removed(copy: Path, ended: EndedAccess, later: Config | None) -> None:
    """Delete the people and passkeys that were removed, and those that a `later` configuration lacks."""
    present = configured_access(load_settings_as_written(copy))
    kept = configured_access(later.settings) if later and later.settings.operator else present
    lost = {(each.subject, each.details) for each in ended.trail.values() if each.action == "passkey remove"}

    def edit_person(name: str, document: Any, settings: Settings) -> None:
        if name in ended.removed_names() or name not in kept:
            del document["operator"][name]
            return
        passkeys = {PASSKEY + each.passkey().code: each for each in settings.operator[name].passkeys}
        valid = [each.model_dump() for key, each in passkeys.items() if key in kept[name] and (name, key) not in lost]
        if len(valid) < len(passkeys):
            set_passkeys(document, name, valid)

    for name in load_settings_as_written(copy).operator if lost or kept != present or ended.removed_names() else ():
        with suppress(ConfigError, CommandFailed):  # such as too few approvers, which the confirmation then shows
            edit_config(copy, partial(edit_person, name))


def _names_in(removals: Collection[acts.OperatorAct]) -> set[str]:
    return EndedAccess(removals={act.act_id: act for act in removals}).removed_names()


def _open_decisions(settings: Settings, conn: Connection) -> set[str]:
    every = people.all_decisions(conn, settings.gateway.tenant)
    return {each.decision_id for each in every if each.closed_at_ms is None}


def _removals(settings: Settings, names: Collection[str], conn: Connection) -> list[people.Removal]:
    """Describe people who are gone although no removal is on record. Their time is set when it is stored."""
    owners = AgentOwners(settings.operator, ())
    every = [each for each in people.all_decisions(conn, settings.gateway.tenant) if agent_of(each)]
    return [
        people.Removal(
            name=name,
            at_ms=0,
            aliases=settings.operator[name].aliases,
            decisions=tuple(each.decision_id for each in every if owners.of_decision(each) == name),
            keys=public_keys(settings.operator[name]),
        )
        for name in sorted(names)
    ]
