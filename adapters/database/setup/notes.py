"""What setup says about the tables that agents get, what is left out, masks and personal data."""

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from adapters.database.privacy.column_types import Types
from adapters.database.privacy.secret_names import looks_personal
from adapters.database.rows.display import list_first
from adapters.database.settings import MARKER_TABLE, Settings
from adapters.database.setup.leave_out import all_names, shown_tables
from adapters.database.setup.plan import SetupError
from adapters.database.setup.renames import Rename
from adapters.database.setup.sampling import Sampling
from adapters.database.setup.survey import Relation
from remit import Secrecy, plural

_NAMES_MAX: Final = 8


def privacy_notes(settings: Settings, types: Types) -> list[str]:
    """Name the masks, and the readable columns that the operator should think about."""
    start = 0 if settings.location.has_schemas else 1
    readable = [
        ((*table, column), type_name)
        for table in sorted(types)
        for column, type_name in types[table].items()
        if table[1] != MARKER_TABLE and not settings.hides(*table, column)
    ]
    notes = []
    if masked := name_list(entry.split(".", start)[-1] for entry in settings.mask):
        notes.append(
            f"Masked: {masked}. Agents read a pseudonym, and approvers see the value. A mask does not hide which rows "
            "have equal values, or copies of a value in other columns. To show one, use --include NAME."
        )
    if personal := [".".join(name[start:]) for name, type_name in readable if looks_personal(name[2], type_name)]:
        notes.append(
            f"These look like personal data, and agents can read them: {name_list(personal)}. To give agents a "
            "pseudonym instead, add --mask TABLE.COLUMN, or --mask COLUMN for every table."
        )
    return [*notes, _credentials_note(settings)]


def _credentials_note(settings: Settings) -> str:
    if not settings.mask_credentials:
        return (
            "Agents can read secrets in settings rows and inside JSON. To mask them, "
            "set mask_credentials = true for this database in remit.toml, and run this again."
        )
    columns = name_list(entry.rpartition("=")[0] for entry in settings.settings_tables)
    rows = f", and in the rows of {columns}" if columns else ""
    return f"Secrets are masked inside documents and URLs{rows}."


def describe_tables(
    settings: Settings, relations: Sequence[Relation], empty: Collection[tuple[str, str]] = (), advice: str = ""
) -> list[str]:
    """Say what agents get. Raises SetupError if that is nothing.

    Row security hides every row of the `empty` tables. `advice` says how to add tables that cannot be granted.
    """
    shown = shown_tables(settings, relations)
    usable = [each for each in shown if each.is_grantable]
    if not usable:
        raise SetupError("no_tables", "There are no tables for agents to use.", "Check the database and the grants.")
    count = len(usable) - len(empty)
    changes = "They cannot change anything." if settings.read_only else "Changes need approval."
    notes = [f"Agents can read {count} {plural('table', count)} without approval. {changes}"]
    if empty:
        notes.append(f"They see no rows of {name_list('.'.join(name) for name in sorted(empty))}.")
    if others := [each.label for each in shown if not each.is_grantable]:
        advice = advice or "To add those, use --print-sql."
        notes.append(f"This login cannot grant rights on {name_list(others)}. {advice}")
    return notes


def describe_leave_out(settings: Settings, relations: Sequence[Relation]) -> list[str]:
    """List what is left out with its reasons, and name what was decided about but no longer exists."""
    names = all_names(relations)
    known = {".".join(name).lower() for name in names}
    listed = {entry.lower() for entry in settings.leave_out} - {entry.lower() for entry in settings.mask}
    outermost = (
        ".".join(name)
        for name in names
        if ".".join(name).lower() in listed and settings.allows(*name) and settings.leaves_out(*name)
        if len(name) == 1 or not settings.leaves_out(*name[:-1])
    )
    reasons = dict(entry.rpartition(": ")[::2] for entry in settings.reasons)
    lines = [f"  {settings.location.label(name)}: {reasons.get(name, 'left out before')}" for name in outermost]
    notes = ["Left out. To change that, use --include NAME or --leave-out NAME.", *lines] if lines else []
    if gone := name_list(entry for entry in settings.leave_out if entry.lower() not in known):
        notes.append(f"No longer found: {gone}. If that was renamed, agents can read it unless you add --leave-out.")
    return _describe_allow_list(settings, names, known) + notes


def _describe_allow_list(settings: Settings, names: Sequence[tuple[str, ...]], known: set[str]) -> list[str]:
    if not settings.only:
        return []
    unlisted = (name for name in names if len(name) > 1 and not settings.allows(*name))
    outermost = (name for name in unlisted if len(name) == 2 or settings.allows(*name[:2]))
    notes = ["Agents read only the columns on the allow list, and none that a migration adds."]
    if others := name_list(settings.location.label(".".join(name)) for name in outermost):
        notes.append(f"Not on the allow list: {others}. To add one, give --only its full name.")
    if gone := name_list(settings.location.label(entry) for entry in settings.only if entry.lower() not in known):
        notes.append(f"On the allow list, but no longer found: {gone}. If that was renamed, add it with --only.")
    return notes


def describe_renames(settings: Settings, renames: Sequence[Rename]) -> list[str]:
    """Say which decisions moved to a new name."""
    label = settings.location.label
    return [
        f"{label(old)} is gone, and {'seems to' if is_certain else 'may'} be {label(new)} now, which gets its decision."
        for old, new, is_certain in renames
    ]


def describe_sample(settings: Settings, sampling: Sampling) -> list[str]:
    """List the readable columns that may hold secrets, and name the tables that gave no sample."""
    label = settings.location.label
    unsure = sampling.reasons(Secrecy.UNSURE)
    lines = [f"  {label('.'.join(name))}: {reason}" for name, reason in unsure.items() if not settings.hides(*name)]
    heading = "Unsure, and readable. To hide one, use --leave-out NAME."
    notes = [heading, *lines] if lines else []
    if skipped := name_list(label(".".join(name)) for name in sorted(sampling.skipped) if not settings.hides(*name)):
        notes.append(
            f"No sample could be read from {skipped}, so only the names of the columns were judged. "
            "`remit doctor` tries again."
        )
    return notes


def new_table_notes(settings: Settings, tables: Sequence[str]) -> list[str]:
    """Say how agents get the tables that a migration has added."""
    if not tables:
        return []
    fix = f"Run `{settings.setup_command}` again."
    if settings.is_following:
        fix = f"A running Remit grants new tables by itself. If this remains, run `{settings.setup_command}` again."
    return [f"Agents cannot use {name_list(tables)} yet. {fix}"]


def name_list(names: Iterable[str]) -> str:
    """Join the first few names, and count the rest."""
    return list_first(list(names), _NAMES_MAX)
