"""Finds the sign-ins that an enabled intent or wrapped server needs."""

from collections.abc import Iterator

from adapters.upstream.sign_ins import StoredSignIn
from execution.core.outcomes import Unprepared
from server.configuration.loader import Config, ConfigError
from server.intents.declared.systems import SystemConnections
from server.intents.loading import load_connector, load_intent, load_server
from server.intents.places import places_of
from server.intents.wrapped.compiler import WrappedServer


def sign_ins_of(config: Config, name: str) -> Iterator[tuple[str, StoredSignIn]]:
    """Yield each sign-in with its place. Contacts no system and runs no Python intent's code. Raises ConfigError."""
    if load_connector(config, name):
        return
    loaded = load_server(config, name) or load_intent(config, name)
    if not (isinstance(loaded, WrappedServer) or getattr(loaded.connect, "func", None) is SystemConnections):
        return
    for place, configured in places_of(config, loaded).items():
        systems = loaded.connect(configured.settings) if loaded.connect else None
        assert isinstance(systems, SystemConnections), "declared intents connect this way"
        try:
            yield from ((place, stored) for stored in systems.sign_ins())
        except Unprepared as error:
            raise ConfigError(f"[intent.{name}]", error.code, "Correct the system's url and sign_in.") from None
