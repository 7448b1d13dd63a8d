"""`remit service` for a home that runs under its own Linux account."""

import os
import platform
import shlex
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from _remit.error_codes import ErrorCode
from server.cli.access.decisions import AGENT_DEFAULT
from server.cli.output import Output, render_fields, text_block, text_line
from server.cli.run.up_options import TokenOptions, report_limits
from server.configuration import known_homes
from server.configuration.isolation import isolated_home
from server.configuration.loader import CONFIG_NAME, environment_variable, existing_home, own_command
from server.configuration.up_limits import UpLimits
from server.exits import CommandFailed, ExitCode
from server.hosting.isolated.service import Installed, IsolatedService


def isolated_service(home: Path | None) -> IsolatedService:
    """Under sudo, also find the only home of the person who ran the command."""
    folder = existing_home(home)
    if home is None and not folder.exists() and (person := environment_variable("SUDO_USER")):
        with suppress(RuntimeError):
            known = known_homes.existing_homes(Path(f"~{person}/.local/state").expanduser(), CONFIG_NAME)
            folder = known[0] if len(known) == 1 else folder
    if os.geteuid() != 0 and (isolation := isolated_home(folder)):  # run through the service's admin program
        folder = isolation.origin
    return IsolatedService(folder)


def install(home: Path | None, agent: str | None, given: TokenOptions, *, print_only: bool, output: Output) -> None:
    """Move the home to its own account, or update the service that it already has."""
    if platform.system() != "Linux":
        fix = 'On macOS, follow the steps in the guide "Isolate Remit".'
        raise CommandFailed(ErrorCode.USAGE, "--isolated needs Linux with systemd.", fix, ExitCode.USAGE)
    service = isolated_service(home)
    agent = agent or service.installed_agent() or AGENT_DEFAULT
    installed = service.installed_options()
    earlier = UpLimits.of_options(installed)
    # Root does not write in the home, so an option that lifts a limit reaches it through the service's command.
    options = list(dict.fromkeys([*given.words, *given.in_effect(earlier).words]))
    if print_only:
        definition = service.definition(agent, options)
        output.show({"file": service.file, "definition": definition, "installed": False}, text_block(definition))
        return
    _require_root(service, "install", "--isolated", *given.words, *["--agent", agent] * (agent != AGENT_DEFAULT))
    is_update = service.is_installed
    output.note("Copying Remit and checking the home. This takes a minute.")
    try:
        done = service.update(agent, options) if is_update else service.install(agent, options)
    except CommandFailed as error:
        outcome = "Your earlier setup is unchanged."
        if service.was_migrated:
            outcome = "The journal was migrated, so the new release stays installed and keeps trying to start."
        error.fix = " ".join([error.fix, outcome, *_kept_folders(service)]).strip()
        raise
    finally:
        if service.migration_notice:
            print(service.migration_notice, file=sys.stderr)
    report_limits(agent, given, earlier, had_all_rules="--allow-rules" in installed)
    data = done.isolation.model_dump() | {
        "file": service.file,
        "installed": True,
        "set_aside": service.set_aside,
        "invitation": done.invitation or None,
    }
    fields = [("home", done.isolation.home), ("commands", f"sudo {done.isolation.admin} ..."), ("logs", service.logs)]
    output.show(
        data | {"approvers": done.approvers},
        text_line(f"Remit runs as {service.name}, now and at every boot.", "bold green"),
        render_fields(fields),
        *map(text_line, _kept_folders(service)),
        *map(text_block, () if is_update else _next_steps(done)),
    )


def restart(service: IsolatedService, output: Output) -> None:
    """Restart the service's own copy of Remit."""
    _require_root(service, "restart")
    service.restart()
    text = "Remit is ready. The service has its own copy of Remit, which `service install --isolated` upgrades."
    output.show({"file": service.file, "installed": True, "ready": True}, text_line(text))


def stop(service: IsolatedService) -> None:
    """Stop the service until its next start."""
    _require_root(service, "stop")
    service.stop()


def uninstall(service: IsolatedService, output: Output) -> None:
    """Give the home back to the person."""
    _require_root(service, "uninstall")
    person, files = service.uninstall()
    text = f"The service and its account are removed. {service.origin} is {person}'s again. Run `remit up`."
    text += f"\nThe files in the service account's own folder are now in {files}." if files else ""
    output.show({"removed": True, "home": service.origin, "service_files": files}, text_block(text))


def _kept_folders(service: IsolatedService) -> Iterator[str]:
    for folder in service.set_aside:
        yield f"The home of an unfinished installation was kept in {folder}. Delete it if you do not need its journal."


def _require_root(service: IsolatedService, *words: str) -> None:
    if os.geteuid() != 0:
        command = shlex.join(["sudo", *own_command(), "service", *words, "--home", str(service.origin)])
        raise CommandFailed(
            "root_needed", "Only root can manage an isolated service.", f"Run `{command}`.", ExitCode.AUTH
        )


def _next_steps(done: Installed) -> Iterator[str]:
    admin = f"sudo {done.isolation.admin}"
    yield "\nYour clients keep working. The keys were replaced, which ended earlier tokens and the old key's rules."
    yield "The agent has new access to all systems, unless the access that you chose with `up --access` was still open."
    yield f"\n1. Unless you have a passkey, create one with this link:\n   {done.invitation}"
    yield f"   Then run: {admin} people confirm {done.operator} CODE"
    yield "2. Check that you know everyone who can approve:"
    for each in done.approvers:
        passkeys = [f"passkey {code}" for code in each["passkeys"]]
        yield f"   {each['name']}: {', '.join(['a key file'] * bool(each['key']) + passkeys)}"
    yield "3. Rotate the secrets of your systems, because your account could read them until now."
    yield "4. Run `remit doctor` without sudo, to see whether your account can become root."
