"""Who is logged in: sessions live here, in memory, and the browser holds a name of one that means nothing by itself.

A session belongs to an operator and to the key that opened it. It ends when nothing was done for a while, after a
working day, and at once when the configuration no longer names that operator with that key.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from execution.ports import Clock
from execution.store.acts import Act
from server.configuration.settings import Settings

IDLE_S: Final = 15 * 60.0
WHOLE_S: Final = 8 * 3_600.0
SESSIONS_MAX: Final = 200
ASKED_MAX: Final = 20


@dataclass(slots=True, kw_only=True)
class Session:
    """One login. key: the public half as it was configured then; csrf: what every form of its pages carries; asked:
    what was prepared and waits for a signature; told: what is yet to be said about the last act."""

    operator: str
    key: str
    csrf: str
    begun_s: float
    seen_s: float
    asked: OrderedDict[str, Act] = field(default_factory=OrderedDict)
    told: str = ""

    def tell(self) -> str:
        """What came of the last act, once."""
        told, self.told = self.told, ""
        return told

    def ask(self, act: Act) -> None:
        """Keep what is to be signed; the oldest gives way."""
        self.asked[act.act_id] = act
        while len(self.asked) > ASKED_MAX:
            self.asked.popitem(last=False)


class Sessions:
    """All of them. `secret` makes names that nobody guesses."""

    def __init__(self, clock: Clock, secret: Callable[[], str]) -> None:
        self._clock = clock
        self._secret = secret
        self._known: OrderedDict[str, Session] = OrderedDict()

    def begin(self, operator: str, key: str) -> str:
        """Its name."""
        now_s = self._clock.boot_s()
        session = Session(operator=operator, key=key, csrf=self._secret(), begun_s=now_s, seen_s=now_s)
        return self._named(session)

    def find(self, name: str, settings: Settings, *, active: bool) -> Session | None:
        """The session, unless it is over. active: somebody did something, so that its idle time begins anew."""
        session = self._known.get(name)
        if session is None:
            return None
        configured = settings.operator.get(session.operator)
        if self.left_s(session) <= 0 or configured is None or configured.key != session.key:
            self.end(name)
            return None
        if active:
            session.seen_s = self._clock.boot_s()
        return session

    def left_s(self, session: Session) -> float:
        """How long it lasts if nothing is done."""
        now_s = self._clock.boot_s()
        return min(session.seen_s + IDLE_S, session.begun_s + WHOLE_S) - now_s

    def renew(self, name: str) -> str | None:
        """The same session under another name; the old one means nothing any more. None when it is over, or when
        another of its pages was faster: its name is newer then."""
        session = self._known.pop(name, None)
        return None if session is None else self._named(session)

    def end(self, name: str) -> None:
        """Log out."""
        self._known.pop(name, None)

    def _named(self, session: Session) -> str:
        name = self._secret()
        self._known[name] = session
        while len(self._known) > SESSIONS_MAX:
            self._known.popitem(last=False)
        return name
