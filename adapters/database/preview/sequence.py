"""Predicts the statements of a call in turn, each on top of those before it."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import copy
from dataclasses import replace
from functools import partial
from typing import Protocol

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import both, together
from adapters.database.connection.savepoint import rolled_back
from adapters.database.preview.announcements import announce
from adapters.database.preview.constraints import (
    doubtful_checks,
    invalid_old_rows,
    require_no_blockers,
    require_valid_rows,
)
from adapters.database.preview.cut_values import refuse_cut_values
from adapters.database.preview.independence import ROWS_MAX, independent_groups
from adapters.database.preview.pinning import Pinning
from adapters.database.preview.prediction import Effect, ExpectedRows, Mode, check_expressions
from adapters.database.preview.reversibility import obstacles
from adapters.database.preview.screening import Screened, require_safe_functions, screen
from adapters.database.preview.write_checks import WriteChecks
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.rows.catalog import Table
from adapters.database.rows.hidden_errors import without_secret_values, without_setting_values
from adapters.database.rows.masking import refuse_computed_mask, refuse_mask, remember_secrets
from adapters.database.rows.source import RowSource
from remit import Rejected


class Requested(Protocol):
    """A statement as the agent gives it."""

    sql: str

    @property
    def row_limit(self) -> int:
        """The most rows that it may change."""

    @property
    def has_ceiling(self) -> bool:
        """Whether it may also change fewer rows, or none."""


@contextmanager
def numbered(index: int, count: int) -> Iterator[None]:
    """Say which statement a refusal is about."""
    try:
        yield
    except Rejected as error:
        if count == 1:
            raise
        raise Rejected(error.code, f"Statement {index + 1}: {error.message}") from None


class StatementSequence:
    """The statements of one call. Its methods raise Rejected for the first statement that has a problem.

    Attributes:
        effects: What each statement will do. The source's overlay has these changes too.
        obstacles: Why each cannot be undone, by table.
    """

    def __init__(
        self, database: Database, source: RowSource, statements: Sequence[Requested], pinning: Pinning
    ) -> None:
        self._settings = database.settings
        self._source = source
        self._statements = statements
        self._pinning = pinning
        self._masker = finder_of(database).masker(source.catalog.secrets)
        self._checks = WriteChecks.of(database.settings.kind)(database, source)
        self._unvalidated: dict[int, tuple[RowSource, RowSource]] = {}
        self.effects: list[Effect] = []
        self.obstacles: list[dict[Table, str]] = []

    async def predict(self) -> None:
        """Find all effects. Call `validate` afterwards, which can share its round trips with other work."""
        session = self._source.session
        screened = await together(session, [self._screen(each.sql) for each in self._statements], is_isolated=True)
        candidates = [
            each if isinstance(each, Screened) and requested.row_limit <= ROWS_MAX and session.combines_all else None
            for each, requested in zip(screened, self._statements, strict=True)
        ]
        for group in independent_groups(self._source.dialect, candidates):
            early = await self._predict_at_once({index: each for index in group if (each := candidates[index])})
            for index in group:
                if index in early:
                    effect = early[index]
                    with self._explaining(index):
                        await self._require_safe_functions(effect.screened)
                else:
                    _, effect = await both(session, self.validate(), self._predict(index, screened[index]))
                with self._explaining(index):
                    await self._add(effect)

    async def validate(self) -> None:
        """Test the rows of the latest effects against the constraints, each as its statement leaves the tables."""
        tests = [self._validate(index, *sources) for index, sources in self._unvalidated.items()]
        self._unvalidated.clear()
        await together(self._source.session, tests)

    async def _validate(self, index: int, earlier: RowSource, source: RowSource) -> None:
        effect = self.effects[index]
        listed = effect.changes if effect.mode is Mode.LISTED else ()
        with self._explaining(index):
            require_no_blockers(source, effect.cascade)
            new_rows = both(source.session, require_valid_rows(source, listed), doubtful_checks(source, effect.changes))
            old_rows = invalid_old_rows(earlier, () if self.obstacles[index] else listed)
            (_, doubts), unrestorable = await both(source.session, new_rows, old_rows)
        effect.notes += doubts
        self.obstacles[index] |= unrestorable

    async def _predict_at_once(self, group: Mapping[int, Screened]) -> dict[int, Effect]:
        """Return the effects of independent statements. Empty if they must be predicted in turn after all."""
        if len(group) < 2:
            return {}
        source = replace(self._source, budget=copy(self._source.budget))
        predictions = [self._effect_of(source, each, index) for index, each in group.items()]
        try:
            async with rolled_back(source.session):
                effects = await together(source.session, predictions)
        except Rejected:
            return {}
        rows = [row for effect in effects for row in effect.cascade.changes]
        if len(set(rows)) < len(rows) or any(effect.mode is not Mode.LISTED for effect in effects):
            return {}
        self._source.budget = source.budget
        return dict(zip(group, effects, strict=True))

    async def _screen(self, sql: str) -> Screened | Rejected:
        """A refusal is returned, so that it can be raised in the statement's turn."""
        try:
            if self._settings.mask_credentials:
                refuse_mask(sql)
            return await screen(self._source, sql, partial(check_expressions, self._source))
        except Rejected as error:
            return error

    async def _predict(self, index: int, screened: Screened | Rejected) -> Effect:
        with self._explaining(index):
            async with self._checks.explaining_errors():
                if isinstance(screened, Rejected):
                    raise screened
                await self._require_safe_functions(screened)
                return await self._effect_of(self._source, screened, index)

    async def _effect_of(self, source: RowSource, screened: Screened, index: int) -> Effect:
        requested = self._statements[index]
        expected = ExpectedRows(requested.row_limit, is_ceiling=requested.has_ceiling)
        return await self._pinning.predict(source, screened, expected, index)

    async def _require_safe_functions(self, screened: Screened) -> None:
        """The screening came before the earlier statements, whose changes a function must not read."""
        if self.effects:
            await require_safe_functions(self._source, screened.statement, screened.mentioned)

    async def _add(self, effect: Effect) -> None:
        source = self._source
        refuse_cut_values(source.dialect, effect)
        if self._settings.mask_credentials:
            refuse_computed_mask(source.dialect, effect.changes)
            remember_secrets(source.dialect, ((each, each.before) for each in effect.changes))
        await self._checks.require_allowed(effect)
        announce(source.dialect, effect)
        self.obstacles.append(await obstacles(source, effect) or await self._checks.undo_obstacles(effect))
        earlier = replace(source, overlay=source.overlay.copy())
        effect.add_to(source.overlay)
        self._unvalidated[len(self.effects)] = (earlier, replace(source, overlay=source.overlay.copy()))
        self.effects.append(effect)

    @contextmanager
    def _explaining(self, index: int) -> Iterator[None]:
        with (
            numbered(index, len(self._statements)),
            without_secret_values(self._masker),
            without_setting_values(self._settings, self._statements[index].sql),
        ):
            yield
