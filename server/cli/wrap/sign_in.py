"""`remit sign-in`: signs in to the hosted MCP servers of an intent."""

import asyncio
from contextlib import suppress
from typing import Annotated

import typer

from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, text_line
from server.configuration.home_role import has_role
from server.configuration.loader import Config, ConfigError, load_config

ClientIdOption = Annotated[str | None, typer.Option(help="OAuth client to sign in with (default: register one).")]
ClientSecretOption = Annotated[
    str | None, typer.Option(metavar="VAR", help="Environment variable that holds the OAuth client's secret.")
]
ScopeOption = Annotated[
    list[str] | None, typer.Option(help="OAuth scope to request instead of those that the server lists. Repeatable.")
]
IssuerOption = Annotated[str | None, typer.Option(metavar="URL", help="Accept this URL as the OAuth server's issuer.")]
RedirectOption = Annotated[
    str | None, typer.Option(metavar="URL", help="The local redirect URL that is registered for the OAuth client.")
]


def sign_in_options(scopes: list[str] | None, issuer: str | None, redirect_url: str | None) -> dict[str, str]:
    """Return the options that were given, as a sign-in stores them."""
    given = {"scope": " ".join(scopes or ()), "issuer": issuer, "redirect_url": redirect_url}
    return {name: value for name, value in given.items() if value}


def register(app: typer.Typer) -> None:
    """Add this command."""
    app.command("sign-in")(sign_in)


def sign_in(
    name: Annotated[str, typer.Argument(help="Name of the wrapped server or intent.")],
    place: Annotated[str | None, typer.Option(help="Sign in only for this place.")] = None,
    client_id: ClientIdOption = None,
    client_secret_env: ClientSecretOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    scope: ScopeOption = None,
    issuer: IssuerOption = None,
    redirect_url: RedirectOption = None,
) -> None:
    """Sign in to a hosted MCP server again.

    Running workers use the new tokens at once, and waiting commands continue. Each worker host needs its own sign-in.
    The last --scope, --issuer and --redirect-url apply until you replace them.
    """
    from capabilities.errors import KeyFileError
    from server.intents.accounts import sign_ins_of
    from server.setup.authoring.workspace import usage_error
    from server.setup.wrapping import sign_in as _sign_in

    config, output = load_config(home), Output(as_json)
    if not has_role(config.home, "worker"):
        raise usage_error("Only workers may hold a sign-in.", "Run this command in a worker's home.")
    if name not in config.settings.intent:
        raise usage_error(f'"{name}" is not wrapped or enabled.', f"Run `remit wrap {name} --url URL`.")
    if place not in (None, *(places := config.settings.intent[name].places())):
        raise usage_error(f'"{name}" has no place "{place}".', f"Use one of: {', '.join(places)}.")
    wanted = {stored.file: (at, stored) for at, stored in sign_ins_of(config, name) if place in (None, at)}
    if not wanted:
        raise usage_error(f'"{name}" uses no sign-in.', f'Add sign_in = "{name}" to its [systems] table.')
    notes = []
    for at, stored in wanted.values():
        output.note(f"Signing in to {name} for the place {at}.")
        options = sign_in_options(scope, issuer, redirect_url)
        with suppress(KeyFileError, OSError, ValueError):
            options = stored.read().options | options
        headers = stored.server_headers()
        tokens = _sign_in.sign_in(stored.url, config.network(), client_id, client_secret_env, options, headers=headers)
        asyncio.run(stored.save(tokens))
        notes.append(_sign_in.describe_sign_in(name, tokens))
    output.show(
        {"name": name, "files": list(wanted), "notes": notes}, *(text_line(each, "bold green") for each in notes)
    )


def earlier_scope(config: Config | None, name: str, url: str) -> dict[str, str]:
    """Return the --scope of the last sign-in at this URL. Without one, Remit asks for all that the server lists."""
    from capabilities.errors import KeyFileError
    from server.intents.accounts import sign_ins_of

    if config is not None and name in config.settings.intent:
        with suppress(ConfigError, KeyFileError, OSError, ValueError):
            for _, stored in sign_ins_of(config, name):
                is_same_url = stored.url.partition("?")[0].rstrip("/") == url.partition("?")[0].rstrip("/")
                if is_same_url and (scope := stored.read().options.get("scope")):
                    return {"scope": scope}
    return {}
