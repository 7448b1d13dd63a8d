"""Brings the decisions and the grants up to date with one snapshot of the schema."""

import asyncio
import hashlib
from collections.abc import Iterator, Mapping
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.following.choices import with_inherited_choices, with_left_out
from adapters.database.following.granter import Granter, Obstacle, ReaderChange, Snapshot
from adapters.database.following.holding import columns_to_hold
from adapters.database.settings import Settings
from adapters.database.setup.copies import ColumnName
from adapters.database.setup.followed_state import NEW_SCHEMA, Decisions, State, save_state
from adapters.database.setup.identifiers import identifier_columns
from adapters.database.setup.leave_out import refuse_journal, with_implied, without_missing_names
from adapters.database.setup.notes import name_list
from adapters.database.setup.renames import Outline, follow_renames, full_outline
from adapters.database.setup.survey import Relation
from remit import Secrecy

_HISTORY_MAX: Final = 20


def adopt_state(client: Database, configured: Settings, state: State) -> None:
    """Use a state for the client's reads and writes."""
    settings = state.decisions.applied_to(configured)
    if not configured.path:  # on a server, only the owner can move a mask to a new name
        leave_out = tuple(sorted({*settings.leave_out, *configured.leave_out}))
        settings = settings.model_copy(update={"leave_out": leave_out, "mask": configured.mask})
    # Screening trusts the grants for whatever is left out, so it must know where they do not hold yet.
    client.verdicts.unrevoked = state.unrevoked
    client.adopt(settings)


def _unrevoked(settings: Settings, snapshot: Snapshot) -> frozenset[str]:
    return frozenset(
        f"{table.label}.{column}"
        for table in snapshot.relations
        if table.is_offered
        for column in table.columns
        if f"{table.label}.{column}" in snapshot.readable and settings.hides(table.schema, table.name, column)
    )


class Migration:
    """The difference between a stored state and the current schema.

    Only new columns are granted. One that existed without a grant was left out, or revoked by hand, whatever its name
    is now.
    """

    def __init__(self, client: Database, granter: Granter, state: State, snapshot: Snapshot) -> None:
        self._client = client
        self._granter = granter
        self._configured = granter.configured
        self._state = state
        self._snapshot = snapshot
        self._outline = Outline(state.decisions.schema_outline)
        self._tables = [each for each in snapshot.relations if each.is_offered]
        self._new_names = {f"{each.label}.{name}" for each in self._tables for name in self._outline.new_columns(each)}
        views = (each for each in self._tables if each.label in state.pending)
        pending = state.pending | {name for view in views for name in view.column_labels}
        self._new_columns = self._new_names | pending
        if snapshot.old_columns is not None:
            columns = {name for table in self._tables for name in table.column_labels}
            self._new_columns = columns.difference(snapshot.old_columns) | pending

    async def follow(self) -> tuple[State, list[Obstacle]]:
        """Return the new state, and what a person must still do."""
        settings = await asyncio.to_thread(self._decide)
        changes = await asyncio.to_thread(lambda: list(self._reader_changes(settings)))
        blocked = [table for table in self._wanted_tables(settings) if table.label in self._snapshot.ungrantable]
        waiting = {name for table in blocked for name in table.column_labels} & self._new_columns
        granted = {
            f"{change.table.label}.{column}"
            for change in changes
            if change.granted is not None
            for column in change.granted or change.table.columns
        }
        state = State(
            decisions=Decisions.of(settings),
            pending=frozenset(waiting | granted),
            unrevoked=await asyncio.to_thread(_unrevoked, settings, self._snapshot),
            history=self._history(settings, granted),
        )
        # The record comes first, so that a crash can neither lose a grant nor leave one unrecorded.
        await self._save(state)
        await asyncio.to_thread(self._grant, settings, changes)
        unrevoked = state.unrevoked
        if unrevoked:  # a grant to PUBLIC or to a role survives the revocation
            unrevoked = await asyncio.to_thread(lambda: _unrevoked(settings, self._granter.snapshot(settings)))
        await self._save(state.model_copy(update={"pending": frozenset(waiting), "unrevoked": unrevoked}))
        obstacles = [self._snapshot.ungrantable[table.label] for table in blocked]
        if unrevoked:
            cause = f"Remit's reader can read {name_list(sorted(unrevoked))} through a grant that Remit did not make."
            obstacles.insert(0, Obstacle(cause, "Revoke it, as with `REVOKE SELECT ON table FROM PUBLIC`."))
        return self._state, [*obstacles, *self._needs_setup(settings), *self._granter.obstacles]

    async def _save(self, state: State) -> None:
        if state != self._state:
            await save_state(self._client, self._configured, state)
            self._state = state
            adopt_state(self._client, self._configured, state)

    def _decide(self) -> Settings:
        relations = self._snapshot.relations
        settings, _ = follow_renames(self._state.decisions.applied_to(self._configured), relations)
        settings = with_inherited_choices(settings, self._configured, self._tables)
        settings = with_left_out(
            settings, dict.fromkeys(self._withheld(settings), "may be left out by an earlier name")
        )
        refuse_journal(settings, relations)
        settings = with_implied(settings, relations, self._snapshot.flow, {})
        stored = [table for table in self._grantable_tables(settings) if not table.sources]
        if stored:
            # The writer takes the sample, because the reader must not get a column before it is judged.
            self._granter.grant_writer(settings, stored)
            columns = tuple(name for table in stored for name in table.column_labels)
            sampling = self._granter.sample(settings.model_copy(update={"only": columns}))
            settings = with_implied(settings, relations, self._snapshot.flow, sampling.reasons(Secrecy.SECRET))
            settings = self._with_held(settings, sampling.identifiers)
        if settings.path:
            settings = without_missing_names(settings, relations)
        current = {"schema_outline": full_outline(relations), "table_ids": self._snapshot.table_ids}
        return settings.model_copy(update=current)

    def _with_held(self, settings: Settings, sampled: Mapping[ColumnName, str]) -> Settings:
        """Leave out the new columns that wait for a person, and whatever shows them."""
        relations = self._snapshot.relations
        flow = self._snapshot.flow
        identifiers = {}
        if settings.mask_identifiers is not False:
            identifiers = identifier_columns(settings, relations, flow.types, sampled)
        new = self._new_names & self._new_columns
        tables = self._wanted_tables(settings)
        held = dict(columns_to_hold([self._configured, settings], tables, new, identifiers))
        return with_implied(with_left_out(settings, held), relations, flow, {}) if held else settings

    def _withheld(self, settings: Settings) -> Iterator[str]:
        """Yield what the reader could not read before a rename, so that no new view shows it either."""
        for table in self._tables:
            is_unchanged = self._outline.is_unchanged(table)
            if is_unchanged or table.label in self._snapshot.ungrantable or settings.hides(table.schema, table.name):
                continue
            old = [name for name in table.column_labels if name not in self._new_columns]
            withheld = [name for name in old if name not in self._snapshot.readable]
            yield from [table.label] if old and withheld == old else withheld

    def _wanted_tables(self, settings: Settings) -> list[Relation]:
        """Return the tables that have new columns and are not left out."""
        changed = (table for table in self._tables if not self._new_columns.isdisjoint(table.column_labels))
        return [table for table in changed if not settings.hides(table.schema, table.name)]

    def _grantable_tables(self, settings: Settings) -> list[Relation]:
        return [table for table in self._wanted_tables(settings) if table.label not in self._snapshot.ungrantable]

    def _reader_changes(self, settings: Settings) -> Iterator[ReaderChange]:
        for table in self._tables:
            if table.label in self._snapshot.ungrantable:
                continue
            held = [name for name in table.columns if f"{table.label}.{name}" in self._snapshot.readable]
            allowed = [name for name in table.columns if name in held or f"{table.label}.{name}" in self._new_columns]
            wanted = [name for name in allowed if not settings.hides(table.schema, table.name, name)]
            if wanted == held:
                continue
            if table.label in self._snapshot.whole_tables:
                yield ReaderChange(table, revoked=(), granted=wanted or None)
            elif not held and len(wanted) == len(table.columns):
                yield ReaderChange(table, revoked=None, granted=())
            else:
                revoked = [name for name in held if name not in wanted]
                granted = [name for name in wanted if name not in held]
                yield ReaderChange(table, revoked or None, granted or None)

    def _grant(self, settings: Settings, changes: list[ReaderChange]) -> None:
        self._granter.grant_writer(settings, [table for table in self._grantable_tables(settings) if table.sources])
        self._granter.change_reader(changes)
        self._granter.grant_needs(settings)

    def _history(self, settings: Settings, granted: set[str]) -> dict[str, str]:
        """Add what became readable and what was left out."""
        label = settings.location.label
        gained = self._new_names.intersection(self._snapshot.readable) | granted.difference(self._snapshot.readable)
        readable = []
        for table in self._tables:
            new = [name for name in table.columns if f"{table.label}.{name}" in gained]
            if shown := [name for name in new if not settings.hides(table.schema, table.name, name)]:
                readable.append(f"{label(table.label)} ({', '.join(shown)})")
        hidden = sorted(set(settings.leave_out).difference(self._state.decisions.leave_out))
        sentences = [f"Agents can now read {'; '.join(readable)}."] if readable else []
        if hidden:
            sentences.append(
                f"Left out: {'; '.join(f'{label(name)} ({settings.reason_for(name)})' for name in hidden)}."
            )
        history = self._state.history
        text = " ".join(sentences)
        latest_id = next(reversed(history), "")
        is_retry = bool(self._state.pending) and history.get(latest_id, "").startswith(text)
        if not text or is_retry:
            return history
        # Workers that follow the same migration at once arrive at the same ID.
        entry_id = hashlib.sha256(f"{latest_id} {settings.schema_outline} {text}".encode()).hexdigest()[:24]
        return dict([*history.items(), (entry_id, text)][-_HISTORY_MAX:])

    def _needs_setup(self, settings: Settings) -> Iterator[Obstacle]:
        schemas = sorted({table.schema for table in self._tables})
        if new := name_list(name for name in schemas if settings.reason_for(name) == NEW_SCHEMA):
            yield Obstacle(f"Agents cannot use the new schema {new}, because setup has not seen it.")
        moved = name_list(settings.location.label(name) for name in self._configured.mask if name not in settings.mask)
        if moved and not settings.path:
            yield Obstacle(f"The masked column {moved} was renamed or dropped, and only the owner can change a mask.")
