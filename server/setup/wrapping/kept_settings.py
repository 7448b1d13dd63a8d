"""Keeps a server's settings when its command or URL is given again.

Only the server knows which of its settings are limits, so none is dropped unasked. Any of them may be a secret, so
none goes to another program or origin.
"""

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final
from urllib.parse import parse_qsl

from adapters.upstream.calls import with_query
from server.configuration.loader import Config
from server.setup.clients.moved_entries import Connection, connection_of, wrapped_systems
from server.setup.wrapping.source import RoutineNote, ToolSource, name_list

_TABLES: Final = ("env", "headers", "query")
_LOGINS: Final = ("bearer", "basic", "oauth")
_AUTHORIZATION: Final = "authorization"
_FLAGS_WITHOUT_EFFECT: Final = ("-y", "--yes")
_NAMED_VALUE: Final = re.compile(r"[A-Z][A-Z0-9_]*(?==[^=])|[A-Z][A-Z0-9]*_[A-Z0-9_]+$|[A-Za-z]+(?:-\w+)+(?=:(?!//))")
"""A variable or a header that a launcher passes on, as in `docker run -e READ_ONLY=1`."""


@dataclass(frozen=True)
class SavedServer:
    """A wrapped server's `[systems]` table, and its connection with the secrets filled in."""

    system: Mapping[str, Any] = field(default_factory=dict)
    connection: Connection = field(default_factory=Connection)

    @classmethod
    def of(cls, config: Config | None, name: str) -> SavedServer:
        """The result is empty if the server is not wrapped yet."""
        if config is not None:
            for each, file, first in wrapped_systems(config):
                if each == name:
                    system = file["systems"].get(name, first)
                    return cls(system, connection_of(config, name, file, system))
        return NOTHING_KEPT

    def kept_for(self, given: Connection) -> SavedServer:
        """Return the settings that this command or URL inherits. There are none for another program or origin."""
        return self if given.has_same_program_or_origin(self.connection) else NOTHING_KEPT

    def without_login(self) -> SavedServer:
        """Leave out whatever sets the Authorization header."""
        system = {key: value for key, value in self.system.items() if key not in _LOGINS}
        system["headers"] = _without_authorization(self.system.get("headers", {}))
        headers = _without_authorization(self.connection.headers)
        return SavedServer(system, replace(self.connection, headers=headers))

    @property
    def secret_values(self) -> list[str]:
        """The values that no message may show."""
        values = {"env": self.connection.env, "headers": self.connection.headers, "query": self._query}
        secrets = [self.connection.headers["Authorization"].removeprefix("Bearer ")] if "bearer" in self.system else []
        for table, by_name in values.items():
            templates = self.system.get(table, {})
            secrets += [value for name, value in by_name.items() if "secrets." in templates.get(name, "")]
        return secrets

    @property
    def _query(self) -> dict[str, str]:
        return {name: value for name, value in _url_query(self.connection.url) if name in self.system.get("query", ())}

    def added_to_request(self, server: Mapping[str, Any]) -> dict[str, Any]:
        """Add the headers and parameters to the fields of a hosted server's connection. Those that it has win."""
        given = {name for name, _ in _url_query(server["url"])}
        query = {name: value for name, value in self._query.items() if name not in given}
        headers = _merged("headers", self.connection.headers, server["headers"])
        secrets = [*server["secrets"], *self.secret_values]
        return {**server, "url": with_query(server["url"], query), "headers": headers, "secrets": secrets}

    def added_to(self, source: ToolSource) -> ToolSource:
        """Add the settings that the source does not have, with a note."""
        if not source.system:  # the file's table stays as it is
            return source
        earlier = dict((self.without_login() if _has_login(source.system) else self).system)
        in_url = {name for name, _ in _url_query(source.settings.get("url", ""))}
        earlier["query"] = {name: value for name, value in earlier.get("query", {}).items() if name not in in_url}
        system: dict[str, Any] = {key: earlier[key] for key in (*_LOGINS, "roots", "wait_for_roots") if key in earlier}
        system |= source.system
        for table in _TABLES:
            if merged := _merged(table, earlier.get(table, {}), source.system.get(table, {})):
                system[table] = merged
        kept = [name for name in _setting_names(system) if name not in _setting_names(source.system)]
        notes = [RoutineNote(f"Kept from the earlier setup: {name_list(kept)}.")] if kept else []
        return replace(source, system=system, notes=[*source.notes, *notes])

    def dropped_by(self, source: ToolSource) -> list[str]:
        """Name the settings that the server would no longer get. Their values may be secret."""
        if not source.system:
            return []
        earlier = self.without_login() if _has_login(source.system) else self
        before = _setting_names(earlier.system, self.connection.url)
        after = {name.lower() for name in _setting_names(source.system, source.settings.get("url", ""))}
        dropped = [name for name in before if name.lower() not in after]
        fewer = Counter(_options(earlier.system)) - Counter(_options(source.system))
        return dropped or [f"one of its {option} options" for option in fewer]


NOTHING_KEPT: Final = SavedServer()


def _setting_names(system: Mapping[str, Any], url: str = "") -> list[str]:
    names = [key for key in ("roots", "hide_home") if system.get(key)]
    names += ["Authorization" for key in _LOGINS if key in system]
    for table in _TABLES:
        names += system.get(table, ())
    names += [name for name, _ in _url_query(url)]
    names += _options(system)
    for word in system.get("command", ()):
        if named := _NAMED_VALUE.match(word.partition("=")[2] if word.startswith("-") else word):
            names.append(named[0])
    return list(dict.fromkeys(names))


def _options(system: Mapping[str, Any]) -> list[str]:
    options = (word.partition("=")[0] for word in system.get("command", ()) if word.startswith("-"))
    return [option for option in options if option not in _FLAGS_WITHOUT_EFFECT]


def _has_login(system: Mapping[str, Any]) -> bool:
    headers = map(str.lower, system.get("headers", ()))
    return _AUTHORIZATION in headers or any(key in system for key in (*_LOGINS, "sign_in"))


def _without_authorization(headers: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in headers.items() if name.lower() != _AUTHORIZATION}


def _merged(table: str, earlier: Mapping[str, str], given: Mapping[str, str]) -> dict[str, str]:
    """The names of headers ignore case."""
    replaced = {name.lower() for name in given} if table == "headers" else set()
    return {name: value for name, value in earlier.items() if name.lower() not in replaced} | dict(given)


def _url_query(url: str) -> list[tuple[str, str]]:
    return parse_qsl(url.partition("?")[2], keep_blank_values=True)
