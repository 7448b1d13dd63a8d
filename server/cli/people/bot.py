"""`remit bot`: gives a program, such as a CI job, its own access."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from execution.text.timestamps import format_timestamp
from server.cli.access.limits import ReadOnlyOption, TableOption, check_table_option, report_wider_access
from server.cli.help_text import new_command_group, with_sections
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    acting_operator,
    advice_with_home,
    distinct_values,
    parse_duration_s,
    with_home,
    with_installation,
)
from server.cli.output import Output, render_table, text_line
from server.cli.people.webhook import HEADER_HELP, PRIVATE_HELP
from server.cli.zone_notes import note_local_zone
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.operations.access.limit_options import LimitOptions

if TYPE_CHECKING:
    from server.configuration.settings import Settings
    from server.jobs.bot_status import Bot
    from server.operations.access.signing import ActingOperator
    from server.operations.people.bots import BotChange, BotResult
    from server.runtime.installation import Installation

bot = new_command_group("Add and manage bots, such as CI jobs and pipelines.")
Name = Annotated[str, typer.Argument(help="Name of the bot, e.g. nightly.")]
Until = Annotated[
    str, typer.Option(callback=note_local_zone, help="When its access ends: a duration (90d) or a day (2030-01-31).")
]
Open = Annotated[
    int | None,
    typer.Option(
        "--open", min=1, max=1_000_000, help="Maximum number of unfinished commands at a time. A new bot has 500."
    ),
]
Uses = Annotated[
    int | None,
    typer.Option(min=1, max=1_000_000, help="Maximum number of proposals with one token. A new bot has 1,000."),
]
Proposals = Annotated[
    int | None,
    typer.Option(
        min=1,
        max=1_000_000,
        help="Maximum number of proposals until its access ends. A new bot has 1,000 for each day of its access.",
    ),
]
UploadMib = Annotated[
    int | None,
    typer.Option(
        min=0, max=1_000_000, help="Maximum MiB of pictures that it may upload in 24 hours. A new bot has 500."
    ),
]
_RESTART_NOTE: Final = (
    "The running Remit has not loaded the latest changes to its systems, so the bot may not get all their tools yet. "
    "Stop `remit up` and start it again, or run `remit service restart`."
)
_ISSUER_START_S: Final = 60
_ISSUER_POLL_S: Final = 0.1
_ADD_SECTIONS: Final = {
    "What the bot may do": "--system --read-only --table --unpublish --allow-rules",
    "Its credentials and owner": "--secret --out --owner --until",
    "Its webhook": "--webhook --webhook-header --webhook-private",
    "Limits": "--open --uses --proposals --upload-mib",
}


def register(app: typer.Typer) -> None:
    app.add_typer(bot, name="bot")


@bot.command("add", cls=with_sections(_ADD_SECTIONS))
def add(
    name: Name,
    system: Annotated[list[str], typer.Option(help="A site or system that the bot may use, such as blog. Repeatable.")],
    owner: Annotated[
        str | None,
        typer.Option(
            help="The person who is responsible for the bot. On a shared server, they cannot approve its "
            "proposals. Default: you."
        ),
    ] = None,
    until: Until = "90d",
    secret: Annotated[
        bool, typer.Option("--secret", help="Give the bot an OAuth client ID and secret instead of a key.")
    ] = False,
    webhook: Annotated[str | None, typer.Option(help="URL to which Remit posts the outcomes of its commands.")] = None,
    webhook_header: Annotated[str | None, typer.Option(help=HEADER_HELP)] = None,
    webhook_private: Annotated[bool, typer.Option("--webhook-private", help=PRIVATE_HELP)] = False,
    open_max: Open = None,
    uses: Uses = None,
    proposals: Proposals = None,
    read_only: ReadOnlyOption = False,
    table: TableOption = None,
    allow_rules: Annotated[bool, typer.Option("--allow-rules", help="Let approval rules approve proposals.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    upload_mib: UploadMib = None,
    unpublish: Annotated[bool, typer.Option("--unpublish", help="Let it propose to take posts down.")] = False,
    out: Annotated[
        Path | None,
        typer.Option("--out", metavar="FILE", help="Save the credentials in this new file, which only you can read."),
    ] = None,
) -> None:
    """Add a bot, and save or print its key or its client secret.

    A bot is a program, such as a pipeline, that signs in by itself and proposes changes. You get its credentials only
    once. They are a private key or, with --secret, the lines of an environment file. Without --out, they go to stdout,
    and nothing else does.
    """
    from server.jobs.presence import has_unloaded_systems
    from server.operations.people.bot_quotas import BotQuotas
    from server.operations.people.bots import prepare_new_bot
    from server.operations.people.webhooks import WebhookOptions

    receiver = None
    if webhook is not None:
        receiver = WebhookOptions(url=webhook, header=webhook_header, private=webhook_private)
    elif webhook_header or webhook_private:
        raise CommandFailed(ErrorCode.USAGE, "The webhook has no URL.", "Add --webhook URL.", ExitCode.USAGE)

    async def run_add(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_OPEN)
        options = LimitOptions(read_only, table, until)
        change = await prepare_new_bot(
            at,
            who.key.name,
            name,
            owner=owner or who.key.name,
            systems=distinct_values(system),
            options=options,
            allow_rules=allow_rules,
            with_secret=secret,
            webhook=receiver,
            unpublish=unpublish,
            quotas=BotQuotas(open=open_max, uses=uses, proposals=proposals, upload_mib=upload_mib),
        )
        await check_table_option(at, change.bot.limits.writes)
        needs_restart = await has_unloaded_systems(at)
        with _reserved_file(out) as file:
            result = await _sign_and_apply(who, change)
        _show_credentials(at, change, result, Output(as_json), needs_restart=needs_restart, file=file)
        if change.endpoint_keys or not as_json:
            Output(as_json=False).note(with_home(await _next_step(at, change, needs_restart=needs_restart), home))

    with_installation(home, run_add)


@bot.command("ls")
def ls(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """List the bots, their owners and their end dates."""
    from server.jobs.bot_status import list_bots
    from server.operations.people.bots import describe_bot

    async def run_ls(at: Installation) -> None:
        bots = await list_bots(at)
        rows = [(each.name, each.owner, each.status, describe_bot(at, each)) for each in bots]
        table = render_table(("bot", "owner", "its access", "scope"), rows)
        Output(as_json).show({"bots": [_document(at, each) for each in bots]}, table)

    with_installation(home, run_ls)


@bot.command("renew")
def renew(
    name: Name,
    until: Until,
    proposals: Proposals = None,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Give a bot another end date and a new budget of proposals. It keeps its credentials and its systems."""
    from server.operations.people.bot_quotas import BotQuotas
    from server.operations.people.bots import describe_bot, prepare_renewal, require_bot

    async def run_renew(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_OPEN)
        change = await prepare_renewal(
            at, who.key.name, name, LimitOptions(until=until), BotQuotas(proposals=proposals)
        )
        await _sign_and_apply(who, change)
        renewed = await require_bot(at, name)
        report_wider_access(name, change.gains)
        Output(as_json).show(_document(at, renewed), text_line(f"{name} can use {describe_bot(at, renewed)}."))

    with_installation(home, run_renew)


@bot.command("set")
def set_quotas(
    name: Name,
    open_max: Open = None,
    uses: Uses = None,
    upload_mib: UploadMib = None,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Change how much a bot may propose. The new limits start with its next token."""
    from server.operations.people.bot_quotas import BotQuotas, describe_quotas
    from server.operations.people.bots import prepare_quotas

    quotas = BotQuotas(open=open_max, uses=uses, upload_mib=upload_mib)
    if not quotas.given():
        raise CommandFailed(
            ErrorCode.USAGE, "There is nothing to change.", "Pass --open, --uses or --upload-mib.", ExitCode.USAGE
        )

    async def run_set(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_OPEN)
        change = await prepare_quotas(at, who.key.name, name, quotas)
        await _sign_and_apply(who, change)
        report_wider_access(name, change.gains)
        terms = describe_quotas(at.config.settings, change.bot.client, change.bot.decision.uses_max)
        Output(as_json).show(_document(at, change.bot), text_line(f"Changed {name}, from its next token on. {terms}"))

    with_installation(home, run_set)


@bot.command("secret")
def replace_secret(
    name: Name,
    overlap: Annotated[str, typer.Option(help="How long the current secret still works. Use 0 if it leaked.")] = "24h",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Replace a bot's client secret. Its waiting proposals stay."""
    from server.operations.people.bots import prepare_new_secret

    overlap_s = 0 if overlap == "0" else parse_duration_s(overlap)

    async def run_replace(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_OPEN)
        change = await prepare_new_secret(at, who.key.name, name, overlap_s)
        output = Output(as_json)
        _show_credentials(at, change, await _sign_and_apply(who, change), output)
        ending = f"stops working in {overlap}" if overlap_s else "no longer works. Its tokens expire within 15 minutes"
        output.note(f"The previous secret {ending}.")

    with_installation(home, run_replace)


@bot.command("remove")
def remove(name: Name, operator: OperatorOption = None, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """End a bot's access at once, and cancel its waiting proposals."""
    from server.operations.people.bots import prepare_ending

    async def run_remove(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_CLOSE)
        change = await prepare_ending(at, who.key.name, name, removes=True)
        cancelled = (await _sign_and_apply(who, change)).cancelled
        lines = [f"Removed {name}.", *([f"Proposals cancelled: {', '.join(cancelled)}"] if cancelled else [])]
        Output(as_json).show({"removed": name, "cancelled": cancelled}, *map(text_line, lines))

    with_installation(home, run_remove, urgent=True)


async def _sign_and_apply(who: ActingOperator, change: BotChange) -> BotResult:
    from execution.policy.signed_acts import signed_act
    from server.operations.people.bots import apply_bot_change

    return await apply_bot_change(who.at, change, [signed_act(act, who.key) for act in change.acts])


def _document(at: Installation, found: Bot) -> dict[str, Any]:
    from server.operations.people.bots import systems_of
    from server.permissions.agent_owners import agent_of

    return {
        "name": found.name,
        "owner": found.owner,
        "agent": agent_of(found.decision),
        "client_id": found.name if found.client.secret_sha256 else f"client:{found.name}",
        "decision_id": found.decision.decision_id,
        "status": found.status,
        "systems": systems_of(at, found),
        "read_only": found.limits.writes == (),
        "tables": found.limits.writes or None,
        "open": found.client.open,
        "uses": found.client.uses,
        "upload_mib": found.client.upload_mib,
        "proposals": found.decision.uses_max,
        "until": format_timestamp(found.decision.valid_until_ms),
    }


@contextmanager
def _reserved_file(out: Path | None) -> Iterator[Path | None]:
    """Create the empty file first, so that no bot is added whose credentials have nowhere to go."""
    from server.cli.output_file import create_output_file

    if out is None:
        yield None
        return
    file = out.expanduser().absolute()
    create_output_file(file, b"")
    try:
        yield file
    except BaseException:
        file.unlink(missing_ok=True)
        raise


def _save_credentials(file: Path, credentials: str) -> bool:
    """Return False if that failed, as on a full disk. They must then be printed, because Remit keeps no copy."""
    from capabilities.errors import KeyFileError
    from capabilities.keyfile import PRIVATE_MODE, replace_file

    try:
        replace_file(file, credentials.encode(), mode=PRIVATE_MODE)
    except KeyFileError:
        Output(as_json=False).note(f"The bot was added, but {file} could not be written. Its credentials follow.")
        return False
    return True


def _show_credentials(
    at: Installation,
    change: BotChange,
    result: BotResult,
    output: Output,
    *,
    needs_restart: bool = False,
    file: Path | None = None,
) -> None:
    """Save them in the file, or print them. Exits with an error if they were printed although a file was named."""
    from server.configuration.loader import load_settings_as_written
    from server.operations.people.bot_sign_in import as_variables, sign_in_urls

    settings = load_settings_as_written(at.config.home)
    urls = sign_in_urls(settings)
    for_receiver = change.webhook.shown if change.webhook else {}
    if change.client_secret:
        values = urls | {"client_id": change.bot.name, "client_secret": change.client_secret} | for_receiver
        credentials = as_variables(values) + "\n"
        besides = {}
    else:
        values = urls | {"private_key": result.private_key} | for_receiver
        credentials = result.private_key
        besides = for_receiver
    is_saved = file is not None and _save_credentials(file, credentials)
    notes = [*change.notes, *([_RESTART_NOTE] if needs_restart else [])]
    if output.as_json:
        shown = urls | besides | {"file": str(file)} if is_saved else values
        output.show(_document(at, change.bot) | shown | {"notes": notes})
    else:
        _describe_new_access(at, settings, change, notes, needs_restart=needs_restart)
        output.note(f"Its credentials are in {file}." if is_saved else _saving_advice(change))
        print("" if is_saved else credentials, end="", flush=True)
        for line in (*_sign_in_advice(change, urls["url"]), *as_variables(besides).splitlines()):
            output.note(line)
    if file is not None and not is_saved:
        raise typer.Exit(ExitCode.FAILED)


def _describe_new_access(
    at: Installation, settings: Settings, change: BotChange, notes: list[str], *, needs_restart: bool
) -> None:
    from server.operations.people.bot_quotas import describe_quotas
    from server.operations.people.bots import describe_bot

    found = change.bot
    output = Output(as_json=False)
    when = " after a restart" if needs_restart else ""
    output.note(f"{found.name} belongs to {found.owner}, and can use {describe_bot(at, found)}{when}.")
    output.note(describe_quotas(settings, found.client, found.decision.uses_max))
    for note in notes:
        output.note(note)
    if change.webhook:
        test = advice_with_home(f"To check, run `remit webhook test {found.name}`.")
        output.note(f"Its outcomes go to {change.webhook.host}. {test}")


def _saving_advice(change: BotChange) -> str:
    from capabilities.client_keys import KEY_VARIABLE

    if change.client_secret:
        return "It signs in with OAuth client credentials. Save these settings, which are not shown again."
    return f"Save this key as the CI secret {KEY_VARIABLE}. It is not shown again."


def _sign_in_advice(change: BotChange, url: str) -> list[str]:
    if change.client_secret:
        return []
    return [
        f"The job's MCP client starts: remit connect {url} --bot {change.bot.name}",
        f"An MCP SDK uses client credentials with private_key_jwt, ES256 and the ID client:{change.bot.name}.",
    ]


async def _next_step(at: Installation, change: BotChange, *, needs_restart: bool) -> str:
    """The first bot enables the token endpoint. This waits for a running `remit up` to start it, as a script needs."""
    from server.cli.run.up_servers import is_up_running

    if not is_up_running(at.config.home):
        return (
            "Next, run `remit up`, and then start your pipeline with these credentials. "
            "If you use `remit serve --http` instead, also run `remit issuer`."
        )
    if change.endpoint_keys and not await _token_endpoint_starts(at):
        return "The running `remit up` has not started the token endpoint. Check its output, and restart it."
    if needs_restart:
        return "Next, restart Remit, and then start your pipeline with these credentials."
    return "Remit is running. Next, start your pipeline with these credentials."


async def _token_endpoint_starts(at: Installation) -> bool:
    from server.configuration.loader import load_settings_as_written
    from server.configuration.team import reachable_host

    endpoint = load_settings_as_written(at.config.home).token_endpoint
    for _ in range(int(_ISSUER_START_S / _ISSUER_POLL_S)):
        try:
            _, connection = await asyncio.open_connection(reachable_host(endpoint.host), endpoint.port)
        except OSError:
            await asyncio.sleep(_ISSUER_POLL_S)
        else:
            connection.close()
            return True
    return False
