"""In-memory console sessions. The browser holds only a random session ID.

A session is tied to an operator and a key or passkey. It ends after 15 idle minutes, after 8 hours, or as soon as
that operator or credential is removed from the configuration.
"""

from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from capabilities import base64url
from capabilities.passkeys import Passkey
from execution.ports import Clock
from execution.store.commands.acts import OperatorAct
from server.configuration.settings import Settings

IDLE_S: Final = 15 * 60.0
WHOLE_S: Final = 8 * 3_600.0
SESSIONS_MAX: Final = 200
ASKED_MAX: Final = 20
_DECIDED_KEPT: Final = 10
_LINK_DOMAIN: Final = b"remit-link-account-v1\x00"


@dataclass(slots=True, kw_only=True)
class ConsoleSession:
    """One login.

    The operator logged in with `passkey`, or else with `key`. `asked` holds actions awaiting a signature, and `told`
    is the message to show on the next page. `upload` is the action that awaits its file, and `rejections` a
    selection that awaits its signature. `decided` lists the commands whose results the inbox shows, and
    `selection` those of the latest decision if it approved a selection. `approvals.selected` keeps its progress in
    `approving`.

    After single sign-on, `account_id` names the account, and any of the operator's passkeys can sign. `may_link` is
    set once the operator has signed `link_statement`.
    """

    operator: str
    key: str
    csrf: str
    begun_s: float
    seen_s: float
    asked: OrderedDict[str, OperatorAct] = field(default_factory=OrderedDict)
    told: str = ""
    upload: OperatorAct | None = None
    passkey: Passkey | None = None
    rejections: list[OperatorAct] = field(default_factory=list)
    decided: list[str] = field(default_factory=list)
    selection: list[str] = field(default_factory=list)
    approving: object = None
    account_id: str | None = None
    may_link: bool = False
    run_time: tuple[str, int] = ("", 0)
    """The approval request for which the person last chose a time, and that time."""
    emergency: tuple[str, str] = ("", "")
    """The approval request and the reason of an emergency approval that awaits its signature."""

    @property
    def link_statement(self) -> bytes:
        """What the operator signs to link a single sign-on account."""
        return _LINK_DOMAIN + self.csrf.encode()

    @property
    def link_message(self) -> str:
        """`link_statement`, encoded for the page."""
        return base64url.encode(self.link_statement)

    def remember_decision(self, command_ids: Sequence[str]) -> None:
        """Keep the commands of this decision, followed by a few earlier ones."""
        self.selection = []
        self.decided = list(dict.fromkeys([*command_ids, *self.decided]))[: max(len(command_ids), _DECIDED_KEPT)]

    def take_pending_message(self) -> str:
        """Return and clear the pending message."""
        told, self.told = self.told, ""
        return told

    def store_unsigned_act(self, act: OperatorAct) -> None:
        """Store an action awaiting a signature, dropping the oldest if there are too many."""
        self.asked[act.act_id] = act
        while len(self.asked) > ASKED_MAX:
            self.asked.popitem(last=False)


class SessionStore:
    """The session store. `secret` generates unguessable IDs."""

    def __init__(self, clock: Clock, secret: Callable[[], str]) -> None:
        self._clock = clock
        self._secret = secret
        self._known: OrderedDict[str, ConsoleSession] = OrderedDict()

    def begin(self, operator: str, key: str, passkey: Passkey | None = None, *, account_id: str | None = None) -> str:
        """Start a session and return its ID."""
        now_s = self._clock.boot_s()
        session = ConsoleSession(
            operator=operator,
            key=key,
            csrf=self._secret(),
            begun_s=now_s,
            seen_s=now_s,
            passkey=passkey,
            account_id=account_id,
        )
        return self._store_under_new_id(session)

    def find(self, name: str, settings: Settings, *, active: bool) -> ConsoleSession | None:
        """Return the session if it is still valid. `active` resets its idle timer."""
        session = self._known.get(name)
        if session is None:
            return None
        if self.left_s(session) <= 0 or not _is_session_credential_configured(session, settings):
            self.end(name)
            return None
        if active:
            session.seen_s = self._clock.boot_s()
        return session

    def left_s(self, session: ConsoleSession) -> float:
        """Return the seconds until the session expires without further activity."""
        now_s = self._clock.boot_s()
        return min(session.seen_s + IDLE_S, session.begun_s + WHOLE_S) - now_s

    def renew(self, name: str) -> str | None:
        """Replace the session's ID. Return None if it has ended or a concurrent request already replaced it."""
        session = self._known.pop(name, None)
        return None if session is None else self._store_under_new_id(session)

    def end(self, name: str) -> None:
        """Log out."""
        self._known.pop(name, None)

    def _store_under_new_id(self, session: ConsoleSession) -> str:
        name = self._secret()
        self._known[name] = session
        while len(self._known) > SESSIONS_MAX:
            self._known.popitem(last=False)
        return name


def _is_session_credential_configured(session: ConsoleSession, settings: Settings) -> bool:
    section = settings.operator.get(session.operator)
    if section is None or section.is_locked_out:
        return False
    if session.account_id is not None and (section.sso is None or section.sso.account_id != session.account_id):
        return False
    if session.passkey is None:
        return section.key == session.key
    return any(each.passkey() == session.passkey for each in section.passkeys)
