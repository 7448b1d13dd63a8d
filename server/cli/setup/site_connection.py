"""Connects a WordPress site to a new or existing home. Nothing is saved until every answer has been checked."""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.http.network import DIRECT, NetworkSettings
from adapters.wordpress.plugin.archive import write_archive
from server.cli.output import Output
from server.cli.setup import wordpress_setup
from server.cli.setup.public_archive import confirm_public_archive
from server.cli.setup.site_options import SiteOptions, table_changes, with_answers
from server.cli.setup.site_report import SiteReport
from server.cli.setup.site_upkeep import can_add_upkeep
from server.configuration.loader import Config, load_config
from server.configuration.settings import Settings, SiteSection
from server.configuration.system_limits import known_systems, require_unused_name
from server.exits import CommandFailed, ExitCode
from server.setup.installing.init_home import WordPressAccount
from server.setup.installing.site_changes import TableChange, save_changes

_DEFAULT_NAME: Final = "blog"


@dataclass(frozen=True, slots=True, kw_only=True)
class SiteRequest:
    """The options of `remit init` that describe a site."""

    url: str
    name: str | None
    user: str | None
    password_file: Path | None
    network: NetworkSettings
    read_drafts: bool | None
    options: SiteOptions

    @property
    def is_scripted(self) -> bool:
        return bool(self.user and self.password_file)


def new_account(request: SiteRequest, output: Output) -> WordPressAccount:
    """Ask for the account of a site that is not configured yet, and test it. Raises CommandFailed."""
    account = wordpress_setup.tested_account(
        request.url, request.name or _DEFAULT_NAME, request.user, request.password_file, request.network, output
    )
    if not request.is_scripted and request.read_drafts is None:
        output.note("The account works. To answer no to the optional questions that follow, press Enter.")
    return wordpress_setup.with_drafts_choice(account, request.read_drafts, ask=not request.is_scripted)


def chosen_changes(
    request: SiteRequest, account: WordPressAccount, current: Settings | None, output: Output, *, local_journal: bool
) -> list[TableChange]:
    """Return the optional settings that the options or a dialogue choose. Raises CommandFailed."""
    can_ask = wordpress_setup.can_ask(output)
    options = request.options
    if can_ask and not request.is_scripted:
        options = with_answers(options, local_journal=local_journal, offers_upkeep=can_add_upkeep(account, current))
    changes = table_changes(options, account, current, local_journal=local_journal, can_ask=can_ask)
    confirm_public_archive(changes, current, request.network, can_ask=can_ask)
    return changes


def save_site(home: Path, account: WordPressAccount, changes: list[TableChange]) -> SiteReport:
    """Save the changes, create the tables that they need, and write the plugin's zip file."""
    if changes:
        save_changes(home, changes)
    config = load_config(home)
    if any(change.path[0] in ("monitoring", "publications") for change in changes):
        from server.intents.ports import make_tables

        make_tables(config)
    return SiteReport(account, config.settings, write_archive(home / "wordpress"))


def connect_to_home(config: Config, request: SiteRequest, output: Output) -> SiteReport:
    """Add the site to an existing home, or examine a configured site again. Raises CommandFailed."""
    if request.network not in (DIRECT, config.network()):
        problem = "--proxy and --ca would affect every system of this existing home."
        raise CommandFailed(ErrorCode.USAGE, problem, "Set them under [network] in remit.toml.", ExitCode.USAGE)
    url = wordpress_setup.locate_site(request.url, config.network())
    name = _site_name(config.settings, request.name, url)
    request = replace(request, url=url, name=name, network=config.network())
    if name in config.settings.site:
        account, change = _update_site(config, name, request, output)
    else:
        account = new_account(request, output)
        change = TableChange(("site", name), account.settings(), {"password": account.password})
    more = chosen_changes(request, account, config.settings, output, local_journal=not config.uses_postgresql)
    return save_site(config.home, account, [change, *more])


def _site_name(settings: Settings, given: str | None, url: str) -> str:
    """A name keeps its URL, because the journal's post IDs belong to that site."""
    same = [name for name, site in settings.site.items() if site.url.rstrip("/") == url]
    name = given or next(iter(same), _DEFAULT_NAME)
    if name in settings.site and name not in same:
        fix = f"Name the new site with --site NAME. If the site has moved, run `remit move-site {name} {url}`."
        raise CommandFailed("name_taken", f'The site "{name}" of this home is {settings.site[name].url}.', fix)
    if name not in settings.site:
        require_unused_name(name, known_systems(settings), "Name the new site with --site NAME.")
    return name


def _update_site(
    config: Config, name: str, request: SiteRequest, output: Output
) -> tuple[WordPressAccount, TableChange]:
    section = config.settings.site[name]
    if request.user or request.password_file:
        user = request.user or section.user
        account = wordpress_setup.tested_account(
            request.url, name, user, request.password_file, request.network, output
        )
        secrets = {"password": account.password}
    else:
        account = wordpress_setup.tested_saved_account(config, name)
        secrets = {}
    return account, TableChange(("site", name), _changed_values(section, account, request.read_drafts), secrets)


def _changed_values(section: SiteSection, account: WordPressAccount, read_drafts: bool | None) -> dict[str, Any]:
    values: dict[str, Any] = {"user": account.user, "own_posts_only": account.own_posts_only}
    if read_drafts is not None:
        values["read_drafts"] = read_drafts
    # A strategy in the file is the operator's choice: a database with several writers needs "slug".
    if account.site.plugin and "key_strategy" not in section.model_fields_set:
        values["key_strategy"] = "plugin"
    return {key: value for key, value in values.items() if value != getattr(section, key)}
