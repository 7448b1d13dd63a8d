"""`remit notify test`: sends a test message to a notification list."""

from typing import TYPE_CHECKING, Annotated, Final

import typer

from _remit.error_codes import ErrorCode
from server.cli.help_text import new_command_group
from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation

_FIXES: Final = {
    "http_400": 'For Slack, Teams or ntfy, set format = "slack", "teams" or "ntfy" in [notify.{name}].',
    ErrorCode.NOT_AUTHENTICATED: (
        "Check the credentials of [notify.{name}]. For a chat bot, also check its keywords, its IP allowlist and this "
        "machine's clock."
    ),
    "mail_not_configured": "Add a [mail] section to remit.toml.",
    "no_or_too_many_recipients": "The relay takes fewer recipients in one message. Divide [notify.{name}] into lists.",
    "recipients_refused": "The relay rejected at least one address. Check recipients in [notify.{name}].",
}
_OTHERWISE: Final = "Check [notify.{name}] and its secret files, then run `remit doctor`."


def register(app: typer.Typer) -> None:
    group = new_command_group("Test notification lists.")
    group.command("test")(send_test)
    app.add_typer(group, name="notify")


def send_test(
    name: Annotated[
        str | None,
        typer.Argument(metavar="LIST", help="Name of a [notify.LIST] section. Default: all in [alerts] notify."),
    ] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Send a test alert to a notification list.

    Run this as the worker's user, because it reads the worker's secrets.
    """

    async def run_send_test(at: Installation) -> None:
        from server.permissions.viewer import Viewer

        settings = at.config.settings
        alerted = settings.alerts.notify
        wanted = alerted if name is None else (name,)
        unread = [each for each in wanted if each in settings.notify and Viewer.of_list(at.config, each) is None]
        skipped = (
            f"Nothing was sent to {', '.join(unread)}, because a phone gets alerts only while its owner has access."
        )
        names = [each for each in wanted if each not in unread]
        if unread and not names:
            raise CommandFailed(ErrorCode.USAGE, skipped, "See `remit people ls`.", ExitCode.USAGE)
        if not names:
            fix = 'Set [alerts] notify = ["LIST"] in remit.toml, where LIST names a [notify.LIST] section.'
            raise CommandFailed(ErrorCode.USAGE, "No notification list receives alerts.", fix, ExitCode.USAGE)
        if failed := [(each, code) for each in names if (code := await _send_test_alert(at, each))]:
            message = " ".join(f'The test message to list "{each}" failed: {code}.' for each, code in failed)
            fix = " ".join(_FIXES.get(code, _OTHERWISE).format(name=each) for each, code in failed)
            raise CommandFailed("notification_failed", message, fix)
        listed = ", ".join(names)
        text = f"Test message sent to {listed}. Check that it arrived."
        if unread:
            text += f" {skipped}"
        if names[0] not in alerted:
            text += " To send approval and review alerts there, add the list to [alerts] notify in remit.toml."
        Output(as_json).show({"list": listed, "accepted": True}, text_line(text))

    with_installation(home, run_send_test)


async def _send_test_alert(at: Installation, name: str) -> str | None:
    from execution.ports.alerts import Alert
    from server.intents.ports import build_adapters
    from server.jobs.alerts.delivery import AlertSender

    if name not in (lists := at.config.settings.notify):
        fix = f"Use one of: {', '.join(sorted(lists))}." if lists else "Add a [notify.NAME] section to remit.toml."
        raise CommandFailed("unknown_list", f'Notification list "{name}" does not exist.', fix, ExitCode.USAGE)
    test = Alert(
        kind="test", summary="test message", lines=(f"Sent by `remit notify test {name}`. No action is needed.",)
    )
    outside = build_adapters(at)
    try:
        return await AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=(), clock=at.clock).send(
            name, test
        )
    finally:
        await outside.aclose()
