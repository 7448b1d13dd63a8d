"""`remit webhook`: gives an agent or a bot the URL at which it hears the outcomes of its commands."""

from dataclasses import asdict
from functools import partial
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from capabilities.resources import AGENT_PREFIX
from execution.text.timestamps import format_timestamp
from server.cli.help_text import new_command_group
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    acting_operator,
    parse_duration_s,
    with_installation,
)
from server.cli.output import Output, render_table, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from execution.store.commands.outcome_queue import Backlog
    from server.runtime.installation import Installation

HEADER_HELP: Final = 'Send a secret header with each event: "NAME: VALUE", or NAME for a random value.'
PRIVATE_HELP: Final = "Allow the webhook to have a private network address."
_OVERLAP: Final = "24h"
_OVERLAP_HELP: Final = f"How long the replaced secret also signs events (default: {_OVERLAP}). 0 ends it at once."
webhook = new_command_group("Post the outcomes of an agent's commands to a URL.")
Name = Annotated[str, typer.Argument(help="Name of the agent or bot, e.g. nightly.")]


def register(app: typer.Typer) -> None:
    app.add_typer(webhook, name="webhook")


@webhook.command("set")
def set_webhook(
    name: Name,
    url: Annotated[str, typer.Argument(help="The receiver's URL. It must use HTTPS unless it is on this machine.")],
    header: Annotated[str | None, typer.Option(help=f'{HEADER_HELP} "" removes it.')] = None,
    private: Annotated[bool, typer.Option("--private", help=PRIVATE_HELP)] = False,
    new_secret: Annotated[bool, typer.Option("--new-secret", help="Replace the signing secret.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    overlap: Annotated[str | None, typer.Option(help=_OVERLAP_HELP)] = None,
) -> None:
    """Set an agent's webhook, and print its signing secret.

    A new URL keeps the secret and the header, and gets the events that the old one has not accepted.
    """
    from server.operations.people.bot_sign_in import as_variables
    from server.operations.people.webhooks import WebhookOptions, agent_named, prepare_webhook, save_webhook

    overlap_s = _parse_overlap_s(overlap, new_secret=new_secret)
    options = WebhookOptions(url=url, header=header, private=private, new_secret=new_secret, overlap_s=overlap_s)

    async def run_set(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_OPEN)
        prepared = prepare_webhook(at, await agent_named(at, name), options)
        await save_webhook(at, prepared, by=who.by)
        await _warn_if_unknown(at, prepared.agent)
        output = Output(as_json)
        if as_json:
            document = {"agent": prepared.agent, "host": prepared.host, "old_secret_until": prepared.old_secret_until}
            output.show(document | prepared.shown)
        else:
            output.note(f"The outcomes of {name} go to {prepared.host}. To check, run `remit webhook test {name}`.")
            if prepared.old_secret_until:
                output.note(f"The previous secret also signs events until {prepared.old_secret_until}.")
            print(as_variables(prepared.shown), flush=True)

    with_installation(home, run_set)


@webhook.command("ls")
def ls(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """List the webhooks, and the events that they have not accepted."""
    from execution.store.commands import outcome_queue

    async def run_ls(at: Installation) -> None:
        backlogs = await at.store.read(outcome_queue.backlogs)
        now_ms = at.clock.now_ms()
        sections = sorted(at.config.settings.webhook.items())
        listed = [
            _document(agent, section.host, backlogs.get(AGENT_PREFIX + agent), now_ms) for agent, section in sections
        ]
        rows = [(each["agent"], each["host"], str(each["retrying"]), each["problem"] or "") for each in listed]
        Output(as_json).show({"webhooks": listed}, render_table(("agent", "host", "retrying", "problem"), rows))

    with_installation(home, run_ls)


@webhook.command("test")
def send_test(name: Name, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Send a test event. If it is accepted, waiting events are retried at once."""
    from execution.outcome_events.events import EventData
    from execution.ports import WebhookEvent
    from server.jobs.outcome_posts import post_event
    from server.operations.people.webhooks import agent_named, resume_deliveries
    from server.runtime.conditions.webhooks import describe_failure

    async def run_test(at: Installation) -> None:
        agent = await agent_named(at, name)
        if agent not in at.config.settings.webhook:
            raise _no_webhook_error(name)
        now_ms = at.clock.now_ms()
        data = asdict(EventData(agent=agent, outcome="test", occurred_at_ms=now_ms))
        event = WebhookEvent(event_id=at.ids.new("evt"), kind="remit.test", data=data, at=format_timestamp(now_ms))
        if failure := await post_event(at.config, at.clock, agent, event):
            message = f"The webhook of {name} did not accept the test event."
            raise CommandFailed(ErrorCode.WEBHOOK_FAILING, message, describe_failure(failure.code))
        await resume_deliveries(at, agent)
        Output(as_json).show({"agent": agent, "accepted": True}, text_line("The receiver accepted the test event."))

    with_installation(home, run_test)


@webhook.command("remove")
def remove(name: Name, operator: OperatorOption = None, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Remove an agent's webhook, and drop the events that it has not accepted."""
    from server.operations.people.webhooks import agent_named, remove_webhook

    async def run_remove(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.DECISION_CLOSE)
        agent = await agent_named(at, name)
        if not await remove_webhook(at, agent, by=who.by):
            raise _no_webhook_error(name)
        Output(as_json).show({"removed": agent}, text_line(f"Removed the webhook of {name}."))

    with_installation(home, run_remove, urgent=True)


def _parse_overlap_s(overlap: str | None, *, new_secret: bool) -> int:
    if overlap is not None and not new_secret:
        raise CommandFailed(
            ErrorCode.USAGE, "--overlap applies only to a new secret.", "Add --new-secret.", ExitCode.USAGE
        )
    if overlap == "0":
        return 0
    return parse_duration_s(_OVERLAP if overlap is None else overlap)


async def _warn_if_unknown(at: Installation, agent: str) -> None:
    """This is no error, because the agent may get its access later, or from another issuer."""
    from execution.store.access.people import all_decisions
    from server.permissions.agent_owners import agent_of

    if agent not in map(agent_of, await at.store.read(partial(all_decisions, tenant=at.tenant))):
        Output(as_json=False).note(f'No agent or bot named "{agent}" has access yet. Check the spelling.')


def _document(agent: str, host: str, backlog: Backlog | None, now_ms: int) -> dict[str, Any]:
    from server.runtime.conditions.webhooks import describe_backlog

    return {
        "agent": agent,
        "host": host,
        "retrying": backlog.commands if backlog else 0,
        "failing_since": format_timestamp(backlog.since_ms) if backlog else None,
        "problem": describe_backlog(backlog, now_ms) if backlog else None,
    }


def _no_webhook_error(name: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, f'"{name}" has no webhook.', "Run `remit webhook ls`.", ExitCode.USAGE)
