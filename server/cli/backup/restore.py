"""`remit restore`: makes a home from a backup, and says what is left to do."""

import os
from pathlib import Path
from typing import Annotated, Any, Final

import typer

from server.cli.backup.interruption import cleaning_up_on_sigterm
from server.cli.backup.journal_check import JournalCheck
from server.cli.journal.settling import FREEZE_STEPS
from server.cli.options import HomeOption, JsonOption, with_home, with_installation
from server.cli.output import Output, pluralize, text_line
from server.exits import CommandFailed

_MIGRATE_STEP: Final = (
    "\nThe backup is of an earlier release. Follow the notes of `remit upgrade --check`, and run `remit migrate`."
)
_LOAD_STEPS: Final = (
    "\nThis home has a copy of its PostgreSQL journal, which `remit verify` can check. It does not start yet.",
    "If the journal is lost, create an empty database and run `remit move-to-postgresql URL`.",
    "If the journal has survived, restore again with --replace --home-only.",
)


def restore(
    file: Annotated[Path, typer.Argument(help="A file that `remit backup` wrote.")],
    replace: Annotated[bool, typer.Option("--replace", help="Move an existing home aside and take its place.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
    identity: Annotated[
        Path | None, typer.Option("--identity", help="A file with the recovery key, or another private age or SSH key.")
    ] = None,
    home_only: Annotated[
        bool, typer.Option("--home-only", help="Keep the journal that has survived, and restore only the other files.")
    ] = False,
) -> None:
    """Check a backup and make a home from it.

    A restored journal sends nothing until you have confirmed what happened after the backup.
    """
    from server.configuration.loader import existing_home
    from server.operations.people.carry_over import carry_over
    from server.setup.backup import backup as _backup

    folder, check = existing_home(home), JournalCheck("Nothing was restored. Use another backup.")
    with cleaning_up_on_sigterm():
        manifest, previous = _backup.restore(
            file.expanduser(),
            folder,
            check,
            replace=replace,
            prepare=carry_over,
            identity=identity.expanduser() if identity else None,
            home_only=home_only,
        )
    access, about_access = _finish_access(folder)
    missing = [path for path in manifest.to_provide if not os.path.exists(path)]
    needs_loading = _needs_loading(folder)
    steps = list(about_access)
    if check.is_of_earlier_release and not home_only:
        steps.append(_MIGRATE_STEP)
    if needs_loading:
        steps += _LOAD_STEPS
    else:
        steps += [*_confirmation_steps(access), *_journal_steps(folder, home_only=home_only)]
    if previous is None:
        when = "start Remit" if home_only else "lift the freeze"
        steps.append(f"Before you {when}, set again any limit that agents or systems got after the backup.")
        steps.append("If this folder is new, also run `remit up --for CLIENT --install` for each MCP client.")
    if not (access["people_unconfirmed"] or needs_loading or home_only):
        steps += _sign_in_steps(folder)
    data = {"home": folder, "created_at": manifest.created_at, "commands": check.commands}
    Output(as_json).show(
        data | {"previous_home": previous, "to_provide": missing, "needs_loading": needs_loading, **access},
        text_line(f"Restored the backup of {manifest.created_at} to {folder}. {check.summary}", "bold green"),
        *([text_line(f"The previous home is now {previous}. Do not start it again.")] if previous else []),
        *(text_line(f"Provide {path}: the home needs it, and it is not in the backup.", "yellow") for path in missing),
        *(text_line(with_home(step, folder)) for step in steps),
    )


def _needs_loading(home: Path) -> bool:
    from server.configuration.loader import JOURNAL_COPY_MARKER

    return (home / JOURNAL_COPY_MARKER).exists()


def _has_live_journal(home: Path) -> bool:
    """Whether opening the home would open a PostgreSQL journal, which a restore never does."""
    from server.configuration.loader import POSTGRESQL_MARKER

    return (home / POSTGRESQL_MARKER).exists() and not _needs_loading(home)


def _confirmation_steps(access: dict[str, Any]) -> list[str]:
    if not access["people_unconfirmed"]:
        return []
    return [
        "\nThe backup may list people and passkeys that were removed later, so nobody has access yet.",
        "First run `remit people confirm-restore`.",
    ]


def _journal_steps(home: Path, *, home_only: bool) -> list[str]:
    if not home_only:
        return list(FREEZE_STEPS)
    steps = ["\nThe journal was kept. Settings, keys and secrets are as in the backup, so repeat your later changes."]
    if not _has_live_journal(home):
        steps.append("Run `remit confirm-move`, because the journal is in a new file.")
    return [*steps, "Run `remit doctor`, which names missing archives and secrets that no longer work."]


def _sign_in_steps(home: Path) -> list[str]:
    from server.configuration.loader import ConfigError, load_settings_as_written
    from server.operations.people.restored_access import sign_in_steps

    try:
        return sign_in_steps(load_settings_as_written(home))
    except ConfigError:  # the backup is of a later release
        return []


def _finish_access(home: Path) -> tuple[dict[str, Any], list[str]]:
    """End in the journal what ended after the backup. Return the result as JSON data and as text."""
    from execution.store.errors import StoreError
    from server.configuration.loader import ConfigError, load_config
    from server.configuration.restored_people import is_unconfirmed
    from server.operations.people.restored_access import finish_restore, load_pending
    from server.setup.installing.auto_migration import migrate_if_needed

    if not is_unconfirmed(home):
        return {"people_unconfirmed": False, "removed_people": [], "removed_bots": [], "differing_systems": []}, []
    pending, lines = load_pending(home), []
    try:
        if not _has_live_journal(home):  # otherwise `remit people confirm-restore` does it
            migrate_if_needed(load_config(home))
            with_installation(home, finish_restore, urgent=True)
    except (CommandFailed, ConfigError, StoreError) as error:
        lines.append(f"The journal could not be opened yet: {error}")
    if names := pending.removed_names():
        lines.append(f"Removed after the backup, and still removed: {', '.join(names)}.")
    if bots := sorted(pending.removed_bots):
        lines.append(f"Bots removed after the backup, whose proposals stay cancelled: {', '.join(bots)}.")
    if pending.differing_systems:
        lines.append(
            f"Check these systems before you lift the freeze: {', '.join(pending.differing_systems)}. They were "
            "changed or removed after the backup, and their restored settings may give agents wider access."
        )
    if changed := [name for name in (*pending.changed, *pending.limited_systems) if name not in names]:
        lines.append(f"Access is as in the previous home, and not as in the backup, for: {', '.join(changed)}.")
    if revoked := pending.ended.revocations:
        lines.append(f"Kept {pluralize(len(revoked), 'later revocation')}.")
    data = {
        "people_unconfirmed": is_unconfirmed(home),
        "removed_people": names,
        "removed_bots": bots,
        "differing_systems": pending.differing_systems,
    }
    return data, lines
