"""`remit service`: starts Remit at login."""

import os
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from server.cli.access.decisions import AGENT_DEFAULT, NoReadsOption, parse_agent_name
from server.cli.help_text import new_command_group
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    advice_with_home,
)
from server.cli.output import Output, render_fields, text_line
from server.cli.run.rule_options import AllowRulesOption, NoRulesOption, ShortRulesOption, save_team_rules
from server.cli.run.up_options import ReadsOption, TokenOptions, report_limits
from server.configuration.roles import OperatorVerb
from server.configuration.up_limits import UpLimits, load_limits, save_limits
from server.exits import CommandFailed

if TYPE_CHECKING:
    from server.cli.run.service_restart import Started
    from server.configuration.loader import Config
    from server.setup.installing.service_state import ServiceState
    from server.setup.installing.user_service import UserService

services = new_command_group("Start Remit automatically when you log in.")


def register(app: typer.Typer) -> None:
    app.add_typer(services, name="service")


@services.command("install")
def install(
    agent: Annotated[
        str | None, typer.Option("--agent", help="Name of the agent (default: the service's agent, or writer).")
    ] = None,
    allow_rules: AllowRulesOption = False,
    no_reads: NoReadsOption = False,
    print_only: Annotated[bool, typer.Option("--print", help="Print the service file and change nothing.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    no_rules: NoRulesOption = False,
    isolated: Annotated[
        bool,
        typer.Option("--isolated", help="Run as a Linux account of its own, out of the agent's reach. Needs sudo."),
    ] = False,
    reads: ReadsOption = False,
    short_rules: ShortRulesOption = False,
) -> None:
    """Run `remit up` now and at every login, with systemd or launchd, and wait until Remit is ready.

    Run it again to change options. The agent and its limits stay, unless an option changes them.
    """
    from server.cli.run import service_restart
    from server.configuration.loader import OPERATOR_KEY_VARIABLE, environment_variable, load_config, own_command
    from server.setup.installing.user_service import installed_options, service_for

    options = TokenOptions(
        allow_rules=allow_rules, short_rules=short_rules, no_rules=no_rules, reads=reads, no_reads=no_reads
    )
    if isolated:
        from server.cli.run import service_isolated

        name = None if agent is None else parse_agent_name(agent)
        service_isolated.install(home, name, options, print_only=print_only, output=Output(as_json))
        return

    config = load_config(home)
    installed = installed_options(config.home)
    earlier_values = dict(pairwise(installed))
    signer = operator or environment_variable(OPERATOR_KEY_VARIABLE) or earlier_values.get("--operator")
    _check_home(config, signer)
    if agent is None:
        agent = earlier_values.get("--agent", AGENT_DEFAULT)
    agent = parse_agent_name(agent)
    in_service = UpLimits.of_options(installed)
    earlier = load_limits(config.home).get(agent, UpLimits()).narrowed(in_service)
    # --reads and --short-rules stay out of the file, or every restart would lift a limit that is set later.
    command = [*own_command(), "up", "--home", str(config.home), "--agent", agent]
    command += " ".join(options.in_effect(in_service).words).split()
    definition = _definition(config, command, signer)
    output = Output(as_json)
    if print_only:
        _show_service(config, definition, output, None)
        return
    backup = service_restart.migrate(config, output)
    save_limits(config.home, {agent: options.applied_to(earlier)})  # before the start, because the service reads them
    report_limits(agent, options, earlier, had_all_rules="--allow-rules" in installed)
    save_team_rules(config, options.team_rules)
    state = _start(service_for(config.home), config, definition, output)
    _show_service(config, definition, output, service_restart.Started(state, backup))


def _check_home(config: Config, signer: str | None) -> None:
    from server.cli.run.service_restart import check_home
    from server.permissions.operators import check_role, operator_with_key

    check_home(config)
    check_role(config.settings, operator_with_key(config, signer).name, OperatorVerb.TOKEN_ISSUE)
    _refuse_secrets_in_variables(config)


def _definition(config: Config, command: list[str], signer: str | None) -> bytes:
    from server.configuration.loader import _lasting_folder, environment_variable
    from server.setup.installing.user_service import service_for

    if signer:
        command = [*command, "--operator", str(Path(signer).absolute()) if Path(signer).is_file() else signer]
    folders = (environment_variable("PATH") or os.defpath).split(os.pathsep)  # wrapped servers are found on the PATH
    return service_for(config.home).definition(command, os.pathsep.join(map(_lasting_folder, folders)))


def _start(service: UserService, config: Config, definition: bytes, output: Output) -> ServiceState | None:
    from server.cli.run import service_restart

    try:
        return service_restart.start(service, config.home, definition, output)
    except CommandFailed as error:
        error.fix = " ".join([error.fix, *_warnings(service, config)])  # one of them may be the cause
        raise


def _warnings(service: UserService, config: Config) -> list[str]:
    from server.setup.installing.macos_privacy import privacy_warnings
    from server.setup.installing.user_service import LaunchdService

    return list(privacy_warnings(config)) if isinstance(service, LaunchdService) else []


def _show_service(config: Config, definition: bytes, output: Output, started: Started | None) -> None:
    from server.setup.installing.user_service import service_for

    service = service_for(config.home)
    warnings = _warnings(service, config)
    data = {
        "file": str(service.file),
        "definition": definition.decode(),
        "installed": started is not None,
        "warnings": warnings,
    }
    if started:
        fields = render_fields([("file", str(service.file)), ("logs", service.logs)])
        output.show(data | started.document(), *map(text_line, started.lines()), fields, *map(text_line, warnings))
    elif output.as_json:
        output.show(data)
    else:
        print(definition.decode(), end="")


@services.command("restart")
def restart(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Start or restart the service with the options that it has, and wait until Remit is ready.

    After an upgrade, this also backs up and migrates a SQLite journal, and moves the service to this release.
    """
    from server.cli.run import service_isolated, service_restart
    from server.configuration.loader import load_config, own_command
    from server.setup.installing.user_service import installed_options

    output = Output(as_json)
    if (isolated := service_isolated.isolated_service(home)).is_installed:
        service_isolated.restart(isolated, output)
        return
    config = load_config(home)
    service = _installed_service(config.home, "Run `remit service install`.")
    options = installed_options(config.home)
    if not options:
        problem = f"{service.file} does not run `remit up`."
        raise CommandFailed("service_not_installed", problem, "Run `remit service install` to write it again.")
    _check_home(config, dict(pairwise(options)).get("--operator"))
    definition = service.with_command([*own_command(), "up", *options])
    backup = service_restart.migrate(config, output)
    state = _start(service, config, definition, output)
    _show_service(config, definition, output, service_restart.Started(state, backup))


@services.command("stop")
def stop(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Stop the service until you restart it or the machine. Unfinished commands then continue."""
    from server.cli.run import service_isolated
    from server.cli.run.up_servers import is_up_running
    from server.configuration.loader import existing_home

    text = "The service is stopped. It starts again with `remit service restart`, or after a reboot."
    if (isolated := service_isolated.isolated_service(home)).is_installed:
        service_isolated.stop(isolated)
    else:
        folder = existing_home(home)  # without loading it, so that a broken home can be stopped too
        _installed_service(folder, "If `remit up` is running in a terminal, stop it there with Ctrl-C.").stop()
        if is_up_running(folder):
            text += " Remit is still running in a terminal."
    Output(as_json).show({"stopped": True}, text_line(advice_with_home(text)))


def _installed_service(home: Path, fix: str) -> UserService:
    from server.setup.installing.user_service import service_for

    service = service_for(home)
    if not service.file.exists():
        raise CommandFailed("service_not_installed", f"No service is installed for {home}.", fix)
    return service


@services.command("status")
def status(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Show whether Remit is ready, and the cause if it is not."""
    from server.cli.run.service_isolated import isolated_service
    from server.cli.run.service_status import show_status
    from server.configuration.loader import existing_home
    from server.setup.installing.user_service import service_for

    if (isolated := isolated_service(home)).is_installed:
        show_status(isolated, isolated.home, Output(as_json))
    else:
        folder = existing_home(home)
        show_status(service_for(folder), folder, Output(as_json))


@services.command("uninstall")
def uninstall(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Stop the service and remove it. The home is kept, and an isolated one is given back to you."""
    from server.cli.run import service_isolated
    from server.configuration.loader import existing_home
    from server.setup.installing.user_service import service_for

    if (isolated := service_isolated.isolated_service(home)).is_installed:
        service_isolated.uninstall(isolated, Output(as_json))
        return
    service = service_for(existing_home(home))
    if installed := service.file.exists():
        service.uninstall()
    text = "The service is stopped and removed." if installed else "The service is not installed."
    Output(as_json).show({"removed": installed}, text_line(text))


def _refuse_secrets_in_variables(config: Config) -> None:
    """A service does not inherit the shell's variables, and its file must not contain secrets."""
    from server.configuration.loader import DATABASE_URL_VARIABLE, _secret_variables

    names = set(_secret_variables(config.settings.model_dump()))
    if config.database_override is not None:
        names.add(DATABASE_URL_VARIABLE)
    if names:
        problem = f"A service cannot read your shell's variables, and this home needs {', '.join(sorted(names))}."
        fix = "Save each secret in a private file, and name that file in remit.toml, for example with password_file."
        raise CommandFailed("secret_in_environment", problem, fix)
