"""`remit people add-phone`: gives the console an HTTPS address, sends alerts to a phone, and enrolls its passkey."""

import asyncio
import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final
from urllib.parse import urlsplit

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption, distinct_values, with_home, with_installation
from server.cli.output import Output
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.configuration.loader import Config
    from server.operations.people.invitations import Invitation
    from server.runtime.installation import Installation

NTFY_URL: Final = "https://ntfy.sh"
WAIT_S: Final = 900
POLL_S: Final = 0.5
_NEEDS_ADDRESS: Final = (
    "Without a domain, install Tailscale on this computer and on the phone, log in to both, and run this again. "
    "With your own reverse proxy in front of port {port}, add --url https://HOST."
)


def add_phone(
    name: Annotated[str | None, typer.Argument(help="Name of the person (default: the one with a key).")] = None,
    url: Annotated[str | None, typer.Option(help="HTTPS address of the console (default: use Tailscale).")] = None,
    ntfy: Annotated[str | None, typer.Option(metavar="URL", help="ntfy server for alerts (default: ask).")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    approve: Annotated[bool, typer.Option("--approve", help="Add NAME as a new person who may approve.")] = False,
    system: Annotated[
        list[str] | None, typer.Option(help="With --approve: limit them to this system (default: all). Repeatable.")
    ] = None,
) -> None:
    """Approve and get alerts on your phone, or on that of a colleague.

    This gives the console an HTTPS address, sets up alerts through ntfy, and shows a QR code with which the phone
    creates a passkey. Keep `remit up` running. With --json it asks nothing, and `remit people confirm` completes it.
    """
    from server.configuration.loader import load_config
    from server.configuration.phones import phone_list
    from server.operations.people import invitations
    from server.operations.people.operator_config import end_phone_alerts

    config, output = load_config(home), Output(as_json)
    who, section = _person(config, name, distinct_values(system), is_new=approve)
    if ntfy is not None:
        _check_ntfy_server(ntfy)
    public_url = _console_address(config, url, ask=not as_json)
    if section is not None and not invitations.is_invited(config.home, who):
        end_phone_alerts(config.home, who)  # someone else of this name may know its topic
        config = load_config(home)
    had_alerts = phone_list(who) in config.settings.alerts.notify
    if ntfy is None and not as_json and not had_alerts:
        question = f"Send alerts to the ntfy app? They pass through {NTFY_URL}, without titles or details."
        ntfy = NTFY_URL if typer.confirm(question, default=True) else None
    topic_url = _configure(config, who, public_url, ntfy)

    async def run_add_phone(at: Installation) -> None:
        notes = [with_home(note, home) for note in await _apply_to_running_remit(at, public_url)]
        for note in notes:
            output.note(note)
        invitation = await invitations.invite(at, who, section, WAIT_S, has_phone=True)
        if as_json:
            urls = {"url": invitation.url, "console_url": public_url, "ntfy_url": topic_url}
            output.show({"operator": who, **urls, "notes": notes})
            return
        try:
            await _enroll(at, invitation)
        except CommandFailed:
            if not had_alerts:
                end_phone_alerts(at.config.home, who)
            raise
        print(f"\n{who} can now approve on the phone, at {public_url}.")
        if public_url != config.settings.console.public_url:
            print(with_home("A passkey works at one address. For one on this computer, run `remit login`.", home))
        if topic_url:
            _show_subscription(topic_url, home)

    with_installation(home, run_add_phone)


def _person(
    config: Config, name: str | None, systems: tuple[str, ...], *, is_new: bool
) -> tuple[str, dict[str, Any] | None]:
    """Return whose phone it is, and a new person's role and systems. Raises CommandFailed."""
    from server.operations.people.invitation_terms import approver_section
    from server.permissions.operators import named_operator

    if is_new and name:
        return name, approver_section(config.settings, name, systems)
    if is_new or systems:
        fix = "For a colleague who is new, run `remit people add-phone NAME --approve`."
        raise CommandFailed(
            ErrorCode.USAGE, "--approve needs a name, and --system needs --approve.", fix, ExitCode.USAGE
        )
    return named_operator(config.settings, name), None


def _check_ntfy_server(url: str) -> None:
    if not re.fullmatch(r"(https://[\w.-]+|http://(127\.0\.0\.1|localhost))(:\d{1,5})?/?", url, re.ASCII):
        fix = f"Write it like {NTFY_URL}, without a topic. Remit chooses one that nobody can guess."
        raise CommandFailed(ErrorCode.USAGE, "--ntfy is not the HTTPS address of a server.", fix, ExitCode.USAGE)


def _console_address(config: Config, given: str | None, *, ask: bool) -> str:
    from server.setup.installing.tailscale import Tailscale

    console = config.settings.console
    chosen = (given or "").strip().rstrip("/").lower()
    url = chosen or console.public_url
    if url and not re.fullmatch(r"https://[a-z0-9.-]*[a-z][a-z0-9.-]*(:[0-9]{1,5})?", url):
        fix = "Write it like https://remit.example.org. Passkeys need a host name, and the console has no path."
        raise CommandFailed(ErrorCode.USAGE, "--url is not an HTTPS address with a host name.", fix, ExitCode.USAGE)
    tailscale = Tailscale.find() if console.port and not chosen else None
    if url and (tailscale is None or url != tailscale.url(console.port) or tailscale.is_serving(console.port)):
        return url
    if tailscale:
        command = " ".join(["tailscale", *tailscale.serve_words(console.port)])
        question = f"Make the console reachable in your Tailscale network with `{command}`?"
        if ask and typer.confirm(question, default=True):
            return tailscale.serve(console.port)
        if url:
            raise CommandFailed("tailscale_failed", f"Tailscale does not publish {url}.", f"Run `{command}`.")
    problem = "A phone needs an HTTPS address for the console."
    raise CommandFailed("no_address", problem, _NEEDS_ADDRESS.format(port=console.port))


def _configure(config: Config, who: str, public_url: str, ntfy: str | None) -> str | None:
    """Edit remit.toml. Return the URL of the phone's ntfy topic, if it has one."""
    from server.configuration.phones import TOPIC_PREFIX, phone_list
    from server.configuration.secret_files import save_secret
    from server.machine import new_secret
    from server.operations.people.operator_config import edit_config

    name = phone_list(who)
    file = f"secrets/{name}.url"
    # A list that gets no alerts may be that of a removed person of this name, who still knows its topic.
    known = config.webhook_url(name).value if name in config.settings.alerts.notify else None
    is_new = ntfy is not None and not (known or "").startswith(f"{ntfy.rstrip('/')}/")
    topic_url = f"{(ntfy or '').rstrip('/')}/{TOPIC_PREFIX}{new_secret()}" if is_new else known

    def edit_document(document: Any, settings: object) -> None:
        document.setdefault("console", {})
        document["console"]["public_url"] = public_url
        if is_new:
            for section in ("notify", "alerts"):
                document.setdefault(section, {})
            own_network = {} if ntfy == NTFY_URL else {"private": True}
            document["notify"][name] = {"format": "ntfy", "url_file": file, **own_network}
            document["alerts"]["notify"] = list(dict.fromkeys([*config.settings.alerts.notify, name]))

    if is_new:
        file = save_secret(config.home, ("notify", name, "url_file"), file, f"{topic_url}\n".encode())
    if is_new or public_url != config.settings.console.public_url:
        edit_config(config.home, edit_document)
    return topic_url


async def _apply_to_running_remit(at: Installation, public_url: str) -> list[str]:
    """Restart `remit up` if it runs with other settings. Return what the operator still has to do."""
    from adapters.http.system import HttpSystem
    from execution.core.quiescence import Bounds
    from server.cli.run.up_servers import RestartRequests, is_up_running

    if not is_up_running(at.config.home):
        return ["Start `remit up` in another terminal now, or restart the console and the workers."]
    if (restarts := RestartRequests(at)).is_needed:
        await restarts.request()
    console = HttpSystem(public_url, bounds=Bounds(), headers={}, network=at.config.network())
    try:
        reply = await console.get("/join")
    finally:
        await console.aclose()
    problem = getattr(reply, "code", f"HTTP {reply.status}")
    return (
        [] if reply.status == 200 else [f"This computer cannot open {public_url} ({problem}). The phone may fail too."]
    )


async def _enroll(at: Installation, invitation: Invitation) -> None:
    from execution.store.access import invitations as stored
    from server.operations.people import invitations

    print("\nScan this with the phone's camera, and create a passkey on the page that opens.\n")
    _print_qr_code(invitation.url)
    print(f"Waiting for {WAIT_S // 60} minutes. Press Ctrl-C to stop.", flush=True)
    while await invitations.invitation_state(at, invitation) == "invited":  # noqa: ASYNC110 (another process writes it)
        await asyncio.sleep(POLL_S)
    row = await at.store.read(lambda conn: stored.find(conn, invitation.id))
    passkey = invitation.passkey(row.registration, row.proof or "") if row and row.registration else None
    if passkey is None or not typer.confirm(f"Does the phone show the code {passkey.code}?"):
        await invitations.cancel_invitation(at, invitation.name)
        raise CommandFailed("phone_not_added", "No passkey was added.", "Run this command again for a new QR code.")
    await invitations.confirm_invitation(at, invitation.name, passkey.code)


def _show_subscription(topic_url: str, home: Path | None) -> None:
    parts = urlsplit(topic_url)
    print("\nFor alerts, install the ntfy app. On Android, scan this:\n")
    _print_qr_code(f"ntfy://{parts.netloc}{parts.path}" + "?secure=false" * (parts.scheme == "http"))
    print(f"On an iPhone, subscribe to the topic {parts.path.lstrip('/')} at {parts.netloc}. Keep its name private.")
    if not topic_url.startswith(f"{NTFY_URL}/"):
        print(f'For prompt alerts on an iPhone, your server needs upstream-base-url: "{NTFY_URL}".')
    print(with_home("Then run `remit notify test`.", home))


def _print_qr_code(text: str) -> None:
    """The colors are fixed, because many cameras cannot read a code that a light terminal would invert."""
    import io

    import segno

    drawn = io.StringIO()
    segno.make_qr(text, error="l").terminal(out=drawn, compact=True, border=2)
    start, end = ("\x1b[97;40m", "\x1b[0m") if sys.stdout.isatty() else ("", "")
    if "utf" in (sys.stdout.encoding or "utf-8").lower():
        print("\n".join(f"  {start}{line}{end}" for line in drawn.getvalue().splitlines()))
    print(f"\n  {text}\n")
