"""Takes a change to a person or a bot from its form, through a passkey's signature, to remit.toml.

A draft exists only in this process, for the session that prepared it. The signed act goes to the journal as a record,
and nothing ever applies an act from there. Write access to the journal therefore cannot change who approves.
"""

import asyncio
import hashlib
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from starlette.responses import Response

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.keys import ACT_DOMAIN
from capabilities.passkeys import PREFIX
from execution.policy.signed_acts import act_statement
from execution.store.commands.acts import OperatorAct
from server.configuration.loader import ConfigError, load_config, load_settings_as_written
from server.configuration.roles import OperatorVerb
from server.console.people import bot_changes, person_changes
from server.console.people.change import Outcome, PreparedChange, require_administrator
from server.console.people.fields import in_form_words
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed
from server.operations.access.signing import recording_act, unsigned_act, verify_act
from server.operations.people.invitations import invitations_of
from server.runtime.installation import Installation

_DRAFTS_MAX: Final = 200
_OTHER_HOSTS: Final = "If Remit also runs on other hosts, this applies there only once you copy remit.toml to them."
_FORMS: Final[Mapping[str, Callable[[OperatorRequest, str, Mapping[str, str]], Awaitable[PreparedChange]]]] = {
    "invite": person_changes.invite,
    "confirm": person_changes.confirm,
    "cancel invitation": person_changes.cancel_invitation,
    "limit": person_changes.limit,
    "end": person_changes.end,
    "remove": person_changes.remove,
    "allow emergency": partial(person_changes.set_emergency, allowed=True),
    "forbid emergency": partial(person_changes.set_emergency, allowed=False),
    "add bot": bot_changes.add,
    "limit bot": bot_changes.limit,
    "set webhook": bot_changes.set_webhook,
    "replace secret": partial(bot_changes.replace_secret, overlaps=True),
    "replace leaked secret": partial(bot_changes.replace_secret, overlaps=False),
    "end bot": partial(bot_changes.end, removes=False),
    "remove bot": partial(bot_changes.end, removes=True),
}


@dataclass(frozen=True, slots=True)
class _Draft:
    """The first of `acts` describes the change. `version` is its subject's when it was prepared."""

    change: PreparedChange
    acts: list[OperatorAct]
    version: str


def access_version(at: Installation, name: str) -> str:
    """Return a digest of what the home holds under this name: a person, an invitation or a bot."""
    settings = load_settings_as_written(at.config.home)
    invitation_ids = [each.id for each in invitations_of(at) if each.name == name]
    sections = [each.model_dump_json() for each in (settings.operator.get(name), settings.client.get(name)) if each]
    return hashlib.sha256(ascii((sections, invitation_ids)).encode()).hexdigest()


class PeopleDrafts:
    """The handlers that prepare, show and sign a change."""

    def __init__(self) -> None:
        self._drafts: OrderedDict[tuple[str, str], _Draft] = OrderedDict()
        self._secrets: OrderedDict[tuple[str, str], Outcome] = OrderedDict()
        self._applying = asyncio.Lock()

    async def prepare(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Validate a form, and return the path of the page on which its change is signed."""
        require_administrator(visit)
        prepare_change = _FORMS.get(form.get("verb", ""))
        name = form.get("subject", "").strip()
        if prepare_change is None or not name:
            raise CommandFailed(ErrorCode.USAGE, "The form lacks a name or an action.")
        version = form.get("version") or access_version(visit.at, name)
        _require_unchanged(visit.at, name, version)
        try:
            change = await prepare_change(visit, name, form)
        except CommandFailed as error:
            raise in_form_words(error) from None
        except ConfigError as error:
            raise _invalid_configuration(error) from None
        if change.check is not None:
            await change.check(visit.at)
        details = f"{change.title}. {change.effect}"
        verb = OperatorVerb.PEOPLE_CHANGE
        act = await unsigned_act(visit.at, visit.operator, verb, name, details=details, widens=list(change.gains))
        self._drafts[visit.session.csrf, act.act_id] = _Draft(change, [act, *change.acts], version)
        if len(self._drafts) > _DRAFTS_MAX:
            self._drafts.popitem(last=False)
        return f"/people/sign/{act.act_id}"

    async def confirm(self, visit: OperatorRequest) -> Response:
        """Show what the change does, and what it allows in addition."""
        draft = self._require_draft(visit)
        statements = [act_statement(act) for act in draft.acts]
        return render_page(
            "people_sign.html",
            visit,
            change=draft.change,
            notes=[*draft.change.notes, *([_OTHER_HOSTS] if visit.at.config.uses_postgresql else [])],
            statement=b"\n".join(statements).decode(),
            messages=[base64url.encode(ACT_DOMAIN + each) for each in statements],
        )

    async def sign(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Verify every signature, and then make the change, once."""
        async with self._applying:
            draft = self._require_draft(visit)
            try:
                outcome = await self._apply(visit, draft, form)
            except ConfigError as error:
                raise _invalid_configuration(error) from None
        if not outcome.secrets:
            visit.session.told = outcome.message
            return "/people"
        self._secrets[_key(visit)] = outcome
        if len(self._secrets) > _DRAFTS_MAX:
            self._secrets.popitem(last=False)
        return f"/people/done/{draft.acts[0].act_id}"

    async def show_secret(self, visit: OperatorRequest) -> Response:
        """Show a new invitation's link or a new bot's key, and forget it."""
        outcome = self._secrets.pop(_key(visit), None)
        if outcome is None:
            message = "A link or key is shown only once. Invite the person again, or remove the bot and add it again."
            raise CommandFailed("unknown_act", message)
        return render_page("people_secret.html", visit, done=outcome)

    async def _apply(self, visit: OperatorRequest, draft: _Draft, form: Mapping[str, str]) -> Outcome:
        # The change that held the lock before may have removed this administrator.
        at = replace(visit.at, config=load_config(visit.at.config.home))
        signed = [replace(act, signature=form.get(f"signature.{index}", "")) for index, act in enumerate(draft.acts)]
        for act in signed:
            if not act.signature.startswith(PREFIX):  # an agent with a shell can read a key file
                raise CommandFailed("passkey_required", "Nothing was changed: only a passkey can sign this.")
            verify_act(at, act)
        _require_unchanged(at, signed[0].subject, draft.version)
        if draft.change.check is not None:  # two approvers may have been required meanwhile
            await draft.change.check(at)
        del self._drafts[_key(visit)]
        async with recording_act(at, signed[0]):
            return await draft.change.apply(at, signed[1:])

    def _require_draft(self, visit: OperatorRequest) -> _Draft:
        require_administrator(visit)
        draft = self._drafts.get(_key(visit))
        if draft is None:
            raise CommandFailed("unknown_act", "This change has expired or was already signed.")
        return draft


def _key(visit: OperatorRequest) -> tuple[str, str]:
    return visit.session.csrf, visit.request.path_params["act_id"]


def _require_unchanged(at: Installation, name: str, version: str) -> None:
    if access_version(at, name) != version:
        message = f"Nothing was changed: someone has changed the access of {name} meanwhile."
        raise CommandFailed("overtaken", message, "Start again from the People page.")


def _invalid_configuration(error: ConfigError) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, f"This change would make remit.toml invalid: {error.problem}.")
