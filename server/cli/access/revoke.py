"""`remit revoke`, `reinstate` and `reauthorize`: removes, restores and renews authorization."""

from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Final

import typer

from _remit.error_codes import ErrorCode
from capabilities.resources import AGENT_PREFIX
from capabilities.revocation import RevocationKind
from execution.core.decisions.schedules import long_schedule_of
from execution.core.states import Blocker
from server.cli.access.freeze import note_existing_restriction
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    ReasonOption,
    acting_operator,
    advice_with_home,
    parse_duration_s,
    sign_and_apply,
    with_installation,
)
from server.cli.output import Output, pluralize, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from capabilities.revocation import RevocationScope
    from execution.admin.operations import RevocationResult
    from server.runtime.installation import Installation

REVOKED: Final = "revoked by an operator"
_CLIENT: Final = "mcp-host:"
_REGISTERED_CLIENT: Final = "client:"
_SEE: Final = {
    RevocationKind.TOKEN: "Token IDs start with tok_. List them with `remit token ls`.",
    RevocationKind.DECISION: "See `remit access ls`.",
    RevocationKind.AGENT: "See `remit access ls` or `remit bot ls`.",
    RevocationKind.CLIENT: "See `remit token ls`.",
    RevocationKind.KEY: "See `remit keys ls`.",
    RevocationKind.TENANT: "The tenant name is under [gateway] in remit.toml.",
}

KindArgument = Annotated[RevocationKind, typer.Argument(help="Type of credential or identity.")]
NameArgument = Annotated[
    str, typer.Argument(help="ID or name, e.g. tok_…, dec_…, writer, mcp-host:writer or a key ID.")
]


def register(app: typer.Typer) -> None:
    app.command("revoke")(revoke)
    app.command("reinstate")(reinstate)
    app.command("reauthorize")(reauthorize)


def revoke(
    kind: KindArgument,
    name: NameArgument,
    reason: ReasonOption = REVOKED,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Revoke a token, decision, agent, client, key or tenant.

    Takes effect before each affected command's next write.

    For a token, decision (an ID from `remit access ls`), agent or client, commands are rolled back. Those past their
    point of no return finish the steps that need no new authorization, and a review opens for the rest. People can
    still undo and withdraw the agent's changes. If an agent and a bot have the same name, both are revoked. To revoke
    one, write agent:NAME or OWNER.bot.NAME.

    For a key or tenant, all affected commands pause, including rollbacks. `remit reauthorize` releases one of them, and
    `remit reinstate` all. Never reinstate a key that has leaked: replace it with `remit keys rotate`.
    """

    async def run_revoke(at: Installation) -> None:
        from execution.store.access import authority
        from server.operations.approvals.approvals import explain_refusals

        who = acting_operator(at, operator, OperatorVerb.REVOKE)
        scopes = _with_namesake_bot(at, await _resolve_scope(at, kind, name), name)
        results = []
        lines = []
        for each, scope in scopes.items():
            by = await who.sign_and_record(authority.revocation_key(scope), reason=reason)
            async with explain_refusals():
                met = await at.operations().revoke(scope, operator=by, reason=reason)
            results.append(met)
            before = await note_existing_restriction(who, authority.revocation_key(scope), reason)
            sentences = (
                _describe_revocation(met, kind, each),
                _key_advice(at, met, each) if kind is RevocationKind.KEY else "",
                ""
                if each == name
                else f" That is the bot {name}. If you did not mean it, run `remit reinstate {kind} {each}`.",
            )
            lines.append(text_line(f"{kind} {each} is revoked.{advice_with_home(''.join(sentences))}{before}"))
        data = {
            "kind": kind.value,
            "name": name,
            "revoked": True,
            "also_revoked": [each for each in scopes if each != name],
            "fresh": any(met.fresh for met in results),
            "stopped": [each for met in results for each in met.stopped],
            "past_publication": [each for met in results for each in met.past_pivot],
            "held": [each for met in results for each in met.held],
        }
        Output(as_json).show(data, *lines)

    with_installation(home, run_revoke, urgent=True)


def _key_advice(at: Installation, met: RevocationResult, kid: str) -> str:
    from server.operations.access.key_advice import after_revocation
    from server.operations.access.key_rotation import signing_kid

    steps = after_revocation(at.config, kid, signs=kid == signing_kid(at.config), has_held_commands=bool(met.held))
    return "".join(f" {step}" for step in steps)


def _with_namesake_bot(at: Installation, scope: RevocationScope, name: str) -> dict[str, RevocationScope]:
    """Return the scopes to revoke, by the names that reinstate them.

    Whoever revokes a name that both an agent and a bot have may mean either, and must be able to rely on its stopping.
    """
    from server.permissions.person_limits import bot_agent

    client = at.config.settings.client.get(name)
    if client is None or not client.owner or scope.value not in (AGENT_PREFIX + name, _CLIENT + name):
        return {name: scope}
    if scope.kind is RevocationKind.CLIENT:
        return {name: scope, _REGISTERED_CLIENT + name: replace(scope, value=_REGISTERED_CLIENT + name)}
    bot = bot_agent(client.owner, name)
    return {name: scope, bot: replace(scope, value=AGENT_PREFIX + bot)}


def reauthorize(
    command: Annotated[str, typer.Argument(help="Command ID, ID prefix or object name.")],
    lasting: Annotated[
        str, typer.Option("--for", help="Length of the new authorization, e.g. 12h (maximum 7d).")
    ] = "24h",
    in_window: Annotated[bool, typer.Option("--in-window", help="Allow publishing during a freeze window.")] = False,
    reason: ReasonOption = "reauthorized by an operator",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Renew a command's expired authorization.

    Authorizes each remaining step once. Also use it after a policy change, or to let one command continue after its
    token or key was revoked. Freezes still apply, and a later revocation cancels the renewal. For a scheduled change,
    --for counts from the scheduled time. For a plan, it authorizes every call that has not finished.
    """
    from execution.admission.repeat import GRANT_S
    from server.gateway.results import format_time

    seconds = parse_duration_s(lasting)
    if seconds > GRANT_S:
        raise CommandFailed(ErrorCode.USAGE, "--for must be at most 7d.", "For example --for 12h.", ExitCode.USAGE)

    async def run_reauthorize(at: Installation) -> None:
        from server.operations.history.lookup import saga_of
        from server.operations.repair.reauthorize import reauthorize_command

        who, saga = acting_operator(at, operator, OperatorVerb.REAUTHORIZE), await saga_of(at, command)
        root = saga.root
        is_scheduled = long_schedule_of(root) or Blocker.SCHEDULED in root.blocked_by
        scheduled_ms = (root.not_before_ms or 0) if is_scheduled else 0
        until_ms = max(at.clock.now_ms(), scheduled_ms) + seconds * 1000
        steps = await reauthorize_command(who, saga, until_ms=until_ms, reason=reason, in_window=in_window)
        data = {"command_id": root.command_id, "steps": steps, "until_ms": until_ms}
        said = f"Each of these steps is authorized to run once before {format_time(until_ms)}:"
        Output(as_json).show(data, text_line(said), *(text_line(f"  {step}") for step in steps))

    with_installation(home, run_reauthorize)


def reinstate(
    kind: KindArgument,
    name: NameArgument,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Lift a revocation. Paused commands resume; commands that were rolled back do not.

    Never reinstate a key that has leaked. That also releases the commands that were forged with it.
    """

    async def run_reinstate(at: Installation) -> None:
        from execution.store.access import authority

        who = acting_operator(at, operator, OperatorVerb.REINSTATE)
        scope = await _resolve_scope(at, kind, name)
        lifted = await sign_and_apply(who, authority.revocation_key(scope))
        text = f"{kind} {name} is valid again." if lifted else f"{kind} {name} was not revoked."
        Output(as_json).show({"kind": kind.value, "name": name, "revoked": False, "fresh": lifted}, text_line(text))

    with_installation(home, run_reinstate)


def _describe_revocation(met: RevocationResult, kind: RevocationKind, name: str) -> str:
    until = "" if kind is RevocationKind.KEY else f" until you run `remit reinstate {kind} {name}`"
    parts = [
        (tuple(each for each in met.stopped if each not in (*met.halfway, *met.under_rules)), "will be rolled back"),
        (met.under_rules, "will start no further call, and the calls that rules approved stay in effect"),
        (met.halfway, "will stop after the current batch, and the finished batches stay in effect"),
        (met.past_pivot, "can no longer be rolled back, and will finish the steps that need no new authorization"),
        (met.held, f"will stay on hold{until}"),
    ]
    said = [f"{pluralize(len(ids), 'command')} {what}" for ids, what in parts if ids]
    return f" {'; '.join(said)}." if said else ""


async def _resolve_scope(at: Installation, kind: RevocationKind, name: str) -> RevocationScope:
    """Resolve the scope. Refuse unknown names, so that nobody relies on a revocation that blocks nothing."""
    from capabilities.revocation import RevocationScope

    scope = RevocationScope(tenant=at.tenant, kind=kind, value=await _scope_value(at, kind, name))
    if await _scope_exists(at, kind, scope):
        return scope
    if kind is RevocationKind.CLIENT and (bare := name.removeprefix(_REGISTERED_CLIENT)) in at.config.settings.client:
        return RevocationScope(tenant=at.tenant, kind=kind, value=_REGISTERED_CLIENT + bare)
    message = f'Unknown {kind} "{name}".'
    raise CommandFailed(f"unknown_{kind}", message, f"Nothing was changed. {_SEE[kind]}", ExitCode.USAGE)


async def _scope_value(at: Installation, kind: RevocationKind, name: str) -> str:
    from capabilities.identifiers import is_id
    from server.operations.access.agent_names import resolve_agent

    match kind:
        case RevocationKind.TOKEN if not is_id(name, "tok"):
            raise CommandFailed(ErrorCode.USAGE, "The argument is not a token ID.", _SEE[kind], ExitCode.USAGE)
        case RevocationKind.TOKEN:
            return f"{at.config.settings.gateway.issuer} {name}"
        case RevocationKind.AGENT:
            return await resolve_agent(at, name)
        case RevocationKind.CLIENT:
            return name if ":" in name else _CLIENT + name
        case _:
            return name


async def _scope_exists(at: Installation, kind: RevocationKind, scope: RevocationScope) -> bool:
    """Whether the scope exists. Any token ID passes, because it may have been issued elsewhere and not used yet."""
    from execution.store.access import authority
    from server.operations.access.tokens import issued_log_file, read_issued_log

    match kind:
        case RevocationKind.TOKEN:
            return True
        case RevocationKind.TENANT:
            return scope.value == at.tenant
        case RevocationKind.KEY if await _is_or_was_in_key_set(at, scope.value):
            return True
        case RevocationKind.CLIENT if any(
            row.get("client_id") == scope.value for row in read_issued_log(issued_log_file(at))
        ):
            return True
        case _:
            return await at.store.read(lambda conn: authority.is_known(conn, scope))


async def _is_or_was_in_key_set(at: Installation, kid: str) -> bool:
    """A key that this home has removed may still be trusted by an exported gateway."""
    from capabilities.jwks import load_key_set
    from execution.store.commands.acts import acts_on_subject
    from server.operations.access.key_rotation import logged_kids

    if kid in load_key_set(at.config.path(at.config.settings.gateway.jwks)).kids:
        return True
    retirements = await at.store.read(lambda conn: acts_on_subject(conn, kid, OperatorVerb.KEYS_RETIRE))
    return any(act.refusal is None for act in retirements) or kid in logged_kids(at.config)
