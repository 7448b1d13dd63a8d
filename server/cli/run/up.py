"""`remit up`: runs everything that one person or one team needs, in one terminal.

This process loads the issuer key and the operator's key. The gateway, worker and console are separate processes.
"""

import asyncio
import logging
import sys
from contextlib import aclosing, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit import platform
from _remit.error_codes import ErrorCode
from capabilities.errors import KeyFileError
from execution.text.invisible_chars import escape_invisible
from execution.text.timestamps import format_timestamp
from server.cli import next_steps as _next_steps
from server.cli.access.decisions import AGENT_DEFAULT, AgentOption, NoReadsOption, ReadDraftsOption, parse_agent_name
from server.cli.access.token import (
    DecisionOption,
    HostOption,
    InstallInOption,
    InstallOption,
    TtlOption,
    install_target,
    parse_lifetime_s,
    warn_about_operators,
)
from server.cli.confine import ConfineOption, ask_about_shell, check_confine_option, is_connected, update_confinement
from server.cli.help_text import with_sections
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting_operator, with_home, with_installation
from server.cli.output import Output
from server.cli.run import up_options, up_protection, up_service
from server.cli.run.processes import bind_listener
from server.cli.run.rule_options import AllowRulesOption, NoRulesOption, ShortRulesOption, save_team_rules
from server.cli.run.shared_server.options import ListenOption, SlackOption, UrlOption
from server.cli.run.up_options import ReadsOption, TokenOptions
from server.configuration.isolation import isolated_home
from server.configuration.roles import OperatorVerb
from server.configuration.up_limits import UpLimits, agent_limits, last_start_options, save_limits
from server.exits import CommandFailed, ExitCode
from server.setup.clients.config import FILES, ConnectionMode, client_configuration, format_configuration
from server.setup.clients.profiles import GatewayConnection, McpHost

if TYPE_CHECKING:
    from capabilities.issuer import DecisionRecord
    from server.cli.run.renewal import TokenRenewal
    from server.cli.run.up_servers import RestartRequests
    from server.configuration.loader import Config
    from server.runtime.children.child_processes import ChildSupervisor
    from server.runtime.installation import Installation

CHECK_S: Final = 2.0
LOCK_NAME: Final = "up.lock"
_NewAccessOption = Annotated[
    bool,
    typer.Option("--new-access", help="Renew the agent's access and add what is newly configured. Its limits stay."),
]
_FullAccessOption = Annotated[
    bool,
    typer.Option(
        "--full-access",
        help="Like --new-access, but lift the limits of --access, `remit access exclude` and `remit token issue`.",
    ),
]

log = logging.getLogger("remit.up")
_SECTIONS: Final = {
    "Connect an MCP client": "--for --install --install-in --confine",
    "The agent's access": "--agent --new-access --full-access --days --access --read-drafts --no-reads --reads --ttl",
    "Approval rules": "--allow-rules --no-rules --short-rules",
    "A server for a team": "--url --listen --slack",
}


def register(app: typer.Typer) -> None:
    app.command("up", cls=with_sections(_SECTIONS))(up)


def up(
    host: HostOption = None,
    install: InstallOption = False,
    install_in: InstallInOption = None,
    agent: AgentOption = AGENT_DEFAULT,
    decision: DecisionOption = None,
    new_decision: _NewAccessOption = False,
    days: Annotated[float, typer.Option("--days", min=0.001, max=365, help="Days until new access expires.")] = 30,
    ttl: TtlOption = None,
    allow_rules: AllowRulesOption = False,
    verbose: Annotated[bool, typer.Option("--verbose", help="Show the full logs of all processes.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    no_reads: NoReadsOption = False,
    read_drafts: ReadDraftsOption = False,
    no_rules: NoRulesOption = False,
    url: UrlOption = None,
    listen: ListenOption = None,
    slack: SlackOption = None,
    reads: ReadsOption = False,
    short_rules: ShortRulesOption = False,
    confine: ConfineOption = None,
    full_access: _FullAccessOption = False,
) -> None:
    """Start Remit and connect your agent to it.

    This runs the gateway that agents and bots call, a worker, and the console in which you approve. The first start
    gives the agent access to everything that is configured, and Remit renews its token until that access ends.

    --no-rules, --no-reads, --ttl and the scope of --access stay in effect at later starts, until another option changes
    them. To take one system from the agent, use `remit access exclude`.

    While Remit is running, you can run this again in another terminal, with --for, --access or --new-access. That also
    loads the systems that you have wrapped since the start, and adds them to the agent's access.

    With --url, a team shares this server. Everyone then signs in for their own agents, on one port behind a TLS proxy.
    """
    from server.configuration.loader import load_config
    from server.operations.access.read_grants import read_scopes

    _check_decision_options(decision, new=new_decision, full=full_access)
    check_confine_option(host, confine)
    scopes = read_scopes(no_reads=no_reads, drafts=read_drafts)
    options = TokenOptions(
        allow_rules=allow_rules,
        short_rules=short_rules,
        no_rules=no_rules,
        reads=reads or read_drafts,
        no_reads=no_reads,
        ttl_s=parse_lifetime_s(ttl) if ttl else None,
    )
    with up_service.recording_failure(home):
        command = _UpCommand(
            agent=parse_agent_name(agent),
            host=host,
            target=install_target(host, install, install_in),
            confine=confine,
            read_scopes=scopes,
            decision=decision,
            new_decision=new_decision or full_access,
            lifts_limits=full_access,
            days=days,
            options=options,
            verbose=verbose,
            operator=operator,
            home=home,
            output=Output(as_json),
            saves_settings=(url, listen, slack) != (None, None, None),
            was_running=_is_running(load_config(home)),
        )
        if command.target:  # before the start, because the question would block the server
            ask_about_shell(load_config(home), host, confine, as_json=as_json)
        _run(command, url, listen, slack)


def _run(command: _UpCommand, url: str | None, listen: str | None, slack: str | None) -> None:
    home = command.home
    _migrate_journal_if_needed(home, command.output)
    if command.saves_settings:
        command.save_settings(url, listen, slack)
    command.apply_team_rules()
    command = command.without_outdated_rules()
    while _wait_for_journal(home) and with_installation(home, command.start_or_join):
        command = command.for_restart()


@dataclass(frozen=True, slots=True, kw_only=True)
class _UpCommand:
    """The checked options of `remit up`. `was_running` says whether another one served the home when this began."""

    agent: str
    host: McpHost | None
    target: Path | None
    confine: bool | None
    read_scopes: tuple[str, ...]
    decision: str | None
    new_decision: bool
    lifts_limits: bool
    days: float
    options: TokenOptions
    verbose: bool
    operator: str | None
    home: Path | None
    output: Output
    saves_settings: bool
    was_running: bool
    is_restart: bool = False

    @property
    def asks_for_agent(self) -> bool:
        return bool(self.host or self.decision or self.new_decision or self.agent != AGENT_DEFAULT)

    def save_settings(self, url: str | None, listen: str | None, slack: str | None) -> None:
        """Write these options to the home, and say what follows from them."""
        from server.cli.run.shared_server import messages, saving
        from server.configuration.loader import load_config

        before = load_config(self.home)
        if self.was_running:
            up_options.require_options(before.home, self.options.words, opens_decision=self.new_decision)
        saving.save_options(before, url=url, listen=listen, slack=slack, is_running=self.was_running)
        for note in messages.consequences(before, load_config(self.home).settings):
            Output(as_json=False).note(with_home(note, self.home))  # on stderr, also with --json
        if slack is not None:
            self.output.note(with_home("Saved the Slack webhook. To check it, run `remit notify test`.", self.home))

    def saved_limits(self) -> UpLimits:
        """Return the limits that earlier commands have set for this agent."""
        from server.configuration.loader import existing_home

        return agent_limits(existing_home(self.home), self.agent)

    def for_restart(self) -> _UpCommand:
        """Drop the options that act once. The limits are saved, and another command may have changed them since."""
        allow_rules = self.options.allow_rules and not self.saved_limits().no_rules
        options = TokenOptions(allow_rules=allow_rules, ttl_s=self.options.ttl_s)
        return replace(self, decision=None, new_decision=False, lifts_limits=False, options=options, is_restart=True)

    def apply_team_rules(self) -> None:
        """A service or container repeats its options at each start, which must not undo `remit people rules`."""
        from server.configuration.loader import load_config
        from server.setup.installing.user_service import installed_options

        if self.was_running or self.options.team_rules is None:
            return
        config = load_config(self.home)
        repeated = {*last_start_options(config.home), *installed_options(config.home)}.intersection(self.options.words)
        may_widen = repeated.isdisjoint(("--allow-rules", "--short-rules"))
        save_team_rules(config, self.options.team_rules, may_widen=may_widen)

    def without_outdated_rules(self) -> _UpCommand:
        """The service's --allow-rules does not lift a --no-rules that was given after its installation."""
        from server.configuration.loader import existing_home
        from server.setup.installing.user_service import installed_options

        if self.was_running or not (self.options.allow_rules and self.saved_limits().no_rules):
            return self
        if "--allow-rules" not in installed_options(existing_home(self.home)):
            return self
        note = (
            "Kept --no-rules, which is newer than the service. To lift it, run `remit service install --allow-rules`."
        )
        Output(as_json=False).note(with_home(note, self.home))
        return replace(self, options=replace(self.options, allow_rules=False, no_rules=True))

    async def start_or_join(self, at: Installation) -> bool:
        """Serve until stopped, or apply the options to a running `remit up`. Return True to start again."""
        from server.operations.access.tokens import DecisionScope

        session = self._session(at)
        with (at.config.home / LOCK_NAME).open("a+", encoding="utf-8") as lock:
            try:
                platform.lock_file(lock.fileno(), wait=False)
            except BlockingIOError:
                lock.seek(0)
                await self._join(session, lock.read() or self.agent)
                return False
            options = self.options.in_effect(self.saved_limits()).words
            if self.options.short_rules:
                options.append("--short-rules")
            self._save_limits(at.config.home, self.options)  # first, because it compares with the previous start
            _record_start(at.config, lock, self.agent, options)
            _check_ports(at.config)
            warn_about_operators(at, DecisionScope(agent=self.agent))
            if self.asks_for_agent or session._has_own_agent:
                await session.renewal.choose_decision(self.decision, new=self.new_decision, days=self.days)
            with up_protection.holding_console_port(at.config):
                return await session.run(self.verbose)

    async def _join(self, session: UpSession, running_agent: str) -> None:
        if not self.was_running:  # the other one is starting, so it loads the same servers as this one
            session = replace(session, restarts=None)
        up_options.require_options(session.at.config.home, self.options.words, opens_decision=self.new_decision)
        if self.saves_settings and not self.asks_for_agent:
            await session._apply_saved_settings()
        else:
            await session.join(running_agent, self.decision, new=self.new_decision, days=self.days)
            if self.new_decision:
                home = session.at.config.home
                self._save_limits(home, replace(self.options, allow_rules="--allow-rules" in last_start_options(home)))

    def _save_limits(self, home: Path, options: TokenOptions) -> None:
        earlier = self.saved_limits()
        save_limits(home, {self.agent: self.options.applied_to(earlier)})
        had_all_rules = "--allow-rules" in last_start_options(home)
        up_options.report_limits(self.agent, options, earlier, had_all_rules=had_all_rules)

    def _session(self, at: Installation) -> UpSession:
        from server.cli.run.renewal import TokenRenewal
        from server.cli.run.up_servers import RestartRequests
        from server.configuration.loader import _remember_home
        from server.doctor.files import refuse_if_writable_by_others
        from server.operations.access.tokens import issuer_of

        refuse_if_writable_by_others(at.config)
        issuer_of(at)
        _remember_home(at.config.home)
        assert at.config.settings.issuer is not None, "issuer_of checks this"
        limits = self.options.applied_to(self.saved_limits())
        configured_ttl_s = at.config.settings.issuer.token_ttl_s
        renewal = TokenRenewal(
            who=acting_operator(at, self.operator, OperatorVerb.TOKEN_ISSUE),
            agent=self.agent,
            ttl_s=self.options.ttl_s or min(limits.ttl_s or configured_ttl_s, configured_ttl_s),
            allow_rules=self.options.allow_rules,
            allow_short_rules=not (self.options.allow_rules or limits.no_rules),
            read_scopes=() if limits.no_reads else self.read_scopes,
            adds_reads=self.options.reads,
            lifts_limits=self.lifts_limits,
            home=self.home,
        )
        if self.is_restart:  # since the first start, another command may have taken Remit out of the client's files
            return UpSession(at, renewal, self.output, None, None, RestartRequests(at))
        return UpSession(at, renewal, self.output, self.host, self.target, RestartRequests(at), self.confine)


def _check_decision_options(decision: str | None, *, new: bool, full: bool) -> None:
    if decision and (new or full):
        problem = f"--access and {'--new-access' if new else '--full-access'} cannot be combined."
        raise CommandFailed(ErrorCode.USAGE, problem, "Remove one.", ExitCode.USAGE)


def _record_start(config: Config, lock: IO[str], agent: str, options: list[str]) -> None:
    """Tell a second `remit up` which agent this one serves, and with which options."""
    up_options.record_options(config.home, options)
    lock.truncate(0)
    print(agent, end="", file=lock, flush=True)


def _migrate_journal_if_needed(home: Path | None, output: Output) -> None:
    from server.configuration.loader import load_config
    from server.setup.installing.auto_migration import migrate_if_needed

    config = load_config(home)
    if backup := migrate_if_needed(config):
        from server.setup.installing.earlier_rules import keep_trigger_tables

        keep_trigger_tables(config)
        output.note(f"Migrated the journal to this release. Delete the backup {backup} once you no longer need it.")


def _wait_for_journal(home: Path | None) -> bool:
    """Wait for the end of an outage, unless another `remit up` is running. Return False after Ctrl-C or SIGTERM."""
    from server.configuration.loader import load_config
    from server.observability.logs import start_logging

    config = load_config(home)
    if not config.uses_postgresql or _is_running(config):
        return True
    from server.doctor.files import refuse_if_writable_by_others
    from server.hosting.processes.journal_wait import JournalWait
    from server.hosting.processes.processes import stop_on_signals

    async def wait() -> bool:
        return await JournalWait(config=config, stop=stop_on_signals(), alerts=True).without_opening()

    refuse_if_writable_by_others(config)
    start_logging("warning" if config.log_level == "info" else config.log_level)
    return asyncio.run(wait())


def _is_running(config: Config) -> bool:
    with suppress(FileNotFoundError), (config.home / LOCK_NAME).open("r+", encoding="utf-8") as lock:
        try:
            platform.lock_file(lock.fileno(), wait=False)
        except BlockingIOError:
            return True
    return False


def _check_ports(config: Config) -> None:
    """Report a busy port before anything starts. The ports are fixed, because clients and links contain them."""
    for name in ("http", "console", "token_endpoint", "metrics"):
        section, setting = getattr(config.settings, name), f"[{name}] port in {config.home / 'remit.toml'}"
        if name == "http" or section.enabled:
            if section.port == 0 and name != "metrics":
                raise CommandFailed(ErrorCode.USAGE, "`remit up` needs fixed ports.", f"Set {setting}.", ExitCode.USAGE)
            bind_listener(section.host, section.port, setting).close()
    if (team := config.settings.team).is_shared:
        from server.cli.run.shared_server.saving import check_listen_address

        check_listen_address(team.host, team.port)


@dataclass(frozen=True, slots=True)
class UpSession:
    """One run of `remit up`. `target` is the client's file for --install."""

    at: Installation
    renewal: TokenRenewal
    output: Output
    host: McpHost | None
    target: Path | None
    restarts: RestartRequests | None = None
    confine: bool | None = None

    @property
    def url(self) -> str:
        """The MCP endpoint. Raises CommandFailed."""
        if (url := self.at.config.settings.http.url()) is None:
            fix = "Set [http] public_url in remit.toml."
            raise CommandFailed("no_address", "The gateway's public URL is not configured.", fix)
        return url

    @property
    def _has_own_agent(self) -> bool:
        """Whether there is a token to renew. A shared server has an agent of its own only if someone asked for one."""
        if self.renewal.has_decision or not self.at.config.settings.team.is_shared:
            return True
        return isolated_home(self.at.config.home) is not None  # its installation waits for the first token

    async def _apply_saved_settings(self) -> None:
        """Let the `remit up` that is already running load what --url, --listen or --slack has saved."""
        if self.restarts is None:
            fix = "Run this command again once it has started."
            raise CommandFailed("already_running", "The settings are saved, but another `remit up` is starting.", fix)
        if self.restarts.is_needed:
            await self.restarts.request()
        data, lines = self._team_steps()
        self.show({"already_running": True, **data}, ["The running `remit up` now uses these settings.", *lines])

    def _team_steps(self) -> tuple[dict[str, Any], list[str]]:
        """Return the JSON fields and the next steps of a shared server. Other servers have none."""
        if not self.at.config.settings.team.is_shared:
            return {}, []
        from server.cli.run.shared_server.messages import next_steps

        data, lines = next_steps(self.at.config.settings)
        return data, [self._add_home_option_to_advice(line) for line in lines]

    async def join(self, running: str, decision: str | None, *, new: bool, days: float) -> None:
        """Apply this command's options to the `remit up` that already serves the agent `running`."""
        is_shared = self.at.config.settings.team.is_shared
        restarts = self.restarts if self.restarts and self.restarts.is_needed else None
        if running != self.renewal.agent or not (self.host or decision or new or restarts):
            served = "a team" if is_shared and running == self.renewal.agent else f"agent {running}"
            message = f"`remit up` is already running for {served}, at {self.url}."
            fix = f"{up_service.new_options_advice(self.at.config.home)} To open its console, run `remit login`."
            raise CommandFailed("already_running", message, fix)
        if self.host or decision or new or self._has_own_agent:
            await self.renewal.choose_decision(decision, new=new, days=days)
        changed = ["The running `remit up` now uses the new access."] if decision or new else []
        if restarts:
            await restarts.request()
            changed.append("The running `remit up` has loaded the changed tools. Restart your MCP client to see them.")
            if is_shared:
                advice = "To give someone a new system, use `remit people set`. They then sign in again."
                changed.append(self._add_home_option_to_advice(advice))
        data, lines = self.client() if self.host else ({}, [])
        lines += [self._protection_line()] if self.target else []
        self.show({"already_running": True, **data}, [*changed, *lines])

    async def run(self, verbose: bool) -> bool:
        """Serve until Ctrl-C or SIGTERM. Returns True if another `remit up` asked for a restart instead."""
        from server.cli.run.up_forks import fork_server
        from server.runtime.children.child_processes import ChildSupervisor

        log.setLevel(logging.DEBUG)
        children = ChildSupervisor(self.at.config, verbose, forks=fork_server())
        serving = asyncio.create_task(self._serve_until_restart(children), name="up")

        stopped = asyncio.Event()

        def on_stop_signal() -> None:
            stopped.set()
            if serving.cancel():
                force = "" if up_service.writes_service_log(self.at.config.home) else " (Ctrl-C again to force)"
                self.output.note(f"Stopping{force}. Unfinished commands continue at the next start.")
            else:
                children.kill()

        platform.on_termination(on_stop_signal)
        try:
            with suppress(asyncio.CancelledError):
                await serving
        finally:
            await children.stop()
        return not stopped.is_set()

    async def _serve_until_restart(self, children: ChildSupervisor) -> None:
        from execution.store.batches.idle_poll import IDLE_MAX_MS
        from execution.store.errors import StoreError
        from server.cli.run.up_notices import ServerNotices, WaitingNotices
        from server.jobs.idle import idle_poll
        from server.setup.installing.service_state import record_ready

        self.output.note("Starting Remit...")
        servers = ServerNotices(self.at, self.renewal.home)
        processes = await children.start()
        await self._renew_token()
        await self._print_startup_summary(processes)
        if self.restarts:
            self.restarts.record_loaded_state()
        record_ready(self.at.config.home, self.renewal.problem)
        pause_ms = min(IDLE_MAX_MS, self.renewal.ttl_s * 1000 // 10)  # a renewal is due without any write
        idle = idle_poll(self.at, self.renewal.file, pause_ms=pause_ms)
        async with aclosing(servers), aclosing(WaitingNotices(self.at, self.renewal.home)) as notices:
            while not (self.restarts and self.restarts.take_request()):
                children.start_issuer_if_enabled()
                if not idle.can_skip():
                    await self._renew_token()
                    with suppress(StoreError):  # the renewal reports an unavailable journal
                        await notices.announce()
                        await servers.announce()
                        if self.renewal.problem is None and not notices.has_unshown:
                            idle.found_nothing()
                await asyncio.sleep(min(CHECK_S, self.renewal.ttl_s / 4))

    async def _renew_token(self) -> None:
        if not self._has_own_agent:
            return
        await self.renewal.check()
        with suppress(OSError, KeyFileError):  # the next check tries again
            up_protection.share_token(self.at.config, self.renewal.file)

    async def _print_startup_summary(self, processes: dict[str, int]) -> None:
        from server.cli.run.up_notices import describe_alerts
        from server.operations.access.system_scope import missing_systems

        settings, renewal = self.at.config.settings, self.renewal
        decision, console = None if renewal.problem else renewal.decision, settings.console.link()
        rows = {"MCP endpoint": self.url, "Console": console or "disabled ([console] enabled in remit.toml)"}
        rows |= {"Log in": await self._login_link_text()} if console else {}
        rows |= {"": warning} if (warning := up_protection.console_name_warning(self.at.config)) else {}
        rows |= {f"Site {name}": site.url for name, site in settings.site.items()}
        if self._has_own_agent:
            rows["Agent"] = f"{renewal.agent} gets no new token. {renewal.problem}"
        if decision is not None:
            rows["Agent"] = f"{renewal.agent}, until {format_timestamp(decision.valid_until_s * 1000)}"
            if missing := missing_systems(settings, decision.permissions):
                advice = f"To add one, run `remit access include NAME{self._agent_option}`."
                rows["Not granted"] = self._add_home_option_to_advice(f"{', '.join(missing)}. {advice}")
            if reads := self._describe_reads(decision):
                rows["May read"] = reads
                rows["Changes"] = "The agent can only propose them. A person approves each, or a rule that they signed."
        rows["Alerts"] = self._add_home_option_to_advice(describe_alerts(self.at.config))
        data, next_steps = self.client()
        team_data, team_steps = self._team_steps()
        next_steps += team_steps
        data |= team_data | {"protection": self._protection_line()}
        data |= {"url": self.url, "console_url": console, "agent": renewal.agent, "token_file": str(renewal.file)}
        data |= {"decision_id": decision and decision.dec, "problem": renewal.problem, "processes": processes}
        if self._has_own_agent:
            rows["Protection"] = data["protection"]
        else:
            data |= {"agent": None, "token_file": None}
        how_to_stop = up_service.stop_advice(self.at.config.home)
        title = f"Remit is running{' with the sandbox' * settings.sandbox.start}. {how_to_stop}"
        self.show(data, [title, "", *(f"  {name:13} {value}" for name, value in rows.items()), "", *next_steps, ""])

    def _protection_line(self) -> str:
        return self._add_home_option_to_advice(up_protection.bypass_line(self.at.config))

    def _describe_reads(self, decision: DecisionRecord) -> str:
        """Say what the agent can read, or how to let it."""
        from server.operations.access.read_grants import describe_reads, offered_reads

        offered = offered_reads(self.at.catalog, decision.permissions, self.renewal.read_scopes)
        if not offered:
            return ""
        reads = [each for each in decision.reads if each.partition("/")[0] in self.at.config.settings.grants()]
        advice = f" Run `{self._up_command} --new-access --reads` to allow reads."
        advice *= not set(offered) <= set(decision.reads)
        return self._add_home_option_to_advice(f"{describe_reads(reads)}.{advice}")

    async def _login_link_text(self) -> str:
        """A login link is a credential, so it is shown only on a terminal, never in a log file."""
        from server.console.sign_in.login_link import LINK_S, login_link

        key_approves = self.at.config.settings.operator[self.renewal.who.key.name].key_approves
        if not key_approves or isolated_home(self.at.config.home):
            return "with your passkey"
        if sys.stdout.isatty() and not self.output.as_json:
            with suppress(CommandFailed):
                link = await asyncio.to_thread(login_link, self.at.config, self.renewal.who.key)
                note = f"Private; works once, for {LINK_S // 60} minutes. `remit login` prints another."
                return f"{link}\n{'':16}{self._add_home_option_to_advice(note)}"
        return self._add_home_option_to_advice("run `remit login`")

    def client(self) -> tuple[dict[str, Any], list[str]]:
        """Print or install the client's configuration. Return the JSON fields and the next steps."""
        from server.configuration.loader import own_command
        from server.setup.clients.files import install
        from server.setup.clients.installed import record_installation

        if self.host is None and self.at.config.settings.team.is_shared:
            return {}, []
        if self.host is None and isolated_home(self.at.config.home):  # its account cannot edit the clients' files
            step = f"To print the entry for another MCP client, run `{self._up_command} --for CLIENT`."
            return {}, [self._add_home_option_to_advice(step)]
        if self.host is None:
            steps = _next_steps.after_start(self.at.config, self._up_command)
            return {}, [self._add_home_option_to_advice(step) for step in steps]
        token_file = up_protection.client_token_file(self.at.config, self.renewal.file)
        reach = GatewayConnection(remit=own_command(), url=self.url, home=self.at.config.home, token_file=token_file)
        entry = client_configuration(self.host, ConnectionMode.CONNECT, reach)
        data: dict[str, Any] = {"host": self.host.value, "configuration": entry}
        was_connected = self.target is not None and is_connected(self.at.config, self.host)
        done = install(self.host, entry, self.target, self.at.config.home) if self.target else None
        fields, lines = update_confinement(
            self.at.config, self.host, self.confine, is_installed=done is not None, was_connected=was_connected
        )
        data |= fields
        if done is None:
            printed = [f"Add this to {FILES[self.host]}, or use --install:", format_configuration(self.host, entry)]
            return data, [*printed, *lines]
        record_installation(self.at.config.home, self.host, done.file)
        ask = "Publish a short article that says hello." if self.at.config.settings.site else "What can Remit do?"
        return data | {"installed": done.file, "backup": done.backup}, [*lines, done.summary(), f'Then ask it: "{ask}"']

    def show(self, data: dict[str, Any], lines: list[str]) -> None:
        """Print without wrapping, so that links and commands can be copied."""
        if self.output.as_json:
            self.output.show(data)
        else:
            print(escape_invisible("\n".join(lines), keep="\n"))
        sys.stdout.flush()

    @property
    def _up_command(self) -> str:
        return f"remit up{self._agent_option}"

    @property
    def _agent_option(self) -> str:
        return f" --agent {self.renewal.agent}" * (self.renewal.agent != AGENT_DEFAULT)

    def _add_home_option_to_advice(self, text: str) -> str:
        return with_home(text, self.renewal.home)
