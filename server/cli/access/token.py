"""`remit token`: issues, inspects and revokes the short-lived tokens that let agents make proposals."""

import asyncio
import json
import shlex
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from capabilities.token import LIFETIME_S_MAX
from execution.text.invisible_chars import escape_invisible
from execution.text.timestamps import format_timestamp
from server.cli.access.decisions import (
    AgentOption,
    ArticleOption,
    IntentOption,
    NoReadsOption,
    ReadDraftsOption,
    SiteOption,
    check_approvers,
    parse_agent_name,
    parse_intents,
    report_wider_decision,
    sign_and_record_decision,
)
from server.cli.access.limits import ReadOnlyOption, TableOption, UntilOption, check_table_option
from server.cli.confine import ConfineOption, ask_about_shell, check_confine_option, is_connected, update_confinement
from server.cli.help_text import new_command_group, with_sections
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    acting_operator,
    distinct_values,
    parse_duration_s,
    with_installation,
)
from server.cli.output import Output, render_document, render_table
from server.configuration.roles import OperatorVerb
from server.exits import NEW_TOKEN, CommandFailed, ExitCode
from server.operations.access.limit_options import LimitOptions
from server.setup.clients.config import (
    FILES,
    HEADERLESS,
    VARIABLE_TOKEN,
    ConnectionMode,
    client_configuration,
    format_configuration,
)
from server.setup.clients.profiles import PROFILES, TOKEN_VARIABLE, GatewayConnection, McpHost, TokenSource

if TYPE_CHECKING:
    from capabilities.details import IntentName
    from capabilities.issuer import DecisionRecord, TokenRequest
    from capabilities.token import Claims
    from execution.store.connection import Connection
    from server.operations.access.signing import ActingOperator
    from server.operations.access.tokens import DecisionScope
    from server.runtime.installation import Installation

RENEW_BEFORE_S: Final = 120
_ACCESS_DAYS: Final = 7

tokens = new_command_group("Issue, list and inspect agent tokens.")

DecisionOption = Annotated[
    str | None,
    typer.Option(
        "--access",
        help="Use access that the agent already has. `remit access ls` lists the IDs.",
    ),
]
EffectsOption = Annotated[
    str | None,
    typer.Option(
        "--effects",
        help=(
            "How long a proposal may take to be approved and carried out. At most 7d. If you set it, it "
            "also limits how far ahead a change can be scheduled, which is otherwise a year. Default: one "
            "day more than [engine] approval_ttl_s, normally 4d."
        ),
    ),
]
OutOption = Annotated[
    Path | None, typer.Option("--out", help="Write the token to this file, which only you can read, instead of stdout.")
]
HostOption = Annotated[
    McpHost | None, typer.Option("--for", help="Print the configuration for this MCP client.", metavar="CLIENT")
]
InstallOption = Annotated[
    bool, typer.Option("--install", help="With --for: add Remit to the client's configuration, keeping a backup.")
]
InstallInOption = Annotated[
    Path | None, typer.Option("--install-in", help="Like --install, for another file, such as a project's .mcp.json.")
]
_TransportOption = Annotated[ConnectionMode, typer.Option("--transport", help="With --for: how the client connects.")]
_BriefOption = Annotated[
    bool | None,
    typer.Option(
        "--brief/--no-brief",
        help="With --for: shorten results by leaving out the fields that only programs need. Default: on "
        "with --install, and otherwise off.",
    ),
]
_BytesOption = Annotated[
    int | None, typer.Option("--bytes", min=1, help="Maximum size of a proposal's content, in bytes. Default: 262,144.")
]
WatchOption = Annotated[
    bool,
    typer.Option("--watch", help="Keep renewing the token file until its access ends (see `remit access ls`)."),
]
TtlOption = Annotated[
    str | None,
    typer.Option(
        "--ttl", help="How long a token is valid, e.g. 90s. At most 15m. Default: [issuer] token_ttl_s in remit.toml."
    ),
]
_ISSUE_SECTIONS: Final = {
    "Who gets the token": "--agent --access",
    "What it may propose": "--system --site --article --table --unpublish --repeat",
    "What it may read": "--read-only --no-reads --read-drafts --query-only --any",
    "Approval": "--approvals --allow-rules",
    "Limits": "--uses --open --bytes --ttl --effects --until",
    "Where the token goes": "--out --watch --for --install --install-in --confine --transport --url --brief",
}


def register(app: typer.Typer) -> None:
    app.add_typer(tokens, name="token")


@tokens.command("issue", cls=with_sections(_ISSUE_SECTIONS))
def issue(
    agent: AgentOption,
    intent: IntentOption = None,
    site: SiteOption = None,
    article: ArticleOption = None,
    ttl: TtlOption = None,
    uses: Annotated[int, typer.Option("--uses", min=1, help="Maximum number of proposals.")] = 1,
    open_commands: Annotated[int, typer.Option("--open", min=1, help="Maximum unfinished commands at a time.")] = 1,
    content_bytes: _BytesOption = None,
    effects: EffectsOption = None,
    approvals: Annotated[int, typer.Option("--approvals", min=1, max=3, help="Number of approvers per proposal.")] = 1,
    decision: DecisionOption = None,
    repeat: Annotated[bool, typer.Option("--repeat", help="Allow repeating finished commands.")] = False,
    query_only: Annotated[bool, typer.Option("--query-only", help="Allow status queries only.")] = False,
    any_query: Annotated[bool, typer.Option("--any", help="With --query-only: include all agents' commands.")] = False,
    out: OutOption = None,
    watch: WatchOption = False,
    host: HostOption = None,
    way: _TransportOption = ConnectionMode.CONNECT,
    url: Annotated[str | None, typer.Option("--url", help="With --for: gateway URL (default: from [http]).")] = None,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    allow_rules: Annotated[bool, typer.Option("--allow-rules", help="Let approval rules approve proposals.")] = False,
    install: InstallOption = False,
    install_in: InstallInOption = None,
    no_reads: NoReadsOption = False,
    read_drafts: ReadDraftsOption = False,
    unpublish: Annotated[bool, typer.Option("--unpublish", help="Also allow proposals to take posts down.")] = False,
    brief: _BriefOption = None,
    read_only: ReadOnlyOption = False,
    table: TableOption = None,
    until: UntilOption = None,
    confine: ConfineOption = None,
) -> None:
    """Issue a token for an agent. Gives it new access unless you pass --access."""
    from server.operations.access.read_grants import read_scopes
    from server.operations.access.tokens import DecisionScope

    if watch and out is None and host is None:
        raise CommandFailed(ErrorCode.USAGE, "--watch needs a token file to renew.", "Add --out FILE.", ExitCode.USAGE)
    beyond_queries = {"--intent": intent is not None, "--read-drafts": read_drafts, "--table": bool(table)}
    _check_query_only(query_only, any_query, beyond_queries | {"--read-only": read_only})
    _check_combinations(read_only and (no_reads or bool(article)), allow_rules and approvals > 1)
    wanted = DecisionScope(
        agent=parse_agent_name(agent), intents=(), site=distinct_values(site), article=distinct_values(article)
    )
    scopes = read_scopes(no_reads=no_reads, drafts=read_drafts, objects=wanted.objects)
    wanted = replace(wanted, any_query=any_query, unpublish=unpublish, read_scopes=scopes)
    limits = {
        "ttl_s": None if ttl is None else parse_lifetime_s(ttl),
        "uses": uses,
        "open_commands_max": open_commands,
        "approvals": approvals,
        "repeat": repeat,
        **({"allow_rules": True} if allow_rules else {}),
        **({"content_bytes_max": content_bytes} if content_bytes is not None else {}),
    }
    effects_s = None if effects is None else _parse_effects_duration_s(effects)
    target = install_target(host, install, install_in)
    check_confine_option(host, confine)
    shown = TokenOutput(
        out=out,
        host=host,
        way=way,
        url=url,
        as_json=as_json,
        target=target,
        brief=brief,
        is_watched=watch,
        confine=confine,
    )

    async def run_issue(at: Installation) -> None:
        intents = () if query_only else await _chosen_intents(at, intent, decision)
        asked = replace(wanted, intents=intents, limits=LimitOptions(read_only, table, until).limits(at, intents))
        who = acting_operator(at, operator, OperatorVerb.TOKEN_ISSUE)
        await check_table_option(at, asked.limits.writes)
        if target:
            ask_about_shell(at.config, host, confine, as_json=as_json)
        await _issue_token(at, asked, limits, effects_s, decision, shown, watch, who)

    with_installation(home, run_issue)


async def _chosen_intents(at: Installation, intent: IntentOption, decision: str | None) -> tuple[IntentName, ...]:
    from server.operations.access.tokens import allowed_intents

    return await allowed_intents(at, decision) if decision and intent is None else parse_intents(at, intent)


def _check_combinations(is_read_only_without_reads: bool, has_rules_and_approvers: bool) -> None:
    if is_read_only_without_reads:
        message = "With --no-reads or --article, a read-only token could read nothing."
        raise CommandFailed(ErrorCode.USAGE, message, "Remove that option or --read-only.", ExitCode.USAGE)
    if has_rules_and_approvers:
        message = "A rule cannot replace several approvers."
        raise CommandFailed(ErrorCode.USAGE, message, "Remove --allow-rules.", ExitCode.USAGE)


def _check_query_only(query_only: bool, any_query: bool, others: dict[str, bool]) -> None:
    if any_query and not query_only:
        raise CommandFailed(
            ErrorCode.USAGE, "--any applies only to query-only tokens.", "Add --query-only.", ExitCode.USAGE
        )
    for option, given in others.items():
        if query_only and given:
            message = f"--query-only and {option} cannot be combined."
            raise CommandFailed(ErrorCode.USAGE, message, "Remove one of the two options.", ExitCode.USAGE)


def install_target(host: McpHost | None, install: bool, file: Path | None) -> Path | None:
    """Return the client's file that --install or --install-in selects. Raises CommandFailed."""
    from server.setup.clients.files import config_file_of

    if not install and file is None:
        return None
    if host is None:
        raise CommandFailed(
            ErrorCode.USAGE, "--install requires --for.", "Add it, for example --for claude-code.", ExitCode.USAGE
        )
    return file or config_file_of(host)


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenOutput:
    """Output options of `remit token issue`. With `host`, the token is always written to a file."""

    out: Path | None
    host: McpHost | None
    way: ConnectionMode
    url: str | None
    as_json: bool
    target: Path | None = None
    brief: bool | None = None
    is_watched: bool = False
    confine: bool | None = None

    @property
    def _expiry_warning(self) -> str:
        rereads_token = self.host is not None and PROFILES[self.host].token_source is TokenSource.HELPER
        if self.way is not ConnectionMode.HTTP or rereads_token:
            return ""
        return f"Over HTTP, {self.host} reads the token once and stops working when it expires, even with --watch."

    def validated(self, at: Installation, agent: str) -> TokenOutput:
        """Validate the options and fill in defaults before a token is issued."""
        if self.host is None and (self.url is not None or self.way is not ConnectionMode.CONNECT):
            raise CommandFailed(
                ErrorCode.USAGE,
                "--url and --transport require --for.",
                "Add it, for example --for claude-code.",
                ExitCode.USAGE,
            )
        if self.brief and (self.host is None or self.way is not ConnectionMode.CONNECT):
            fix = "Use it with --for CLIENT and without --transport."
            raise CommandFailed(
                ErrorCode.USAGE, "--brief applies only to an entry for `remit connect`.", fix, ExitCode.USAGE
            )
        if self.host in HEADERLESS and self.way is ConnectionMode.HTTP:
            fix = "Remove --transport. The client then runs `remit connect`, which sends the token."
            raise CommandFailed(
                ErrorCode.USAGE, f"{self.host} cannot send an Authorization header.", fix, ExitCode.USAGE
            )
        if self.target is not None and self._expiry_warning:
            raise CommandFailed(
                ErrorCode.USAGE, self._expiry_warning, "Remove --transport to use --install.", ExitCode.USAGE
            )
        out = self.out or (at.config.home / "tokens" / agent if self.host is not None else None)
        if out is None:
            return self
        out = out.expanduser().absolute()
        out.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        return replace(self, out=out, url=self.url if self.host is None else self._gateway_url(at))

    def show(self, at: Installation, claims: Claims, raw: str) -> None:
        """Print the text to copy on stdout, and hints on stderr."""
        output = Output(self.as_json)
        data: dict[str, Any] = {
            "token_id": claims.jti,
            "decision_id": claims.dec,
            "agent": claims.sub,
            "expires": claims.exp,
        }
        told = data | {"expires": format_timestamp(claims.exp * 1_000)}
        data |= {"file": str(self.out)} if self.out is not None else {"token": raw}
        if self.host is not None:
            self._show_configuration(at, self.host, data)
        elif self.out is None and not self.as_json:
            output.note(f"{claims.jti} for {claims.sub}, access {claims.dec}")
            print(raw)
        else:
            readable = {"access" if name == "decision_id" else name: value for name, value in (data | told).items()}
            output.show(data, render_document(readable))

    def _show_configuration(self, at: Installation, host: McpHost, data: dict[str, Any]) -> None:
        from server.configuration.loader import own_command
        from server.setup.clients.files import install

        assert self.out is not None, "a client configuration needs a token file"
        reach = GatewayConnection(remit=own_command(), url=self.url or "", home=at.config.home, token_file=self.out)
        # A printed entry may be started by a program, which needs the complete results.
        brief = self.target is not None if self.brief is None else self.brief
        entry = client_configuration(host, self.way, reach, brief=brief)
        was_connected = self.target is not None and is_connected(at.config, host)
        done = None if self.target is None else install(host, entry, self.target, at.config.home)
        data = data | ({"installed": done.file, "backup": done.backup} if done else {})
        fields, lines = update_confinement(
            at.config, host, self.confine, is_installed=done is not None, was_connected=was_connected
        )
        output = Output(self.as_json)
        if self.as_json:
            output.show(data | fields | {"host": host.value, "configuration": entry})
            return
        print(done.summary() if done else format_configuration(host, entry))
        if lines:  # on stderr, because stdout may be the entry to copy
            print(escape_invisible("\n".join(lines), keep="\n"), file=sys.stderr)
        add = "" if done else f"Add this to {FILES[host]}. "
        renew = "; this command keeps renewing it." if self.is_watched else "; use --watch to keep renewing it."
        if self._expiry_warning:
            renew = f". {self._expiry_warning} Use `--transport connect` instead."
        output.note(f"{add}The token in {self.out} expires at {format_timestamp(data['expires'] * 1_000)}{renew}")
        for remark in self._client_setup_hints(at, host):
            output.note(remark)

    def _client_setup_hints(self, at: Installation, host: McpHost) -> list[str]:
        if self.way is ConnectionMode.STDIO:
            return [
                "With stdio, the agent's user account can read the gateway's credentials. `--transport connect`"
                " is safer."
            ]
        remarks = []
        if self.url == at.config.settings.http.url() and not at.config.settings.http.enabled:
            remarks.append(
                f"Start the gateway if it is not running: remit serve --http --home {shlex.quote(str(at.config.home))}"
            )
        if self.way is ConnectionMode.HTTP and host in VARIABLE_TOKEN:
            remarks.append(f"Set {TOKEN_VARIABLE} to the token in the client's environment.")
        if self.way is ConnectionMode.HTTP and PROFILES[host].token_source is TokenSource.ENTRY:
            remarks.append("This configuration contains the token. Delete it after use.")
        return remarks

    def _gateway_url(self, at: Installation) -> str | None:
        from server.configuration.urls import is_safe_url

        url = self.url or at.config.settings.http.url()
        if self.way is ConnectionMode.STDIO:
            return None
        if url is None:
            fix = "Set [http] public_url in remit.toml, or pass --url."
            raise CommandFailed("no_address", "The gateway's public URL is not configured.", fix)
        if not is_safe_url(url):
            fix = "Use an https:// URL. http:// is allowed only for 127.0.0.1 and localhost."
            raise CommandFailed(
                ErrorCode.USAGE, "The gateway URL is not safe for sending a token.", fix, ExitCode.USAGE
            )
        return url


async def _issue_token(
    at: Installation,
    wanted: DecisionScope,
    limits: dict[str, Any],
    effects_s: int | None,
    named: str | None,
    shown: TokenOutput,
    watch: bool,
    who: ActingOperator,
) -> None:
    from server.operations.access import tokens as issuing

    shown = shown.validated(at, wanted.agent)
    issuing.issuer_of(at)  # fail before opening a decision if there is no issuer key
    if limits["ttl_s"] is None and at.config.settings.issuer is not None:
        limits["ttl_s"] = at.config.settings.issuer.token_ttl_s
    if servers := tuple(name for name in wanted.intents if name in at.catalog.servers):
        limits["repeatable"] = servers  # otherwise a wrapped tool could never be called twice with the same arguments
    if named is not None:
        decision = await issuing.load_verified_decision(at, named)
        check_agent(decision, wanted.agent)
        judged = replace(wanted, risk=decision.risk_class)
        check_approvers(at, judged, (decision.who, who.by), limits["approvals"])
    else:
        check_approvers(at, wanted, (who.by,), limits["approvals"])
    warn_about_operators(at, wanted)
    if named is None:
        budget = issuing.TOKENS_DEFAULT + (_renewals_needed(at, wanted, limits["ttl_s"]) if watch else 0)
        opened = await sign_and_record_decision(
            who, wanted, tokens=budget, uses=max(issuing.USES_DEFAULT, limits["uses"]), days=_ACCESS_DAYS
        )
        named = opened.decision_id
        await report_wider_decision(at, wanted.agent, named)
    while True:
        token_id = at.ids.new("tok")
        if effects_s is not None:
            limits |= {"effect_not_after_s": at.clock.now_ms() // 1000 + effects_s}
        decision = await issuing.load_verified_decision(at, named)
        request = _token_request(at, decision, _without_removed_systems(at, wanted, named), limits)
        resources = sorted({resource for item in request.permissions for resource in item.resources})
        said = {"decision": named, "resources": resources, "watch": watch, "when_spent": False, **limits}
        said |= {"reads": list(request.reads)} if request.reads else {}
        said |= {"limits": listed} if (listed := wanted.limits.as_decision_resources()) else {}
        async with who.attempt(wanted.agent, act_id=token_id, **said) as by:
            raw, claims = await issuing.issue(at, decision, request, token_id=token_id, by=by)
        if shown.out is not None:
            issuing.write_token(shown.out, raw)
        shown.show(at, claims, raw)
        if not watch:
            return
        shown = replace(shown, host=None)
        due_s = at.clock.boot_s() + renewal_delay_s(limits["ttl_s"])
        while (left_s := due_s - at.clock.boot_s()) > 0:  # noqa: ASYNC110 (one long timer would pause during sleep)
            await asyncio.sleep(min(left_s, 1))


def _without_removed_systems(at: Installation, wanted: DecisionScope, access: str) -> DecisionScope:
    """The gateway refuses a whole token that names an unwrapped system. That can happen while --watch runs."""
    from server.configuration.loader import load_config

    configured = load_config(at.config.home).settings.grants()
    kept = tuple(intent for intent in wanted.intents if intent in configured)
    removed = ", ".join(str(intent) for intent in wanted.intents if intent not in kept)
    if removed and not kept:
        message = f"Access {access} covers only what is no longer configured: {removed}."
        raise CommandFailed("intent_not_decided", message, "Remove --access to give new access.", ExitCode.AUTH)
    if removed:
        Output(as_json=False).note(f"The token leaves out what is no longer configured: {removed}.")
    return replace(wanted, intents=kept)


def _renewals_needed(at: Installation, wanted: DecisionScope, ttl_s: int) -> int:
    """Return how many tokens --watch issues before new access ends."""
    until_s = wanted.limits.until_s
    lasts_s = until_s - at.clock.now_ms() // 1000 if until_s else _ACCESS_DAYS * 86_400
    return int(lasts_s / renewal_delay_s(ttl_s))


def _parse_effects_duration_s(text: str) -> int:
    from capabilities.token import EFFECT_S_MAX

    found = parse_duration_s(text)
    if not 0 < found <= EFFECT_S_MAX:
        raise CommandFailed(
            ErrorCode.USAGE, "--effects must be between 1s and 7d.", "For example --effects 12h.", ExitCode.USAGE
        )
    return found


def renewal_delay_s(ttl_s: int) -> float:
    """Return the delay before renewal: at least half the lifetime, because each renewal uses the decision's budget."""
    return max(ttl_s / 2, ttl_s - RENEW_BEFORE_S)


def check_agent(decision: DecisionRecord, agent: str) -> None:
    """Check that the decision belongs to this agent, because its tokens always carry the decision's agent."""
    from server.operations.access.tokens import agent_subject

    if decision.agent != agent_subject(agent):
        bare = decision.agent.removeprefix("agent:")
        fix = f"Use --agent {bare}, or other access (`remit access ls`)."
        raise CommandFailed("agent_differs", f"Access {decision.dec} belongs to agent {bare}.", fix, ExitCode.AUTH)


def warn_about_operators(at: Installation, wanted: DecisionScope) -> None:
    """Warn if the agent shares an operator's name, because nobody may approve their own proposal."""
    named = {name for name in at.config.settings.operator if name.casefold() == wanted.agent.casefold()}
    if named and wanted.intents:
        Output(as_json=False).note(
            f"{wanted.agent} is also an operator's name. That operator cannot approve this agent's proposals."
        )


def _token_request(
    at: Installation, decision: DecisionRecord, wanted: DecisionScope, limits: dict[str, Any]
) -> TokenRequest:
    from capabilities.issuer import TokenRequest
    from server.operations.access import tokens as issuing
    from server.operations.access.read_grants import check_drafts, reads_within

    check_drafts(decision, wanted.read_scopes)
    narrowed = issuing.resource_patterns(at, wanted) if wanted.sites or wanted.objects else None
    permissions = [
        issuing.permission_of(item.intent, narrowed or item.resources)
        for item in decision.permissions
        if item.intent in wanted.intents
    ]
    if len(permissions) < len(wanted.intents):
        allowed = ", ".join(item.intent.value for item in decision.permissions)
        raise CommandFailed(
            "intent_not_decided",
            f"Access {decision.dec} allows only {allowed or 'status queries'}.",
            "Change --system, or choose other access from `remit access ls`.",
            ExitCode.AUTH,
        )
    if wanted.unpublish and not decision.may_unpublish:
        fix = "Remove --unpublish, or use access that was opened with --system publish and --unpublish."
        raise CommandFailed(
            "intent_not_decided", f"Access {decision.dec} does not allow unpublishing.", fix, ExitCode.AUTH
        )
    return TokenRequest(
        client_id=f"mcp-host:{wanted.agent}",
        permissions=tuple(permissions),
        queries=issuing.token_query_scopes(decision),
        reads=reads_within(decision.reads, permissions) if wanted.read_scopes else (),
        limits=wanted.limits,
        **limits,
    )


@tokens.command("header")
def header(file: Annotated[Path, typer.Argument(help="A token file.")], as_json: JsonOption = False) -> None:
    """Print a token file's Authorization header as JSON. Use it as an MCP client's headersHelper."""
    from server.gateway.callers import read_token

    print(json.dumps({"Authorization": f"Bearer {read_token(file)}"}))


@tokens.command("inspect")
def inspect(
    file: Annotated[Path, typer.Argument(help="A token file.")], home: HomeOption = None, as_json: JsonOption = False
) -> None:
    """Verify a token file and show its permissions. The token itself is not printed."""
    from capabilities.details import hash_details
    from capabilities.keyfile import read_token_file
    from capabilities.revocation import scopes_of
    from server.gateway.records import token_refusal
    from server.gateway.results import format_time

    async def run_inspect(at: Installation) -> None:
        raw = read_token_file(file)
        capability = at.verifier().verify(raw, at.clock.now_ms() // 1000)
        claims, scopes = capability.claims, scopes_of(capability)
        refused = await at.store.read(
            lambda conn: token_refusal(conn, scopes, issued_s=claims.iat, expires_s=claims.exp)
        )
        if refused is not None:
            raise CommandFailed(
                refused, f"The gateway would refuse this token: {refused.replace('_', ' ')}", NEW_TOKEN, ExitCode.AUTH
            )
        data = {
            "token_id": claims.jti,
            "agent": claims.sub,
            "client": claims.client_id,
            "decision_id": claims.dec,
            "key_id": capability.kid,
            "expires": claims.exp,
            "seconds_left": claims.exp - at.clock.now_ms() // 1000,
            "details_hash": hash_details(claims.details),
            "details": [detail.to_json() for detail in claims.details],
            "reads": list(claims.reads),
        }
        told = data | {"expires": format_time(claims.exp * 1_000)}
        shown = {name: value for name, value in told.items() if name != "details"}
        grants = [(d.intent.value, " ".join(d.resources), d.limits.max_uses) for d in claims.details]
        Output(as_json).show(data, render_document(shown), render_table(["intent", "resources", "uses"], grants))

    with_installation(home, run_inspect)


@tokens.command("ls")
def list_tokens(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """List the tokens issued from this home, newest first."""
    from capabilities.revocation import scopes_from_claims
    from execution.store.access import authority
    from server.gateway.records import token_refusal
    from server.operations.access.tokens import issued_log_file, read_issued_log

    async def run_list_tokens(at: Installation) -> None:
        issuer, now_s = at.config.settings.gateway.issuer, at.clock.now_ms() // 1000
        rows = read_issued_log(issued_log_file(at))[:-101:-1]

        def read_token_states(conn: Connection) -> None:
            for row in rows:
                named = {name: row[name] for name in ("jti", "dec", "sub", "client_id", "kid")}
                scopes = scopes_from_claims(tenant=at.tenant, iss=issuer, **named)
                row["used"] = authority.token_uses(conn, issuer, row["jti"])
                row["expired"] = row["exp"] <= now_s
                row["refused"] = token_refusal(conn, scopes, issued_s=row["iat"], expires_s=row["exp"])

        await at.store.read(read_token_states)
        cells = [(r["jti"], r["sub"], r["dec"], r["used"], _token_status(r)) for r in rows]
        Output(as_json).show({"tokens": rows}, render_table(["token", "agent", "decision", "used", "status"], cells))

    with_installation(home, run_list_tokens)


def _token_status(row: dict[str, Any]) -> str:
    """Return the token's current status."""
    return "expired" if row["expired"] else str(row["refused"] or "valid").replace("_", " ")


def parse_lifetime_s(text: str) -> int:
    """Parse a token lifetime such as 90, 90s or 15m."""
    number, factor = (text[:-1], {"s": 1, "m": 60}[text[-1]]) if text[-1:] in ("s", "m") else (text, 1)
    if not number.isdecimal() or not 0 < int(number) * factor <= LIFETIME_S_MAX:
        raise CommandFailed(
            ErrorCode.USAGE, "--ttl must be between 1s and 15m.", "For example --ttl 10m.", ExitCode.USAGE
        )
    return int(number) * factor
