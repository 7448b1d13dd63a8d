"""Prints a newly issued token, its file location, or an MCP client configuration that uses it."""

from __future__ import annotations

import json
import shlex
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from execution.text.timestamps import spelt
from server.admin.client_config import FILES, HEADERLESS, TOKEN_VARIABLE, Host, Reach, Way, configuration
from server.cli.output import Output, document
from server.exits import CommandFailed, Exit

if TYPE_CHECKING:
    from capabilities.token import Claims
    from server.installation import Installation


@dataclass(frozen=True, slots=True, kw_only=True)
class Shown:
    """Output options of `remit token issue`. With `host`, the token is always written to a file."""

    out: Path | None
    host: Host | None
    way: Way
    url: str | None
    as_json: bool

    def checked(self, at: Installation, agent: str) -> Shown:
        """Validate the options and fill in defaults before a token is issued."""
        if self.host is None and (self.url is not None or self.way is not Way.CONNECT):
            raise CommandFailed(
                "usage", "--url and --transport require --for.", "Add it, for example --for claude-code.", Exit.USAGE
            )
        if self.host in HEADERLESS and self.way is Way.HTTP:
            fix = "Remove --transport. The client then runs `remit connect`, which sends the token."
            raise CommandFailed("usage", f"{self.host} cannot send an Authorization header.", fix, Exit.USAGE)
        out = self.out or (at.config.home / "tokens" / agent if self.host is not None else None)
        if out is None:
            return self
        out = out.expanduser().absolute()
        out.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        return replace(self, out=out, url=self.url if self.host is None else self._address(at))

    def show(self, at: Installation, claims: Claims, raw: str) -> None:
        """Print the text to copy on stdout, and hints on stderr."""
        output = Output(self.as_json)
        data: dict[str, Any] = {
            "token_id": claims.jti,
            "decision_id": claims.dec,
            "agent": claims.sub,
            "expires": claims.exp,
        }
        told = data | {"expires": spelt(claims.exp * 1_000)}
        data |= {"file": str(self.out)} if self.out is not None else {"token": raw}
        if self.host is not None:
            self._show_configuration(at, self.host, data)
        elif self.out is None and not self.as_json:
            output.note(f"{claims.jti} for {claims.sub}, decision {claims.dec}")
            print(raw)
        else:
            output.show(data, document(data | told))

    def _show_configuration(self, at: Installation, host: Host, data: dict[str, Any]) -> None:
        from server.configuration.loader import own_command

        assert self.out is not None, "a client configuration needs a token file"
        reach = Reach(remit=own_command(), url=self.url or "", home=at.config.home, token_file=self.out)
        document = configuration(host, self.way, reach)
        output = Output(self.as_json)
        if self.as_json:
            output.show(data | {"host": host.value, "configuration": document})
            return
        print(json.dumps(document, indent=2))
        until = spelt(data["expires"] * 1_000)
        output.note(
            f"Add this to {FILES[host]}. The token in {self.out} expires at {until}; use --watch to keep renewing it."
        )
        for remark in self._remarks(at, host):
            output.note(remark)

    def _remarks(self, at: Installation, host: Host) -> list[str]:
        if self.way is Way.STDIO:
            return [
                "With stdio, the agent's user account can read the gateway's credentials. `--transport connect`"
                " is safer."
            ]
        remarks = []
        if self.url == at.config.settings.http.url() and not at.config.settings.http.enabled:
            remarks.append(
                f"Start the gateway if it is not running: remit serve --http --home {shlex.quote(str(at.config.home))}"
            )
        if self.way is Way.HTTP and host is Host.CURSOR:
            remarks.append(f"Set {TOKEN_VARIABLE} to the token in Cursor's environment.")
        if self.way is Way.HTTP and host is Host.INSPECTOR:
            remarks.append("This configuration contains the token. Delete it after use.")
        return remarks

    def _address(self, at: Installation) -> str | None:
        from server.configuration.validation import is_safe_url

        url = self.url or at.config.settings.http.url()
        if self.way is Way.STDIO:
            return None
        if url is None:
            fix = "Set [http] public_url in remit.toml, or pass --url."
            raise CommandFailed("no_address", "The gateway's public URL is not configured.", fix)
        if not is_safe_url(url):
            fix = "Use an https:// URL. http:// is allowed only for 127.0.0.1 and localhost."
            raise CommandFailed("usage", "The gateway URL is not safe for sending a token.", fix, Exit.USAGE)
        return url
