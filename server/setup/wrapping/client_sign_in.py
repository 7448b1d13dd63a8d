"""Reads the OAuth settings of a client's entry, so that Remit asks for no more access than the client did."""

import re
import shlex
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from server.configuration.loader import _variable_or_none
from server.setup.clients.documents import table_at
from server.setup.clients.servers import ClientFile

_KEYS: Final = {
    "scope": ("scopes", "scope"),
    "client_id": ("clientid",),
    "client_secret": ("clientsecret",),
    "issuer": ("issuer", "authorizationserverissuer"),
    "redirect_url": ("redirecturi", "callbackurl"),
    "port": ("callbackport",),
}
"""The clients' keys, in lower case and without underscores."""


@dataclass(frozen=True, kw_only=True)
class ClientSignIn:
    """options: as for `sign_in`. unsupported: the entry's OAuth keys for which Remit has no equivalent."""

    client_id: str | None = None
    client_secret: str | None = field(default=None, repr=False)
    options: Mapping[str, str] = field(default_factory=dict)
    unsupported: tuple[str, ...] = ()

    @property
    def is_configured(self) -> bool:
        return bool(self.client_id or self.options.get("scope"))

    @property
    def scopes(self) -> set[str]:
        return set(self.options.get("scope", "").split())

    def command(self, name: str, header_names: Collection[str]) -> str:
        """Return the command that signs in by hand with these settings, and keeps the entry's headers."""
        words = ["remit", "wrap", name, "--url", "URL"]
        if header_names:
            words.append("--sign-in")
        for header in header_names:
            words += ["--header-env", f"{header}={re.sub('[^A-Z0-9]', '_', header.upper())}"]
        for key, value in {"client_id": self.client_id, **self.options}.items():
            words += [f"--{key.replace('_', '-')}", value] if value else []
        return shlex.join([*words, *(["--client-secret-env", "VAR"] if self.client_secret else [])])


def read_sign_in(file: ClientFile, values: Mapping[str, Any], expand: Callable[[str, object], str]) -> ClientSignIn:
    """`expand` fills in the variables of one value. Raises CommandFailed."""
    written = table_at(values, ("auth",)) | table_at(values, ("oauth",))
    written |= {key: values[key] for key in ("scopes", "oauth_resource") if key in values}
    found = {}
    unsupported = []
    for key, value in written.items():
        setting = next((name for name, keys in _KEYS.items() if key.lower().replace("_", "") in keys), None)
        if setting and value is not None:
            found[setting] = " ".join(expand(key, each) for each in (value if isinstance(value, list) else [value]))
        elif key != "enabled" and value:
            unsupported.append(key)
    client_id = found.get("client_id")
    secret = found.get("client_secret")
    if client_id and file.profile.oauth_variable:
        secret = secret or _variable_or_none(file.profile.oauth_variable)
    options = {
        "scope": re.sub(r"\s+", " ", found.get("scope", "")).strip(),
        "issuer": found.get("issuer"),
        "redirect_url": _redirect_url(file, found),
    }
    return ClientSignIn(
        client_id=client_id or None,
        client_secret=secret or None,
        options={key: value for key, value in options.items() if value},
        unsupported=tuple(unsupported),
    )


def _redirect_url(file: ClientFile, found: Mapping[str, str]) -> str | None:
    if url := found.get("redirect_url") or file.document.get("mcp_oauth_callback_url"):
        return str(url)
    port = found.get("port") or file.document.get("mcp_oauth_callback_port")
    return file.profile.redirect_url(file.document, port, is_registered=bool(found.get("client_id")))
