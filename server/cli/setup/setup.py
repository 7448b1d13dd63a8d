"""`remit init`, `upgrade` and `migrate`: creates and upgrades a Remit home."""

import asyncio
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from server.cli import next_steps
from server.cli.help_text import with_sections
from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, render_fields, render_table, text_line
from server.cli.setup.new_home import home_for_real_system, warn_if_in_checkout
from server.cli.version import installed_version
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.cli.setup.notes_report import NotesReport
    from server.cli.setup.site_connection import SiteRequest
    from server.cli.setup.site_report import SiteReport
    from server.configuration.loader import Config
    from server.runtime.installation import Installation
    from server.setup.installing.earlier_rules import EarlierRule
    from server.setup.installing.init_home import NewHome
    from server.setup.installing.upgrade import UpgradeCheck

_ReadDraftsOption = Annotated[
    bool | None,
    typer.Option("--read-drafts/--no-read-drafts", help="Let agents see drafts and scheduled posts (default: ask)."),
]
_UpkeepOption = Annotated[
    bool, typer.Option("--upkeep", help="Add tools for comments, categories, tags and redirects. Needs the plugin.")
]
_GithubOption = Annotated[
    str | None, typer.Option("--github", metavar="OWNER/NAME", help="Archive articles in this GitHub repository.")
]
_GithubTokenOption = Annotated[
    Path | None, typer.Option("--github-token-file", help="File with GitHub's token (default: ask).")
]
_CloudflareOption = Annotated[
    str | None,
    typer.Option(
        "--cloudflare", metavar="ZONE", help="Purge the article from the cache of the Cloudflare zone with this ID."
    ),
]
_CloudflareTokenOption = Annotated[
    Path | None, typer.Option("--cloudflare-token-file", help="File with Cloudflare's token (default: ask).")
]
_MonitorOption = Annotated[bool, typer.Option("--monitor", help="Check regularly that published pages are up.")]
_RecordOption = Annotated[bool, typer.Option("--record", help="Record publications in a SQLite file in the home.")]
_RequireOption = Annotated[
    list[str] | None, typer.Option("--require", metavar="FIELD", help="Field that every article needs. Repeatable.")
]
_ImageHostOption = Annotated[
    list[str] | None, typer.Option("--image-host", metavar="HOST", help="Host to download pictures from. Repeatable.")
]
_PostTypeOption = Annotated[
    list[str] | None,
    typer.Option("--post-type", metavar="NAME", help="Custom post type that agents may use. Repeatable."),
]
_CustomFieldOption = Annotated[
    list[str] | None,
    typer.Option("--custom-field", metavar="KEY", help="Custom field that agents may set. Repeatable."),
]
_INIT_SECTIONS: Final = {
    "A WordPress site": "--wordpress --user --password-file --site --proxy --ca",
    "What agents may do on the site": "--read-drafts --upkeep --require --image-host --post-type --custom-field",
    "Further steps": ("--github --github-token-file --cloudflare --cloudflare-token-file --monitor --record"),
    "Your own intent": "--intent --set",
}


def register(app: typer.Typer) -> None:
    app.command("init", cls=with_sections(_INIT_SECTIONS))(init)
    app.command("upgrade")(upgrade)
    app.command("migrate")(migrate)


def init(
    home: HomeOption = None,
    tenant: Annotated[
        str,
        typer.Option("--tenant", help="Name of your organization. It becomes part of each command's idempotency key."),
    ] = "local",
    operator: Annotated[str | None, typer.Option("--operator", help="Name of the first administrator (you).")] = None,
    as_json: JsonOption = False,
    wordpress: Annotated[
        str | None, typer.Option("--wordpress", metavar="URL", help="Connect this site instead of the sandbox.")
    ] = None,
    user: Annotated[str | None, typer.Option("--user", help="WordPress user name (default: ask).")] = None,
    password_file: Annotated[
        Path | None,
        typer.Option("--password-file", help="File with the application password, or - for stdin (default: ask)."),
    ] = None,
    site: Annotated[
        str | None, typer.Option("--site", help="Name that agents use for the site (default: blog).")
    ] = None,
    proxy: Annotated[str | None, typer.Option("--proxy", help="HTTP proxy through which to reach the site.")] = None,
    ca: Annotated[Path | None, typer.Option("--ca", help="Additional certificates to trust (PEM).")] = None,
    intent: Annotated[
        Path | None, typer.Option("--intent", help="Enable this intent file instead of the sandbox.")
    ] = None,
    settings: Annotated[
        list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="Setting of that intent. Repeatable.")
    ] = None,
    read_drafts: _ReadDraftsOption = None,
    upkeep: _UpkeepOption = False,
    github: _GithubOption = None,
    github_token_file: _GithubTokenOption = None,
    cloudflare: _CloudflareOption = None,
    cloudflare_token_file: _CloudflareTokenOption = None,
    monitor: _MonitorOption = False,
    record: _RecordOption = False,
    require: _RequireOption = None,
    image_hosts: _ImageHostOption = None,
    post_types: _PostTypeOption = None,
    custom_fields: _CustomFieldOption = None,
) -> None:
    """Create a Remit home for your WordPress site or the sandbox.

    The home is the folder with Remit's settings, keys and journal. Without --wordpress or --intent, it uses the
    sandbox: fake services on this machine, with ./remit-home as its home. A new home with a real system is
    ~/.local/share/remit/home. In an existing home, --wordpress adds the site or updates its settings.

    For a database, a cluster, an API or an MCP server, run `remit wrap` instead, which also creates a home.

    The journal is a SQLite file in the home. To keep it in PostgreSQL, set REMIT_DATABASE_URL.
    """
    from capabilities.identifiers import is_segment
    from server.cli.setup.site_connection import SiteRequest
    from server.cli.setup.site_options import SiteOptions
    from server.cli.setup.wordpress_setup import network_from_options
    from server.configuration.loader import CONFIG_NAME, find_home

    if not all(is_segment(name) for name in (tenant, operator or "x", site or "x")):
        fix = "Use 1 to 64 characters from a-z, 0-9, '.', '_' and '-', starting with a letter or digit."
        raise CommandFailed("invalid_name", "The --tenant, --operator or --site name is invalid.", fix, ExitCode.USAGE)
    if wordpress is None and (user or password_file or site or proxy or ca or read_drafts):
        message = "--user, --password-file, --site, --proxy, --ca and --read-drafts describe a WordPress site."
        raise CommandFailed(ErrorCode.USAGE, message, "Add --wordpress URL.", ExitCode.USAGE)
    options = SiteOptions(
        upkeep=upkeep,
        github=github,
        github_token_file=github_token_file,
        cloudflare=cloudflare,
        cloudflare_token_file=cloudflare_token_file,
        monitor=monitor,
        record=record,
        require=require or (),
        image_hosts=image_hosts or (),
        post_types=post_types or (),
        custom_fields=custom_fields or (),
    )
    request = None
    if wordpress is not None:
        request = SiteRequest(
            url=wordpress,
            name=site,
            user=user,
            password_file=password_file,
            network=network_from_options(proxy, ca),
            read_drafts=read_drafts,
            options=options,
        )
    elif options != SiteOptions():
        raise CommandFailed(
            ErrorCode.USAGE, "These options need a WordPress site.", "Add --wordpress URL.", ExitCode.USAGE
        )
    folder = home_for_real_system(home, partial(_has_site, wordpress)) if request or intent else find_home(home)
    if request and not (intent or settings) and (folder / CONFIG_NAME).exists():
        _update_home(home, tenant, operator, request, Output(as_json))
    else:
        _create_home(home, folder, tenant, operator, request, Output(as_json), intent, settings or [])


def _has_site(url: str | None, config: Config) -> bool:
    """The URL may have been typed without its scheme."""
    addresses = {site.url.partition("://")[2].rstrip("/") for site in config.settings.site.values()}
    return url is not None and url.rpartition("://")[2].rstrip("/") in addresses


def _update_home(home: Path | None, tenant: str, operator: str | None, request: SiteRequest, output: Output) -> None:
    from server.cli.setup.site_connection import connect_to_home
    from server.configuration.loader import load_config
    from server.setup.installing.init_home import TENANT_DEFAULT

    config = load_config(home)
    before = config.settings
    if tenant not in (TENANT_DEFAULT, before.gateway.tenant) or operator not in (None, *before.operator):
        fix = "Nothing was changed. Leave out --tenant and --operator, or create another home with --home DIR."
        raise CommandFailed("home_exists", f"{config.home} already exists, with another tenant or operator.", fix)
    report = connect_to_home(config, request, output)
    account = report.account
    is_changed = report.settings != before
    result = f"Updated {config.home}." if is_changed else f"The settings in {config.home} are unchanged."
    output.show(
        {"home": str(config.home), "changed": is_changed, **report.data()},
        text_line(f"{result} {account.user} can publish on {account.site.url}.", "bold green"),
        render_fields(report.rows().items()),
    )
    _print_advice(report, output)
    if output.as_json:
        return
    if not before.team.is_shared and not _has_agent(config):  # the usual case after the plugin was installed
        _print_steps(next_steps.for_site(account.name, _home_option(home)))
    elif is_changed:
        known = before.site.get(account.name)
        keeps_access = known is not None and request.read_drafts in (None, known.read_drafts)
        command = "remit up" if keeps_access else "remit up --new-access"
        _print_steps(["Next, restart Remit:", f"  {command}{_home_option(home)}"])


def _has_agent(config: Config) -> bool:
    """Whether a bot, a token or a start of Remit has ever given an agent access."""
    from execution.store.access import authority
    from execution.store.errors import StoreError
    from server.cli.options import with_installation

    async def has_access(at: Installation) -> bool:
        return bool(await at.store.read(lambda conn: authority.list_decisions(conn, at.tenant, limit=1)))

    try:
        return with_installation(config.home, has_access, urgent=True)
    except StoreError, CommandFailed:  # the site is saved, so only the advice is at stake
        return True


def _print_steps(lines: list[str]) -> None:
    print("", *lines, sep="\n")


def _print_advice(report: SiteReport | None, output: Output) -> None:
    if report and not output.as_json:
        for advice in report.advice():  # not wrapped, so that paths and URLs can be copied
            print(f"\n{advice}")


def _home_option(home: Path | None) -> str:
    from server.configuration.loader import find_home

    return f" --home {shlex.quote(str(find_home(home)))}" if home else ""


def _create_home(
    home: Path | None,
    folder: Path,
    tenant: str,
    operator: str | None,
    request: SiteRequest | None,
    output: Output,
    intent: Path | None,
    settings: list[str],
) -> None:
    from server.cli.setup.site_connection import chosen_changes, new_account, save_site
    from server.configuration.loader import _remember_home, database_from_environment
    from server.machine import SystemClock, UlidGenerator
    from server.setup.installing.init_home import check_unused, create_home

    section = _intent_section(intent, settings)
    database = database_from_environment()
    account = None
    changes = []
    with _explain_creation_errors(folder):
        check_unused(folder)
        if request is not None:
            account = new_account(request, output)
            changes = chosen_changes(request, account, None, output, local_journal=database is None)
        made = create_home(
            folder,
            clock=SystemClock(),
            ids=UlidGenerator(),
            tenant=tenant,
            operator=operator,
            database=database,
            wordpress=account,
            sandbox=intent is None,
        )
    _remember_home(folder)
    if request or intent:
        warn_if_in_checkout(folder)
    report = save_site(folder, account, changes) if account else None
    if section:
        with (folder / "remit.toml").open("a", encoding="utf-8") as config:
            config.write(f"\n{section}")
    _show_home(made, report, output, _home_option(home), intent)


def create_bare_home(folder: Path) -> None:
    """Create a home without WordPress or the sandbox. Raises CommandFailed."""
    from server.cli.setup.first_operator import chosen_first_operator
    from server.configuration.loader import _remember_home, database_from_environment
    from server.machine import SystemClock, UlidGenerator
    from server.setup.installing.init_home import create_home

    with _explain_creation_errors(folder):
        create_home(
            folder,
            clock=SystemClock(),
            ids=UlidGenerator(),
            operator=chosen_first_operator(),
            database=database_from_environment(),
            sandbox=False,
        )
    _remember_home(folder)
    warn_if_in_checkout(folder)


def _intent_section(file: Path | None, settings: list[str]) -> str:
    """Validate the intent's file and settings, and return the lines of remit.toml that enable it."""
    if file is None:
        if settings:
            raise CommandFailed(
                ErrorCode.USAGE, "--set gives the settings of an intent.", "Add --intent FILE.", ExitCode.USAGE
            )
        return ""
    from server.setup.wrapping.install import intent_section

    return intent_section(file.absolute(), settings)


@contextmanager
def _explain_creation_errors(folder: Path) -> Iterator[None]:
    from server.setup.installing.init_home import HomeExists, HomeUnusable

    try:
        yield
    except HomeExists:
        fix = "Nothing was changed. Choose another directory with --home."
        if (folder / "remit.toml").exists():
            fix = "Nothing was changed. Start this home with `remit up`, or create another with --home DIR."
        raise CommandFailed("home_exists", f"{folder} already exists and is not empty.", fix) from None
    except HomeUnusable as error:
        fix = (
            "Check the free disk space and the parent directory's permissions, or choose another directory with --home."
        )
        raise CommandFailed("home_unusable", f"Cannot create {folder}: {error}.", fix) from None


def _show_home(made: NewHome, report: SiteReport | None, output: Output, home_option: str, intent: Path | None) -> None:
    from server.configuration.loader import CONFIG_NAME

    data: dict[str, Any] = {
        "home": str(made.home),
        "installation_id": made.installation_id,
        "tenant": made.tenant,
        "operator": made.operator,
        "operator_key": str(made.operator_key),
        "issuer_key": str(made.issuer_key),
        "journal": made.journal,
        "config": str(made.home / CONFIG_NAME),
    }
    ready = (
        f"It serves the intent in {intent}." if intent else "It is ready to use with the sandbox (local fake services)."
    )
    rows = {name.replace("_", " "): data[name] for name in ("operator", "operator_key", "config", "journal")}
    if report is not None:
        ready = f"{report.account.user} can publish on {report.account.site.url}."
        data |= report.data()
        rows = report.rows() | rows
    output.show(data, text_line(f"Created {made.home}. {ready}", "bold green"), render_fields(rows.items()))
    _print_advice(report, output)
    if output.as_json:
        return
    if report is None:
        _print_steps(next_steps.for_chat(home_option))
    else:
        _print_steps(next_steps.for_site(report.account.name, home_option))


def upgrade(
    check: Annotated[bool, typer.Option("--check", help="Check the journal, and print this home's notes.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
    from_release: Annotated[
        str | None,
        typer.Option("--from", metavar="RELEASE", help="Print the notes for an upgrade from this release."),
    ] = None,
    every_note: Annotated[
        bool, typer.Option("--all", help="Print the notes for every system, and without --from for every release.")
    ] = False,
) -> None:
    """Check whether it is safe to upgrade to this release.

    Changes nothing, so the old release can keep running. Prints the upgrade notes that apply to the home, and exits
    with 1 if this release cannot open the journal or cannot finish some commands. --from and --all also work after the
    upgrade, without --check, and without a home.
    """
    from execution.store.errors import StoreError
    from server.cli.setup import notes_report
    from server.configuration.loader import ConfigError, load_config
    from server.setup.installing.earlier_rules import rules_with_triggers
    from server.setup.installing.upgrade import check_upgrade

    output, asks_for_notes = Output(as_json), from_release is not None or every_note
    if not check and not asks_for_notes:
        fix = "Install the new release in a separate environment, then run `remit upgrade --check` from it."
        raise CommandFailed(
            ErrorCode.USAGE, "This command only checks an upgrade; it does not install one.", fix, ExitCode.USAGE
        )
    notes_report.check_release(from_release)
    if not check or (asks_for_notes and notes_report.has_no_home(home)):
        notes = notes_report.choose_notes(notes_report.readable_config(home), None, from_release, every_note=every_note)
        output.show({"release": installed_version(), **notes.document()}, *notes.lines())
        if check:
            output.note("No home was found, so no journal was checked.")
        return
    try:
        config = load_config(home)
        found = asyncio.run(check_upgrade(config))
        rules = asyncio.run(rules_with_triggers(config)) if found.can_open_journal else []
    except ConfigError, StoreError:
        output.note("The check could not be made. `remit upgrade --from RELEASE` prints the upgrade notes without it.")
        raise
    notes = notes_report.choose_notes(config, found.schema, from_release, every_note=every_note)
    _show_upgrade_check(found, rules, notes, output)
    raise typer.Exit(ExitCode.OK if found.ok else ExitCode.FAILED)


def _show_upgrade_check(found: UpgradeCheck, rules: list[EarlierRule], notes: NotesReport, output: Output) -> None:
    """The verdict comes last, so that it stays on the screen however many notes there are."""
    rows = [
        (
            f"{name} v{version}",
            len(ids),
            "supported" if (name, version) not in found.unfinishable_commands else "NOT SUPPORTED",
        )
        for (name, version), ids in sorted(found.unfinished.items())
    ]
    shown = [render_table(["definition", "unfinished", f"release {installed_version()}"], rows)] if rows else []
    verdict = "It is safe to upgrade to this release." if found.ok else "This release cannot finish some commands."
    if found.ok and found.precautions:
        verdict = "Deal with some waiting commands before you upgrade."
    verdict = verdict if found.can_open_journal else "This release cannot open the journal."
    count = sum(map(len, found.unfinished.values()))
    reminder = [text_line("→ Read the upgrade notes above.")] if notes.sections else []
    named = [{"name": each.name, "system": each.system, "trigger_tables": each.tables} for each in rules]
    output.show(
        {"release": installed_version(), **found.document(), "rules": named, **notes.document()},
        *notes.lines(),
        *([text_line("")] if notes.sections else []),
        *shown,
        *(
            text_line(f"{name} v{version}: {', '.join(ids)}")
            for (name, version), ids in sorted(found.unfinishable_commands.items())
        ),
        text_line(f"{verdict} Unfinished commands: {count}.", "bold"),
        *reminder,
        *(text_line(f"→ {each.advice}") for each in rules),
        *(text_line(f"→ {fix}") for fix in found.required_operator_steps),
    )


def migrate(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Migrate the database to this release's schema.

    Also migrates archives and creates missing tables in your business database. It first names running workers of an
    earlier release, and commands that this release cannot finish. In a terminal it then asks before it migrates.
    """
    from execution.store.migrate import check_migratable
    from execution.store.migrate import migrate as bring
    from server.cli.setup.old_workers import confirm_if_workers_run
    from server.cli.setup.stranded_commands import confirm_if_commands_cannot_finish
    from server.configuration.loader import load_config
    from server.intents.ports import make_tables
    from server.jobs.journal.archive import archive_folder
    from server.runtime.connections.journal import check_switch
    from server.setup.installing.earlier_rules import keep_trigger_tables
    from server.setup.installing.upgrade_notes.announcement import announce_migration

    config = load_config(home)
    asyncio.run(check_switch(config))
    archives = sorted(archive_folder(config).glob("*.db"))
    for file in (config.journal, *archives):
        check_migratable(file)  # check every file first: the old release cannot open a partly migrated home
    confirm_if_commands_cannot_finish(config)
    confirm_if_workers_run(config)
    before, after = bring(config.journal)
    announce_migration(config.home, before)
    for archive in archives:
        bring(archive)
    make_tables(config)
    if before not in (None, after):
        keep_trigger_tables(config)
    text = (
        "The database is up to date." if before == after else f"Migrated the database from schema {before} to {after}."
    )
    Output(as_json).show({"before": before, "after": after}, text_line(text))
