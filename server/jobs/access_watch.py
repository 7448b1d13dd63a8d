"""Records every change of the access that remit.toml gives, however it was made, and notifies the other approvers."""

import json
import logging
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from capabilities.file_cache import file_stamp
from execution.core.principals import PERSON
from execution.store.access import changes, people
from execution.store.access.removed_credentials import PASSKEY_ADD, PASSKEY_REMOVE
from execution.store.approvals import loosening_log
from execution.store.connection import Connection
from execution.store.errors import StoreError
from server.configuration import access_edits as edits
from server.configuration.access_edits import PASSKEY, TEAM, Access, AccessEdit, is_person
from server.configuration.loader import CONFIG_NAME, ConfigError, load_settings_as_written
from server.jobs.removal_watch import BY_HAND, follow_removals
from server.runtime.installation import Installation

NOTICE_KIND: Final = "access"
_PEOPLE_ADD: Final = "people add"
_TEAM_KEYS: Final = ("url", "stopped")
"""A file with neither says nothing about the team of a journal that several hosts use."""

log = logging.getLogger("remit.operators")


@dataclass(frozen=True, slots=True)
class _Difference:
    action: str
    details: str = ""


class AccessWatch:
    """Compares each version of the file once, so that hosts with different files do not keep reporting each other."""

    def __init__(self, at: Installation) -> None:
        self._at = at
        self._seen: tuple[int, ...] | None = None

    async def check(self) -> None:
        """Record what has changed since the last check. Raises StoreError."""
        stamp = file_stamp(self._at.config.home / CONFIG_NAME)
        if stamp != self._seen:
            await record_changes(self._at)
            await follow_removals(self._at.config, self._at.store)  # an older file may have come back
            self._seen = stamp


async def record_waiting_edits(at: Installation) -> None:
    """Record the edits that commands have made. If the journal is unavailable, a later call does it."""
    if edits.has_edits(at.config.home):
        with suppress(StoreError):
            await record_changes(at)


async def record_changes(at: Installation) -> None:
    """Bring the audit trail up to date with remit.toml. Raises StoreError."""
    await at.store.transact(partial(_record_changes, at), locks=(*changes.LOCKS, *loosening_log.LOCKS))


def _record_changes(at: Installation, conn: Connection) -> None:
    """Read the files inside the transaction, so that an older version is never recorded after a newer one."""
    home = at.config.home
    with ExitStack() as stack:
        with suppress(OSError):  # a read-only home is not edited
            stack.enter_context(edits.config_lock(home))
        try:
            current = edits.configured_access(load_settings_as_written(home))
        except ConfigError:  # a broken file takes no effect
            return
        waiting = edits.take_edits(home)
    known = changes.load_known(conn)
    if not known:
        known = waiting[0].before if waiting else current
        for subject, settings in known.items():
            changes.save_known(conn, subject, settings, 0)
    if at.config.uses_postgresql and "url" in known.get(TEAM, {}) and current[TEAM].keys().isdisjoint(_TEAM_KEYS):
        # The file is an outdated copy, so only the edits that commands have made are news.
        log.warning(
            "the journal has a team, but %s does not; copy the current file, or set `stopped = true` under [team]",
            home / CONFIG_NAME,
        )
        for edit in waiting:
            _record_edit(at, conn, _within_team(edit, known[TEAM]["url"]))
        return
    for edit in waiting:
        if known != edit.after:
            _record_edit(at, conn, AccessEdit(by=BY_HAND, at_ms=edit.at_ms, before=known, after=edit.before))
        _record_edit(at, conn, edit)
        known = edit.after
    _record_edit(at, conn, AccessEdit(by=BY_HAND, at_ms=at.clock.now_ms(), before=known, after=current))


def _within_team(edit: AccessEdit, url: str) -> AccessEdit:
    before, after = ({**access, TEAM: {**access[TEAM], "url": url}} for access in (edit.before, edit.after))
    return edit.model_copy(update={"before": before, "after": after})


def _record_edit(at: Installation, conn: Connection, edit: AccessEdit) -> None:
    for subject in sorted({*edit.before, *edit.after}):
        before, after = edit.before.get(subject, {}), edit.after.get(subject, {})
        if before == after:
            continue
        found = list(_differences(subject, before, after))
        if not after and _is_removal_recorded(conn, subject):
            found = []
        for each in found:
            change = changes.AccessChange(
                change_id=at.ids.new("act"),
                by=edit.by,
                action=each.action,
                subject=subject,
                details=each.details,
                at_ms=edit.at_ms,
            )
            changes.record(conn, change)
        if _is_team(edit.after) and _gives_more(subject, before, after):
            loosening_log.add(conn, _notice(edit, subject, found, at.clock.now_ms()))
        changes.save_known(conn, subject, after, edit.at_ms)


def _is_removal_recorded(conn: Connection, name: str) -> bool:
    since_ms = changes.known_at_ms(conn, name)
    return any(each.name == name and each.at_ms >= since_ms for each in people.removals(conn))


def _differences(subject: str, before: Mapping[str, str], after: Mapping[str, str]) -> Iterator[_Difference]:
    names = sorted(name for name in {*before, *after} if before.get(name) != after.get(name))
    rights = [name for name in names if not name.startswith(PASSKEY)]
    if is_person(subject) and not after:
        yield _Difference(people.REMOVE)
        return
    if is_person(subject) and not before:
        yield _Difference(_PEOPLE_ADD, "; ".join(f"{name}: {_in_words(after[name])}" for name in rights))
    elif rights:
        details = (f"{name}: {_in_words(after.get(name))} (was {_in_words(before.get(name))})" for name in rights)
        yield _Difference("people set" if is_person(subject) else "settings change", "; ".join(details))
    for name in names:
        if name.startswith(PASSKEY):
            yield _Difference(PASSKEY_ADD if name in after else PASSKEY_REMOVE, name)


def _in_words(setting: str | None) -> str:
    if setting is None:
        return "the default"
    value = json.loads(setting)
    if isinstance(value, list):
        return ", ".join(map(str, value)) or "none"
    return value if isinstance(value, str) else setting


def _is_team(access: Access) -> bool:
    return "url" in access[TEAM] or sum(map(is_person, access)) > 1


def _gives_more(subject: str, before: Mapping[str, str], after: Mapping[str, str]) -> bool:
    """Whether someone may now be able to approve more. In doubt, the answer is yes."""
    changed = {name for name in {*before, *after} if before.get(name) != after.get(name)}
    if subject == TEAM:
        return "rules" in changed and _in_words(after.get("rules")) == "all"  # self-approval has its own notice
    if not is_person(subject):
        return subject == "[sso]" and bool(before and after) and not changed.isdisjoint(("group", "trust_approvers"))
    if any(name in after and (name == "key" or name.startswith(PASSKEY)) for name in changed):
        return True
    roles, former_roles = (set(json.loads(each.get("roles", "[]"))) for each in (after, before))
    if roles - former_roles - {"use"}:
        return True
    rights = (name for name in changed - {"roles"} if not name.startswith(PASSKEY))
    return "approve" in roles and any(not _is_narrower(name, before.get(name), after.get(name)) for name in rights)


def _is_narrower(name: str, before: str | None, after: str | None) -> bool:
    if name in ("intents", "sites", "systems", "tables") and after is not None:
        return before is None or set(json.loads(after)) <= set(json.loads(before))
    if name == "until":
        return before is None
    return name in ("key_approves", "read_only") and after is not None


def _notice(edit: AccessEdit, subject: str, found: list[_Difference], now_ms: int) -> loosening_log.Loosening:
    author = f"An edit of {CONFIG_NAME}" if edit.by == BY_HAND else edit.by.removeprefix(PERSON)
    added = [each.details for each in found if each.action == PASSKEY_ADD]
    details = "; ".join(each.details for each in found if each.action != PASSKEY_REMOVE)
    if found[0].action == _PEOPLE_ADD:
        text, undo = f"{author} added {subject} ({details}).", f"remit people remove {subject}"
    elif details == "; ".join(added):
        text = f"{author} added a way to log in and sign as {subject}: {details}."
        undo = f"remit people remove {subject} --passkey {added[0].removeprefix(PASSKEY)}"
    else:
        text, undo = f"{author} changed the access of {subject}: {details}.", ""
    # The command has a sentence of its own, because pages leave it out for someone without a terminal.
    advice = "If you did not expect this, tell an administrator."
    if undo:
        advice += f" To reverse it, run `{undo}`."
    return loosening_log.Loosening(kind=NOTICE_KIND, subject=subject, at_ms=now_ms, text=text, advice=advice)
