"""`remit wrap`: puts the tools of a server behind Remit."""

import logging
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Annotated, Any

import typer

from _remit.error_codes import ErrorCode
from server.cli.confine import ConfineOption
from server.cli.help_text import with_sections
from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, render_table, text_block, text_line
from server.cli.setup.first_operator import FirstOperatorOption, choose_first_operator
from server.cli.setup.new_home import home_for_real_system
from server.cli.wrap.help import CONNECTOR_OPTIONS, SECTIONS
from server.cli.wrap.sign_in import (
    ClientIdOption,
    ClientSecretOption,
    IssuerOption,
    RedirectOption,
    ScopeOption,
    earlier_scope,
    sign_in_options,
)
from server.configuration.loader import Config, existing_home
from server.exits import CommandFailed

if TYPE_CHECKING:
    from server.cli.wrap.draft import ServerDraft
    from server.intents.shipped.setups import Setup
    from server.setup.wrapping.choices import ToolChoice
    from server.setup.wrapping.client_settings.model import Limit
    from server.setup.wrapping.kept_settings import SavedServer
    from server.setup.wrapping.source import ToolSource

Words = list[str] | None
_OperationOption = Annotated[
    Words,
    typer.Option(
        metavar="PATTERN", help="Wrap these operations: an operation ID, 'METHOD /path' or tag:NAME. Repeatable."
    ),
]
_EnvOption = Annotated[
    Words, typer.Option(metavar="VAR[=VALUE]", help="Environment variable that the server needs. Repeatable.")
]
_QueryEnvOption = Annotated[
    Words,
    typer.Option(
        metavar="PARAMETER=VAR",
        help="Add this query parameter to every request, with the secret in this environment variable. Repeatable.",
    ),
]
_TrustFolderOption = Annotated[
    bool, typer.Option("--trust-folder", help="Let the server use a folder that contains the home.")
]
_ReplaceSettingsOption = Annotated[
    bool,
    typer.Option(
        "--replace-settings",
        help="With a command or URL: drop the server's earlier variables, headers and options that you do not give "
        "again, even if they limited it.",
    ),
]
_AllProjectsOption = Annotated[
    bool,
    typer.Option(
        "--all-projects",
        help="Move a project's servers, although agents then get them in every project. --yes does not imply this.",
    ),
]
_UncheckedBodyOption = Annotated[
    Words, typer.Option(metavar="TOOL", help="Leave the validation of this request body to the API. Repeatable.")
]
_UndoOption = Annotated[
    Words, typer.Option(metavar="TOOL", help="Accept the undo that Remit suggests for this tool. Repeatable.")
]
_PairOption = Annotated[
    Words,
    typer.Option(
        metavar="TOOL[=READ]",
        help="Preview and guard this write with this read, or with Remit's guess. READ(id=task) passes the write's "
        "argument task as id, and TOOL= removes the pair. This outdates the tool's approval rules. Repeatable.",
    ),
]
_ProfileOption = Annotated[
    bool | None,
    typer.Option(
        "--profile/--no-profile",
        help="Use Remit's built-in diffs, recovery and undo for a server that it knows, or stop using them.",
    ),
]
_AllowOption = Annotated[
    bool | None,
    typer.Option(
        "--allow-in-client/--no-allow-in-client",
        help="Let the client call Remit's tools without its own prompt. --yes does not imply this.",
    ),
]
_FromOption = Annotated[
    str | None,
    typer.Option(
        "--from",
        metavar="CLIENT|FILE",
        help="Move this MCP client's servers behind Remit: all of them, or those that you name.",
    ),
]

_DatabaseOption = Annotated[
    str | None,
    typer.Option(
        metavar="URL_OR_FILE",
        help="Wrap this database: a PostgreSQL, MySQL or MariaDB URL with the login of the tables' owner, "
        "or a SQLite file.",
    ),
]
_LeaveOutOption = Annotated[
    Words, typer.Option(metavar="NAME", help="Hide this schema, table or TABLE.COLUMN from agents. Repeatable.")
]
_IncludeOption = Annotated[
    Words, typer.Option(metavar="NAME", help="Show a left-out schema, table, column or FUNCTION(). Repeatable.")
]
_OnlyOption = Annotated[
    Words,
    typer.Option(metavar="NAME", help="Show agents only this table or TABLE.COLUMN. Repeatable."),
]
_AllTablesOption = Annotated[
    bool, typer.Option("--all-tables", help="Remove the limit that an earlier --only has set.")
]
_FollowMigrationsOption = Annotated[
    bool | None,
    typer.Option(
        "--follow-migrations/--no-follow-migrations",
        help="Give agents new tables and columns without another setup. This is on unless you turn it off.",
    ),
]
_MaintenanceOption = Annotated[
    bool,
    typer.Option(
        "--maintenance",
        help="On PostgreSQL, add tools that show activity, end a transaction, move a sequence and run ANALYZE.",
    ),
]
_MaintainerOption = Annotated[
    str | None,
    typer.Option(
        metavar="LOGIN[=VAR]",
        help="Also add tools for VACUUM and new indexes. They use this login, which needs the rights of the owner.",
    ),
]
_MaskOption = Annotated[
    Words,
    typer.Option(
        metavar="COLUMN", help="Give agents pseudonyms instead of the values of this TABLE.COLUMN. Repeatable."
    ),
]
_ReaderOption = Annotated[
    str | None,
    typer.Option(
        metavar="LOGIN[=VAR]",
        help="Use this existing login for reads. VAR is the environment variable with its password.",
    ),
]
_WriterOption = Annotated[
    str | None, typer.Option(metavar="LOGIN[=VAR]", help="Use this existing login for approved writes.")
]
_PrintSqlOption = Annotated[
    bool, typer.Option("--print-sql", help="Print the setup's SQL, for an administrator to run.")
]
_AllRowsOption = Annotated[
    bool | None,
    typer.Option(
        "--all-rows/--no-all-rows",
        help="Add or drop policies that exempt Remit's logins from row-level security. --yes does not imply this.",
    ),
]
_SettingOption = Annotated[
    Words,
    typer.Option(metavar="NAME=VALUE", help="Set a value that your row-level security policies read. Repeatable."),
]
_SubscribersHaveOption = Annotated[
    str | None,
    typer.Option(metavar="SCHEMA", help="Confirm that the logical replicas have Remit's marker table in this schema."),
]
_ReadOnlyOption = Annotated[
    bool,
    typer.Option(
        "--read-only", help="Offer only reads, and create no login for writes. The database may be a replica."
    ),
]
_ReadUrlOption = Annotated[
    str | None, typer.Option(metavar="URL", help="Send agents' queries to this replica. The URL needs no login.")
]
_NoReadUrlOption = Annotated[bool, typer.Option("--no-read-url", help="Send agents' queries to the primary again.")]
_KubernetesOption = Annotated[
    bool, typer.Option("--kubernetes", help="Connect to a Kubernetes cluster, with exact diffs and undo.")
]
_KubeconfigOption = Annotated[
    str | None, typer.Option(metavar="FILE", help="Read this kubeconfig instead of the usual one.")
]
_ContextOption = Annotated[
    str | None, typer.Option(metavar="NAME", help="Copy this context instead of the current one.")
]
_NamespaceOption = Annotated[
    Words,
    typer.Option(metavar="NAME", help="A namespace that agents may use, or '*' for all. Repeatable."),
]
_ClusterWideOption = Annotated[
    bool | None,
    typer.Option("--cluster-wide/--no-cluster-wide", help="Allow objects that have no namespace."),
]
_SetOption = Annotated[
    Words,
    typer.Option(
        "--set",
        metavar="KEY=VALUE",
        help="Answer one of the setup's questions. For a secret, write KEY_env=VAR or KEY_file=PATH. Repeatable.",
    ),
]


def register(app: typer.Typer) -> None:
    """Add this command."""
    app.command("wrap", cls=with_sections(SECTIONS))(wrap)


@dataclass(frozen=True, kw_only=True)
class _ServerOptions:
    """The options that say where the tools come from. `directory` replaces the current folder for a command."""

    command: Sequence[str]
    url: str | None
    env: Sequence[str]
    bearer_env: str | None
    header_env: Sequence[str]
    sign_in: bool
    client_id: str | None
    client_secret_env: str | None
    openapi: str | None = None
    operations: Sequence[str] = ()
    basic_env: str | None = None
    profile: bool | None = None
    undo: Sequence[str] = ()
    pair: Sequence[str] = ()
    directory: Path | None = None
    query_env: Sequence[str] = ()
    sign_in_options: Mapping[str, str] | None = None
    hidden: Path | None = None
    source: ToolSource | None = None
    limits: Mapping[str, Limit] | None = None
    may_ask: bool = False
    replaces_settings: bool = False


def wrap(
    name: Annotated[str, typer.Argument(help="Name of the server. Agents get propose_NAME_* and query_NAME_*.")] = "",
    command: Annotated[Words, typer.Argument(help="After --, the command that starts a stdio MCP server.")] = None,
    url: Annotated[str | None, typer.Option(help="URL of a hosted MCP server, or with --openapi of the API.")] = None,
    openapi: Annotated[
        str | None, typer.Option(metavar="FILE_OR_URL", help="Wrap the HTTP API that this OpenAPI document describes.")
    ] = None,
    operation: _OperationOption = None,
    env: _EnvOption = None,
    bearer_env: Annotated[
        str | None, typer.Option(metavar="VAR", help="Environment variable that holds a bearer token.")
    ] = None,
    basic_env: Annotated[
        str | None, typer.Option(metavar="VAR", help="Environment variable that holds the API's USER:PASSWORD.")
    ] = None,
    header_env: Annotated[
        Words,
        typer.Option(
            metavar="HEADER=VAR", help="Send this header, with the secret in this environment variable. Repeatable."
        ),
    ] = None,
    query_env: _QueryEnvOption = None,
    sign_in: Annotated[bool, typer.Option("--sign-in", help="Sign in even if the tool list is public.")] = False,
    client_id: ClientIdOption = None,
    client_secret_env: ClientSecretOption = None,
    scope: ScopeOption = None,
    issuer: IssuerOption = None,
    redirect_url: RedirectOption = None,
    read: Annotated[Words, typer.Option(metavar="TOOL", help="Run this tool without approval. Repeatable.")] = None,
    ask: Annotated[Words, typer.Option(metavar="TOOL", help="Ask for approval of this tool. Repeatable.")] = None,
    off: Annotated[Words, typer.Option(metavar="TOOL", help="Hide this tool. Repeatable.")] = None,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Accept Remit's safe suggestions without asking.")] = False,
    trust_folder: _TrustFolderOption = False,
    unchecked_body: _UncheckedBodyOption = None,
    undo: _UndoOption = None,
    profile: _ProfileOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    origin: _FromOption = None,
    allow_in_client: _AllowOption = None,
    database: _DatabaseOption = None,
    leave_out: _LeaveOutOption = None,
    include: _IncludeOption = None,
    mask: _MaskOption = None,
    only: _OnlyOption = None,
    reader: _ReaderOption = None,
    writer: _WriterOption = None,
    print_sql: _PrintSqlOption = False,
    kubernetes: _KubernetesOption = False,
    kubeconfig: _KubeconfigOption = None,
    context: _ContextOption = None,
    namespace: _NamespaceOption = None,
    cluster_wide: _ClusterWideOption = None,
    all_rows: _AllRowsOption = None,
    setting: _SettingOption = None,
    subscribers_have: _SubscribersHaveOption = None,
    operator: FirstOperatorOption = None,
    read_only: _ReadOnlyOption = False,
    read_url: _ReadUrlOption = None,
    no_read_url: _NoReadUrlOption = False,
    all_tables: _AllTablesOption = False,
    follow_migrations: _FollowMigrationsOption = None,
    maintenance: _MaintenanceOption = False,
    maintainer: _MaintainerOption = None,
    pair: _PairOption = None,
    answers: _SetOption = None,
    confine: ConfineOption = None,
    replace_settings: _ReplaceSettingsOption = False,
    all_projects: _AllProjectsOption = False,
) -> None:
    """Put an MCP server, API, database or cluster behind Remit.

    Agents can then read at once, and each write waits for approval. Where it can, Remit pairs a write with a read of
    the same object, to show a diff and offer an undo. This command creates a home if there is none.

    For an MCP server or an API, it lists the tools and writes one file that you can edit. TOOL can be a pattern such
    as 'delete_*'. New and changed tools stay off until you review them, by running `remit wrap NAME` again. If you
    give the same program or origin again, it keeps its variables and headers.

    --from takes claude-desktop, claude-code, codex, cursor, gemini, opencode, vscode or a file, and replaces the
    servers in that client's configuration with Remit. Tools that the client denies stay off, and tools for which it
    prompts need approval.

    The names cloudflare, github, google, indexnow, mail, webhook and wechat, without a command or URL, enable a system
    that Remit ships. Remit asks for its credentials, and tests them without writing.
    """
    given = SimpleNamespace(**locals())
    home_for_real_system(home, partial(_is_set_up, given))
    choose_first_operator(operator, home, Output(as_json), may_ask=bool(name or origin) and not yes)
    _wrap_system(given)


def _is_set_up(given: SimpleNamespace, config: Config) -> bool:
    """Whether the home already has the system, or servers from a client."""
    from server.setup.clients.moved_entries import MovedEntries

    if given.origin is not None:
        return bool(MovedEntries.of(config.home).entries)
    return not given.name or given.name.replace("-", "_") in config.settings.intent


def _wrap_system(given: SimpleNamespace) -> None:
    """`given` has the parameters of `wrap`, here and below."""
    from server.setup.authoring.workspace import usage_error

    if given.confine is not None and given.origin is None:
        fix = "Add --from CLIENT, or use the option with `remit up --for CLIENT --install`."
        raise usage_error("--confine and --no-confine apply only to a move.", fix)
    if given.all_projects and given.origin is None:
        raise usage_error("--all-projects applies only to a move.", "Add --from CLIENT.")
    if setup := _shipped_setup(given):
        from server.cli.wrap.shipped import wrap_shipped

        _check_not_a_site(given, *setup.sections)
        wrap_shipped(setup, given.answers or (), home=given.home, output=Output(given.as_json), yes=given.yes)
    elif given.database is not None or (not given.kubernetes and _saved_connector(given) == "database"):
        _wrap_database(given)
    elif given.kubernetes or _saved_connector(given) == "kubernetes":
        _wrap_kubernetes(given)
    else:
        _refuse_connector_options(given)
        _wrap_tools(given)


def _shipped_setup(given: SimpleNamespace) -> Setup | None:
    """Return the shipped system that the command means. Any option for a server of one's own rules that out."""
    from server.intents.shipped.setups import shipped_names
    from server.setup.authoring.workspace import usage_error

    general = ("name", "answers", "yes", "home", "as_json", "operator")
    has_other_options = any(value for name, value in vars(given).items() if name not in general)
    if given.name in shipped_names() and not has_other_options:
        from server.cli.wrap.shipped import shipped_setup

        return shipped_setup(given.name, given.home, has_settings=bool(given.answers))
    if given.answers:
        fix = f"Use it with only one of these names: {', '.join(shipped_names())}."
        raise usage_error("--set applies only to a system that Remit ships.", fix)
    return None


def _server_options(given: SimpleNamespace) -> _ServerOptions:
    implies_sign_in = (given.client_id, given.client_secret_env, given.scope, given.issuer, given.redirect_url)
    return _ServerOptions(
        command=given.command or (),
        url=given.url,
        env=given.env or (),
        bearer_env=given.bearer_env,
        header_env=given.header_env or (),
        sign_in=given.sign_in or any(implies_sign_in),
        sign_in_options=sign_in_options(given.scope, given.issuer, given.redirect_url),
        query_env=given.query_env or (),
        client_id=given.client_id,
        client_secret_env=given.client_secret_env,
        openapi=given.openapi,
        operations=given.operation or (),
        basic_env=given.basic_env,
        profile=given.profile,
        replaces_settings=given.replace_settings,
    )


def _wrap_tools(given: SimpleNamespace) -> None:
    """Wrap an MCP server, an API, or the servers of a client."""
    from server.setup.wrapping.directory import separate_directory
    from server.setup.wrapping.install import check_home_is_private

    server = _server_options(given)
    output = Output(given.as_json)
    if given.origin is not None:
        names = [*filter(None, [given.name]), *server.command]
        has_modes = bool(given.read or given.ask or given.off or given.unchecked_body or given.undo or given.pair)
        options = (given.yes, given.trust_folder, given.home, output, given.allow_in_client, given.confine)
        raise typer.Exit(_wrap_from(given.origin, names, server, has_modes, *options, given.all_projects))
    name = _checked_name(given)
    folder = existing_home(given.home)
    server = replace(server, hidden=folder, undo=given.undo or (), pair=given.pair or (), may_ask=not given.yes)
    if not given.trust_folder:
        check_home_is_private(folder, server.command)
        server = replace(server, directory=separate_directory(folder, name))
    patterns = {"read": given.read, "ask": given.ask, "off": given.off, "unchecked-body": given.unchecked_body}
    _wrap_server(name, server, {key: value or [] for key, value in patterns.items()}, given.yes, given.home, output)


def _wrap_database(given: SimpleNamespace) -> None:
    from server.cli.wrap.database import DatabaseOptions, wrap_database

    options = DatabaseOptions(
        target=given.database,
        leave_out=given.leave_out or (),
        include=given.include or (),
        mask=given.mask or (),
        only=given.only or (),
        reader=given.reader,
        writer=given.writer,
        print_sql=given.print_sql,
        all_rows=given.all_rows,
        policy_settings=given.setting or (),
        subscribers_have=given.subscribers_have,
        read_only=given.read_only,
        read_url=given.read_url,
        no_read_url=given.no_read_url,
        all_tables=given.all_tables,
        follow_migrations=given.follow_migrations,
        maintenance=given.maintenance or given.maintainer is not None,
        maintainer=given.maintainer,
    )
    name = _connector_name(given, "database")
    wrap_database(name, options, home=given.home, output=Output(given.as_json), yes=given.yes)


def _wrap_kubernetes(given: SimpleNamespace) -> None:
    from server.cli.wrap.kubernetes import wrap_kubernetes

    wrap_kubernetes(
        _connector_name(given, "kubernetes"),
        kubeconfig=given.kubeconfig,
        context_name=given.context,
        namespaces=given.namespace or (),
        cluster_wide=given.cluster_wide,
        home=given.home,
        output=Output(given.as_json),
        yes=given.yes,
    )


def _checked_name(given: SimpleNamespace) -> str:
    """Check the arguments of a run without --from, and return the server's name."""
    from server.setup.authoring.workspace import check_name, usage_error

    if given.allow_in_client is not None:
        raise usage_error("--allow-in-client applies only to a move.", "Add --from CLIENT.")
    if not given.name:
        raise usage_error("The system has no name.", _how_to_name(given))
    name: str = given.name.replace("-", "_")
    check_name(name)
    _check_not_a_site(given, name)
    return name


def _check_not_a_site(given: SimpleNamespace, *names: str) -> None:
    """Do this before setup changes anything in the system itself."""
    from server.configuration.loader import CONFIG_NAME, existing_home, load_config
    from server.configuration.system_limits import check_intent_name

    home = existing_home(given.home)
    for name in names if (home / CONFIG_NAME).exists() else ():
        check_intent_name(load_config(home).settings, name)


def _how_to_name(given: SimpleNamespace) -> str:
    """The values are not repeated, because a URL can contain a password."""
    kinds = {
        "--database ...": given.database,
        "--kubernetes": given.kubernetes,
        "--openapi ...": given.openapi,
        "--url ...": given.url,
    }
    kind = next((flag for flag, value in kinds.items() if value), None)
    if kind is None:
        return "Run `remit wrap NAME -- COMMAND`, `remit wrap NAME --database URL` or `remit wrap --from CLIENT`."
    return f"Add a name of your choice, such as shop, and keep the other options: `remit wrap NAME {kind}`."


def _saved_connector(given: SimpleNamespace) -> str | None:
    """Return the connector that an earlier run set up under this name."""
    from server.cli.wrap.draft import existing_config
    from server.setup.wrapping.install import connector_of

    if given.origin is not None or not given.name:
        return None
    return connector_of(existing_config(existing_home(given.home)), given.name.replace("-", "_"))


def _connector_name(given: SimpleNamespace, connector: str) -> str:
    """Check the arguments of a connector's setup, and return its name. It starts no server and has fixed tools."""
    from server.setup.authoring.workspace import usage_error

    for_tools = (given.origin, given.read, given.ask, given.off, given.unchecked_body, given.undo, given.trust_folder)
    if any(for_tools) or given.pair or any(vars(_server_options(given)).values()):
        problem = f"The {connector} connector reaches the system itself, so it takes no command, URL or tool option."
        raise usage_error(problem, "Remove those, or wrap the server under another name.")
    _refuse_connector_options(given, but=connector)
    return _checked_name(given)


def _refuse_connector_options(given: SimpleNamespace, *, but: str = "") -> None:
    from server.setup.authoring.workspace import usage_error

    for connector, names in CONNECTOR_OPTIONS.items():
        if connector != but and (used := [name for name in (connector, *names) if getattr(given, name)]):
            fix = "Remove it." if but else f"Add --{connector}."
            raise usage_error(f"--{used[0].replace('_', '-')} applies only to the {connector} connector.", fix)


def _wrap_from(
    origin: str,
    names: Sequence[str],
    server: _ServerOptions,
    has_modes: bool,
    yes: bool,
    trust_folder: bool,
    home: Path | None,
    output: Output,
    allow: bool | None,
    confine: bool | None,
    all_projects: bool,
) -> int:
    from server.cli.wrap.from_client import wrap_from
    from server.setup.authoring.workspace import usage_error

    if has_modes or any(value for key, value in vars(server).items() if key not in ("command", "profile")):
        fix = "Change a server afterwards with `remit wrap NAME`."
        raise usage_error("--from takes each server's settings from the client, so it excludes that option.", fix)

    def draft(name: str, source: ToolSource, limits: Mapping[str, Limit]) -> ServerDraft:
        patterns: dict[str, list[str]] = {"read": [], "ask": [], "off": []}
        return _draft_server(name, replace(server, source=source, limits=limits), patterns, home)

    return wrap_from(
        origin,
        names,
        draft,
        home,
        output,
        trust_folder=trust_folder,
        yes=yes,
        allow=allow,
        confine=confine,
        all_projects=all_projects,
    )


def _wrap_server(
    name: str, server: _ServerOptions, patterns: dict[str, list[str]], yes: bool, home: Path | None, output: Output
) -> None:
    from server.cli.wrap.login import offer_start_at_login, print_next_step
    from server.cli.wrap.pairs import preview_summary
    from server.setup.wrapping.pairing.notes import ONLY_WITH_FIELDS, promised_in_result
    from server.setup.wrapping.source import RoutineNote, name_list

    draft = _draft_server(name, server, patterns, home)
    has_overview = not yes and bool(draft.undecided)
    if not yes:
        _ask_questions(draft)
    result = draft.save()
    notes = result["notes"]
    rows = [(tool["name"], tool["mode"], ", ".join(promised_in_result(tool)), tool["note"]) for tool in result["tools"]]
    shown = [render_table(("tool", "mode", "gets", "note"), rows)]
    if uncertain := [tool["name"] for tool in result["tools"] if tool["uncertain"]]:
        condition = f"Remit can recover or undo {name_list(uncertain, 20)} {ONLY_WITH_FIELDS}."
        shown.append(text_line(f"{condition} Each approval page says what applies."))
    elif any("recovery" in tool["gets"] for tool in result["tools"]):
        shown.append(
            text_line("Recovery and undo depend on what a read returns. Each approval page says what applies.")
        )
    if has_overview:
        notes = [note for note in notes if note not in draft.shown and not isinstance(note, RoutineNote)]
        shown = []
    created = f"Created the home {result['home']}. " if result["created_home"] else ""
    written = text_line(f"\n{created}Wrote {result['file']}.", "bold green")
    summary = text_line(preview_summary(result["previews"]), "bold")
    output.show(result, *shown, written, *map(text_block, notes), summary)
    if result["created_home"]:
        offer_start_at_login(home, output, yes=yes)
    if not output.as_json:
        print_next_step(home)


def _ask_questions(draft: ServerDraft) -> None:
    """The modes decide what a profile adds, and only the writes that it leaves need a chosen pair."""
    from server.cli.wrap import preview_questions
    from server.cli.wrap.overview import ServerRow
    from server.cli.wrap.question import confirm_servers

    has_overview = bool(draft.undecided)
    has_pair_option = bool(draft.pair or draft.chosen)
    is_terminal = preview_questions.can_ask()
    if has_overview:
        confirm_servers([ServerRow(draft.name, draft)])
    if is_terminal and not has_pair_option:
        preview_questions.ask_about_unmarked_reads([draft])
    if not draft.is_reviewed and (draft.before or not has_overview):
        draft.review_server()
    if is_terminal and has_pair_option:
        preview_questions.confirm_outdated_rules(draft)
    elif is_terminal:
        preview_questions.ask_about_pairs(draft)


def _draft_server(name: str, server: _ServerOptions, patterns: dict[str, list[str]], home: Path | None) -> ServerDraft:
    """List the tools, and give them the suggested modes or those that the options and the client set."""
    from server.cli.wrap.draft import ServerDraft, existing_config
    from server.cli.wrap.profile import ProfileChoice
    from server.cli.wrap.rules import RuledTools
    from server.setup.wrapping import choices, install
    from server.setup.wrapping.pairing.chosen import PairChoice

    chosen = [PairChoice.parse(each) for each in server.pair if "=" in each]
    folder = existing_home(home)
    config = existing_config(folder)
    before = install.current_text(config, name)
    saved = tomllib.loads(before or "")
    source, found = _source_and_choices(name, server, config, saved)
    profile = ProfileChoice.load(name, folder, config, source, saved, server.profile)
    profile.suggest_modes(found)
    choices.apply_patterns(found, patterns)
    with_modes = choices.matching_choices(found, "mode", [*patterns["read"], *patterns["ask"], *patterns["off"]])
    for _, choice in choices.matching_choices(found, "unchecked-body", patterns.get("unchecked-body", ())):
        choice.unchecked_body = True
    draft = ServerDraft(
        name=name,
        source=source,
        found=found,
        before=before,
        profile=profile,
        limits=server.limits or {},
        undo=server.undo,
        pair=[each for each in server.pair if "=" not in each],
        chosen=chosen,
        given_modes={choice.name for _, choice in with_modes},
        rules=RuledTools(config, name, saved.get("tools", ())),
        folder=folder,
        home=home,
    )
    draft.apply_limits()
    return draft


def _source_and_choices(
    name: str, server: _ServerOptions, config: Config | None, saved: Mapping[str, Any]
) -> tuple[ToolSource, list[ToolChoice]]:
    """Ask the server for its tools, and compare them with its file."""
    from server.setup.clients.moved_entries import Connection
    from server.setup.wrapping.choices import tool_choices
    from server.setup.wrapping.kept_settings import NOTHING_KEPT, SavedServer
    from server.setup.wrapping.source import ToolSource
    from server.setup.wrapping.url_secrets import with_path_tokens_as_secrets

    tables = saved.get("tools", {})
    earlier = NOTHING_KEPT if server.replaces_settings else SavedServer.of(config, name)
    given = Connection(command=server.command, url=server.url or "", directory=Path.cwd())
    kept = earlier.kept_for(given) if server.command or server.url else earlier
    logging.disable(logging.ERROR)  # the error of this command names the cause
    try:
        source = server.source or _load_tool_source(name, _as_hidden_before(server, saved), config, tables, kept)
    finally:
        logging.disable(logging.NOTSET)
    if not (found := tool_choices(name, source.tools if source else None, tables)):
        raise CommandFailed("no_tools", "The server has no tools.", "Remit does not wrap resources or prompts.")
    source = source or ToolSource(system={})
    _confirm_dropped_settings(earlier.dropped_by(source), may_ask=server.may_ask)
    return server.source or with_path_tokens_as_secrets(source, server.url, saved), found


def _confirm_dropped_settings(names: Sequence[str], *, may_ask: bool) -> None:
    """Raise CommandFailed unless the operator agrees."""
    from server.cli.questions import confirm
    from server.setup.wrapping.source import name_list

    if not names:
        return
    problem = (
        f"The server would no longer get {name_list(names, len(names))}. If that limited it, agents could then read "
        "or change more."
    )
    if not (may_ask and confirm(f"{problem} Continue anyway?", default=False)):
        fix = "Nothing was written. Give those settings again, or add --replace-settings to drop them."
        raise CommandFailed("not_confirmed", problem, fix)


def _as_hidden_before(server: _ServerOptions, saved: Mapping[str, Any]) -> _ServerOptions:
    """A file that exists does not get `hide_home`: the operator may have removed it, and a new key ends the rules."""
    is_wanted = not saved or any(system.get("hide_home") for system in saved["systems"].values())
    return server if is_wanted else replace(server, hidden=None)


def _load_tool_source(
    name: str, server: _ServerOptions, config: Config | None, tables: dict[str, Any], kept: SavedServer
) -> ToolSource | None:
    """List the tools. Returns None for a file of HTTP requests, which has no server to ask."""
    from adapters.http.network import DIRECT
    from server.intents.shipped.setups import shipped_names
    from server.setup.authoring.workspace import usage_error
    from server.setup.wrapping import mcp_source

    network = config.network() if config else DIRECT
    has_key = bool(server.bearer_env or server.header_env or server.query_env)
    has_login = bool(server.bearer_env or server.query_env)
    if server.sign_in and (has_login or server.openapi or not server.url):
        fix = f"Use it only with --url and --header-env. To sign in again, run `remit sign-in {name}`."
        raise usage_error("A sign-in needs a hosted MCP server without another credential.", fix)
    if server.openapi:
        return _api_source(name, server, config, tables, kept)
    if server.operations or server.basic_env:
        raise usage_error("--operation and --basic-env apply to an HTTP API.", "Add --openapi FILE_OR_URL.")
    if server.command and server.url:
        raise usage_error("A command and --url exclude each other.", "Use one of them.")
    if (server.env and not server.command) or (has_key and not server.url):
        fix = "Use --env with a command, and --bearer-env, --header-env or --query-env with --url or --openapi."
        raise usage_error("That credential does not fit this server.", fix)
    if server.command:
        return mcp_source.source_from_command(
            server.command, server.env, network, server.directory, hidden=server.hidden, kept=kept
        )
    if server.url:
        return _hosted_source(name, server.url, server, config, kept)
    if config is None or name not in config.settings.intent or not tables:
        fix = "Add -- COMMAND..., --url URL, --openapi FILE_OR_URL, --database URL or --kubernetes."
        fix += f" Or name a system that Remit ships: {', '.join(shipped_names())}."
        raise usage_error(f'"{name}" is not wrapped yet.', fix)
    return mcp_source.source_from_file(config, name) if any("tool" in each for each in tables.values()) else None


def _hosted_source(name: str, url: str, server: _ServerOptions, config: Config | None, kept: SavedServer) -> ToolSource:
    """A server that refuses a request without any credential gets a sign-in."""
    from adapters.http.network import DIRECT
    from server.setup.wrapping import mcp_source

    network = config.network() if config else DIRECT
    try:
        if not server.sign_in:
            return mcp_source.source_from_url(
                url, server.bearer_env, server.header_env, network, server.query_env, kept
            )
    except CommandFailed as error:
        if server.bearer_env or server.query_env or error.code != ErrorCode.NOT_AUTHENTICATED:
            raise
        if server.header_env:  # a header may be a wrong key, so only the operator can choose a sign-in
            fix = "Check the headers. If the server needs a sign-in as well, add --sign-in."
            raise CommandFailed(error.code, error.message, fix) from None
    options = {**earlier_scope(config, name, url), **(server.sign_in_options or {})}
    return mcp_source.source_from_sign_in(
        name, url, network, server.client_id, server.client_secret_env, options, header_env=server.header_env, kept=kept
    )


def _api_source(
    name: str, server: _ServerOptions, config: Config | None, tables: dict[str, Any], kept: SavedServer
) -> ToolSource:
    from adapters.http.network import DIRECT
    from server.cli.wrap.groups import ask_for_operations
    from server.setup.authoring.workspace import usage_error
    from server.setup.wrapping.openapi.source import ApiOptions, source_from_description

    if server.command or server.env or any("tool" in each for each in tables.values()):
        raise usage_error(
            "An API and an MCP server cannot share a name.", "Wrap them separately, without --env for the API."
        )
    section = config.settings.intent.get(name) if config and tables else None
    upstream = [each["upstream"] for each in tables.values() if isinstance(each.get("upstream"), dict)]
    options = ApiOptions(
        location=server.openapi or "",
        patterns=server.operations,
        url=server.url,
        bearer_env=server.bearer_env,
        basic_env=server.basic_env,
        header_env=server.header_env,
        query_env=server.query_env,
        known_url=getattr(next(iter(section.places().values())), "url", None) if section else None,
        keeps_login=bool(kept.system),
        known_tools=[str(each.get("name")) for each in upstream],
        choose=ask_for_operations if server.may_ask else None,
    )
    return kept.added_to(source_from_description(options, config.network() if config else DIRECT))
