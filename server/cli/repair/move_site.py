"""`remit move-site`: follows a WordPress site to another URL."""

from collections.abc import Iterator, Mapping
from dataclasses import asdict
from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from server.cli.options import HomeOption, JsonOption, OperatorOption, acting_operator, with_home, with_installation
from server.cli.output import Output, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed

if TYPE_CHECKING:
    from server.configuration.loader import Config
    from server.configuration.settings import SiteSection
    from server.runtime.installation import Installation
    from server.setup.installing.site_move import Comparison


def register(app: typer.Typer) -> None:
    app.command("move-site")(move_site)


def move_site(
    name: Annotated[str, typer.Argument(help="Name of the site in remit.toml, e.g. blog.")],
    url: Annotated[str, typer.Argument(help="The site's new URL. Remit sends the saved password there.")],
    allow_missing: Annotated[
        bool,
        typer.Option("--allow-missing", help="Move even if some articles were deleted or have another slug there."),
    ] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Follow a WordPress site to its new URL.

    Remit checks the account and its newest articles there, saves the URL, and reloads a running `remit up`. Articles
    keep their history, and agents their access. Unfinished commands continue after another approval.
    """
    from server.cli.setup.wordpress_setup import tested_new_url
    from server.configuration.loader import load_config
    from server.configuration.system_limits import require_known_systems
    from server.setup.installing import site_move

    config = load_config(home)
    require_known_systems([name], config.settings.site)
    former = config.settings.site[name]
    section = site_move.moved_section(former, tested_new_url(config, name, url))
    data = {"site": name, "url": section.url, "public_url": section.public_url, "former_url": former.url}
    if section.url == former.url.rstrip("/"):
        Output(as_json).show(data | {"moved": False}, text_line(f"{name} already uses {section.url}."))
        return

    async def check_and_save(at: Installation) -> tuple[Comparison, dict[str, int | None]]:
        comparison = await site_move.compare_articles(at, name, section)
        if comparison.missing and not allow_missing:
            raise _other_site_error(section.url, comparison)
        commands = await at.store.read(partial(site_move.unfinished_commands, at, name))
        if any(commands.values()):
            acting_operator(at, operator, OperatorVerb.REAUTHORIZE)  # fails before anything is changed
        site_move.save_section(at.config, name, section)
        return comparison, commands

    comparison, commands = with_installation(home, check_and_save)
    # The home is opened again, because the new authorizations must name the new URL's policy.
    continued = with_installation(home, partial(_reload_and_reauthorize, commands, operator, section.url))
    stopped = [each for each in commands if each not in continued]
    notes = [with_home(note, home) for note in _notes(config, section, comparison, continued, stopped)]
    Output(as_json).show(
        data | {"moved": True, "articles": asdict(comparison), "continued": continued, "stopped": stopped},
        text_line(f"{name} now uses {section.url}. Its articles keep their history.", "bold green"),
        *map(text_line, notes),
    )


def _other_site_error(url: str, comparison: Comparison) -> CommandFailed:
    problem = f"{url} lacks these articles under their post IDs and slugs: {', '.join(comparison.missing)}."
    fix = (
        "Nothing was changed. If people deleted or renamed them, add --allow-missing. If the site was rebuilt with "
        "other post IDs, add it to remit.toml under a new name."
    )
    return CommandFailed("site_differs", problem, fix)


async def _reload_and_reauthorize(
    commands: Mapping[str, int | None], operator: str | None, url: str, at: Installation
) -> list[str]:
    from server.cli.run.up_servers import RestartRequests, is_up_running
    from server.operations.history.lookup import saga_of
    from server.operations.repair.reauthorize import reauthorize_command

    if is_up_running(at.config.home):  # first, or its worker would ask for approvals under the former URL's policy
        await RestartRequests(at).force()
    continued = []
    for command_id, until_ms in commands.items():
        if until_ms is None:
            continue
        who = acting_operator(at, operator, OperatorVerb.REAUTHORIZE)
        saga = await saga_of(at, command_id)
        try:
            await reauthorize_command(who, saga, until_ms=until_ms, reason=f"the site moved to {url}", in_window=False)
        except CommandFailed as error:
            Output(as_json=False).note(f"{command_id}: {error.message}")
        else:
            continued.append(command_id)
    return continued


def _notes(
    config: Config, section: SiteSection, comparison: Comparison, continued: list[str], stopped: list[str]
) -> Iterator[str]:
    from server.cli.run.up_servers import is_up_running

    if comparison.edited:
        yield (
            f"Changed since Remit wrote them, perhaps by the move: {', '.join(comparison.edited)}. "
            "An agent must read such an article before it edits it."
        )
    if continued:
        yield (
            f"Unfinished, and in need of another approval unless already published: {', '.join(continued)}. Their "
            "pages, checks and notifications can still use the former URL. To avoid that, have them proposed again."
        )
    if stopped:
        yield f"Not authorized to continue: {', '.join(stopped)}. See `remit why {stopped[0]}`."
    if section.public_url and not section.public_url.startswith(section.url):
        yield f"Readers are expected at {section.public_url}. If that is wrong, change public_url in remit.toml."
    if section.cloudflare is not None:
        yield "If the new URL is in another Cloudflare zone, change the zone and its token in remit.toml."
    if section.max_run_s is not None:
        yield f"If the hosting has changed, check that it still ends requests within max_run_s ({section.max_run_s:g})."
    if config.uses_postgresql or not is_up_running(config.home):
        yield "Restart any gateway, worker or console that runs without `remit up`. Other hosts need the new URL too."
