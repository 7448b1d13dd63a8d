"""Builds, verifies and records signed operator actions. An operator is identified by key, never by name alone.

`unsigned_act` builds the statement, `verify_act` verifies its signature against the configured public key, and
`verify_and_record` records it. The command line signs with a key file (`ActingOperator`). The console signs in the
browser, which never sends the key. Both then call `server.operations.repair.apply_act`.
"""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.errors import CapabilityError
from capabilities.keys import OperatorKey
from execution.admin.operations import REASON_CHARS_MAX
from execution.core.events import canonical
from execution.core.principals import PERSON
from execution.policy import signed_acts
from execution.policy.fence import command_scopes
from execution.policy.people import Approvers
from execution.policy.restrictions import ENDING, IMPOSING, OF_ONE_COMMAND, is_automatic_act
from execution.store.commands.acts import OperatorAct, newest_ms, operator_of, record, set_refusal
from execution.store.connection import Connection
from execution.store.errors import StoreError
from server.configuration.loader import ConfigError
from server.configuration.roles import STOPPING_VERBS, OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.gateway.results import format_time
from server.jobs.access_watch import record_waiting_edits
from server.operations.access.own_agents import check_agent_name
from server.operations.access.stopping import check_may_stop
from server.operations.history.activity import change_json, recent_activity
from server.operations.history.lookup import find_review, saga_of
from server.permissions.operators import (
    _check_key_approves,
    approvers_for,
    check_role,
    known_operators,
    named_operator,
    operator_with_key,
)
from server.permissions.refusals import NothingChanged
from server.runtime.installation import Installation

_ORDERED: Final = IMPOSING | ENDING
_NOT_THEIRS: Final = "Use the private key that matches your [operator.NAME] section in remit.toml."


async def next_act_time_ms(at: Installation, verb: OperatorVerb, subject: str, *, but: str = "") -> int:
    """Return the earliest timestamp this action may have, ignoring the action with ID `but`.

    Restrictions and the actions that lift or override them are ordered by timestamp, and the clock may have been set
    back between them.
    """
    subjects: tuple[str, ...] = (subject,) if verb in _ORDERED else ()
    if verb is OperatorVerb.REAUTHORIZE:
        subjects = command_scopes((await saga_of(at, subject)).root, None)
    return 1 + await at.store.read(lambda conn: newest_ms(conn, subjects, _ORDERED, but=but))


async def unsigned_act(
    at: Installation,
    name: str,
    verb: OperatorVerb,
    subject: str,
    /,
    *,
    act_id: str | None = None,
    **what: Any,
) -> OperatorAct:
    """Build the unsigned action. `act_id` is the ID of the token or decision it creates, if any.

    Raises CommandFailed (unknown_operator, role_missing, reason_too_long, unknown_command, unknown_review).
    """
    settings = at.config.settings
    check_role(settings, named_operator(settings, name), verb)
    if verb is OperatorVerb.DECISION_OPEN:
        check_agent_name(settings, named_operator(settings, name), subject)
    if len(what.get("reason") or "") > REASON_CHARS_MAX:
        raise CommandFailed(
            "reason_too_long", f"The reason is longer than {REASON_CHARS_MAX} characters.", "Shorten it and try again."
        )
    if verb in (OperatorVerb.REJECT, OperatorVerb.UNAPPROVE):
        await _check_limits(at, name, subject)
    if verb in STOPPING_VERBS:
        await check_may_stop(at, name, verb, subject)
    if verb in OF_ONE_COMMAND:
        subject = (await saga_of(at, subject)).root.command_id
    by, at_ms = PERSON + name, max(at.clock.now_ms(), await next_act_time_ms(at, verb, subject))
    if verb is OperatorVerb.REVIEW_RULE:
        question = await find_review(at, subject)
        return signed_acts.ruling_act(
            subject, by=by, at_ms=at_ms, **signed_acts.ruling_payload(question.review, **what)
        )
    return OperatorAct(
        act_id=act_id or at.ids.new("act"), verb=verb, subject=subject, by=by, at_ms=at_ms, what=canonical(what)
    )


async def _check_limits(at: Installation, name: str, command_id: str) -> None:
    section = at.config.settings.operator[name]
    if section.intents is None and section.sites is None:
        return
    if name not in approvers_for(at.config.settings, (await saga_of(at, command_id)).root):
        said = f"{name} cannot decide on proposals for this system."
        raise CommandFailed(ErrorCode.OUTSIDE_LIMITS, said, "Ask another approver.", ExitCode.AUTH)


def verify_act(at: Installation, act: OperatorAct) -> None:
    """Raise CommandFailed unless the named operator signed this action and currently has the required role."""
    settings = at.config.settings
    check_role(settings, named_operator(settings, act.by), OperatorVerb(act.verb))
    if act.verb == OperatorVerb.RULE_ADD:
        _check_key_approves(settings, named_operator(settings, act.by), act.signature)
    why = signed_acts.signature_problem(act, known_operators(settings))
    if why is not None:
        raise NothingChanged(why, why.replace("_", " "), _NOT_THEIRS, ExitCode.AUTH)


async def verify_and_record(at: Installation, act: OperatorAct) -> None:
    """Verify and record a signed action. Submitting it again does not add a second record.

    Raises CommandFailed as `verify_act` does, or with the code `overtaken`.
    """
    verify_act(at, act)
    if act.verb in STOPPING_VERBS:  # the person's limits may have changed since the action was prepared
        await check_may_stop(at, act.by.removeprefix(PERSON), OperatorVerb(act.verb), act.subject)
    await at.store.transact(lambda conn: _record_act(conn, act))


@asynccontextmanager
async def recording_act(at: Installation, act: OperatorAct) -> AsyncIterator[None]:
    """Record an action before the block applies it, and mark it as refused if the block refuses it."""
    await verify_and_record(at, act)
    try:
        yield
    except (CommandFailed, CapabilityError, ConfigError, StoreError) as error:
        code = str(error.code)
        with suppress(StoreError):  # the original error matters more
            await at.store.transact(lambda conn: set_refusal(conn, act.act_id, code))
        raise


def _record_act(conn: Connection, act: OperatorAct) -> None:
    if operator_of(conn, act.act_id) is not None:
        set_refusal(conn, act.act_id, None)  # the console can resubmit a refused action
        return
    if act.verb in ENDING and newest_ms(conn, (act.subject,), IMPOSING) > act.at_ms:
        raise CommandFailed(
            "overtaken",
            "Nothing was changed: the restriction was set again after you signed.",
            "Run `remit freeze ls` to see the new restriction. Repeat this command if you still want to lift it.",
        )
    record(conn, act)


@dataclass(frozen=True, slots=True, kw_only=True)
class ActingOperator:
    """An operator who has a local key file and the role required for `verb`."""

    at: Installation
    verb: OperatorVerb
    key: OperatorKey

    @property
    def by(self) -> str:
        """The operator's name in the journal."""
        return PERSON + self.key.name

    async def signed(self, subject: str, /, **what: Any) -> OperatorAct:
        """Build and sign an action."""
        if self.verb is OperatorVerb.RULE_ADD:
            _check_key_approves(self.at.config.settings, self.key.name)
        return signed_acts.signed_act(await unsigned_act(self.at, self.key.name, self.verb, subject, **what), self.key)

    async def sign_and_record(self, subject: str, /, **what: Any) -> str:
        """Sign and record an action. Return the operator's journal name."""
        act = await self.signed(subject, **what)
        await verify_and_record(self.at, act)
        return act.by

    @asynccontextmanager
    async def attempt(self, subject: str, /, **what: Any) -> AsyncIterator[str]:
        """Like `sign_and_record`, for an action that the block may refuse."""
        async with recording_act(self.at, await self.signed(subject, **what)):
            yield self.by


def acting_with_key(at: Installation, named: str | None, verb: OperatorVerb) -> ActingOperator:
    """Identify the operator by name or key file. Raises the errors of `operator_with_key` and `check_role`."""
    key = operator_with_key(at.config, named)
    check_role(at.config.settings, key.name, verb)
    return ActingOperator(at=at, verb=verb, key=key)


async def recent_acts_json(at: Installation, limit: int) -> list[dict[str, Any]]:
    """Return the latest actions and changes of access as JSON data, newest first."""
    await record_waiting_edits(at)
    believed = known_operators(at.config.settings)
    entries = await at.store.read(lambda conn: recent_activity(conn, limit))
    return [act_json(each, believed) if isinstance(each, OperatorAct) else change_json(each) for each in entries]


def act_json(act: OperatorAct, believed: Approvers) -> dict[str, Any]:
    """Return an action as JSON data, with the result of its signature check."""
    return {
        "act_id": act.act_id,
        "at": format_time(act.at_ms),
        "by": act.by,
        "verb": act.verb,
        "subject": act.subject,
        "what": json.loads(act.what),
        "refused": act.refusal,
        "signature": "not needed" if is_automatic_act(act) else signed_acts.signature_problem(act, believed) or "holds",
    }
