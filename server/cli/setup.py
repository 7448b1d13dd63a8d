"""`init`, `upgrade`, `migrate`, `version`: a home and what is installed."""

from __future__ import annotations

import asyncio
import shlex
from importlib import metadata
from typing import Annotated

import typer

from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, fields, line, table
from server.exits import CommandFailed, Exit


def register(app: typer.Typer) -> None:
    """Add these commands."""
    app.command("init")(init)
    app.command("upgrade")(upgrade)
    app.command("migrate")(migrate)
    app.command("version")(version)


def init(
    home: HomeOption = None,
    tenant: Annotated[str, typer.Option("--tenant", help="Name of the organisation; part of every key.")] = "local",
    operator: Annotated[str | None, typer.Option("--operator", help="Your name as an operator.")] = None,
    as_json: JsonOption = False,
) -> None:
    """Make a home that works at once against the sandbox."""
    from capabilities.identifiers import is_segment
    from server.admin.init_home import HomeExists, HomeUnusable, create_home
    from server.app import SystemClock, Ulids
    from server.configuration.loader import CONFIG_NAME, find_home

    if not all(is_segment(name) for name in (tenant, operator or "x")):
        fix = "Use 1 to 64 characters out of a-z, 0-9, '.', '_' and '-', the first a letter or digit."
        raise CommandFailed("invalid_name", "The tenant's or operator's name is not usable.", fix, Exit.USAGE)
    folder = find_home(home)
    try:
        made = create_home(folder, clock=SystemClock(), ids=Ulids(), tenant=tenant, operator=operator)
    except HomeExists:
        fix = "Name another folder with --home, or remove this one if you are sure. Nothing was touched."
        raise CommandFailed("home_exists", f"{folder} is there already and not empty.", fix) from None
    except HomeUnusable as error:
        fix = "Make room there and let this user write to the folder above it, or name another with --home."
        raise CommandFailed("home_unusable", f"{folder} cannot be made: {error}.", fix) from None
    data = {
        "home": str(made.home),
        "installation_id": made.installation_id,
        "tenant": made.tenant,
        "operator": made.operator,
        "operator_key": str(made.operator_key),
        "issuer_key": str(made.issuer_key),
        "config": str(made.home / CONFIG_NAME),
    }
    at = shlex.quote(str(made.home))
    Output(as_json).show(
        data,
        line(f"Made {made.home}. It works at once against the sandbox.", "bold green"),
        fields([(name.replace("_", " "), value) for name, value in data.items() if name != "home"]),
        line(
            f"\nNext:\n  remit serve --http --home {at}\n"
            "and, while that runs, for your agent's host (claude-code, claude-desktop, cursor, vscode, inspector):\n"
            f"  remit token issue --agent writer --for claude-code --home {at}\n"
            f"What agents propose you see and decide in a browser: remit console --home {at}\n"
            f'For real systems fill in the lines marked "real:" in {CONFIG_NAME}.'
        ),
    )


def upgrade(
    check: Annotated[bool, typer.Option("--check", help="Look whether this release may take the place.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Look whether this release may replace the one that runs. Which unfinished commands can it finish? Changes
    nothing, and the release that is there may go on working. Exit code 1: some would be stranded."""
    from server.admin.upgrade import outlook
    from server.configuration.loader import load_config

    if not check:
        fix = "Install the new release beside the one that runs, and let it look: `remit upgrade --check`."
        raise CommandFailed("usage", "Remit does not replace itself.", fix, Exit.USAGE)
    found = asyncio.run(outlook(load_config(home)))
    rows = [
        (
            f"{name} v{version}",
            len(ids),
            "finishes them" if (name, version) not in found.stranded else "CANNOT FINISH THEM",
        )
        for (name, version), ids in sorted(found.unfinished.items())
    ]
    shown = [table(["definition", "unfinished", f"release {installed()}"], rows)] if rows else []
    verdict = "This release can take the place." if found.ok else "This release would strand commands."
    verdict = verdict if found.opens else "This release cannot open the journal."
    count = sum(map(len, found.unfinished.values()))
    Output(as_json).show(
        {"release": installed(), **found.document()},
        *shown,
        *(line(f"{name} v{version}: {', '.join(ids)}") for (name, version), ids in sorted(found.stranded.items())),
        line(f"{verdict} Unfinished commands: {count}.", "bold"),
        *(line(f"→ {fix}") for fix in found.fixes),
    )
    raise typer.Exit(Exit.OK if found.ok else Exit.FAILED)


def migrate(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Bring the database to this release's schema. Archives, too; and the customer's own tables are made where they
    are missing."""
    from execution.store.migrate import check
    from execution.store.migrate import migrate as bring
    from server.configuration.loader import load_config
    from server.intents.ports import make_tables
    from server.jobs.archive import folder

    config = load_config(home)
    archives = sorted(folder(config).glob("*.db"))
    for file in (config.database, *archives):
        check(file)  # whole or not at all: an old release cannot open what was brought to the new schema
    before, after = bring(config.database)
    for archive in archives:
        bring(archive)
    make_tables(config)
    text = "The database is up to date." if before == after else f"The database went from {before} to {after}."
    Output(as_json).show({"before": before, "after": after}, line(text))


def version(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Which release this is, and where it lies."""
    found = installed()
    place = str(metadata.distribution("remit").locate_file(""))
    Output(as_json).show({"version": found, "location": place}, line(f"remit {found} ({place})"))


def installed() -> str:
    """The release."""
    return metadata.version("remit")
