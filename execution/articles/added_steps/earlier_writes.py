"""Tells the values that added steps have written from those that someone else has."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from execution.core.calls.risk_kinds import OF_REPLACED_VALUES, Risk
from execution.core.command import Command
from execution.core.plans.step_baselines import StepFinding
from execution.core.stale_reads.own_writes import OwnWrite, explains_digest
from execution.core.stale_reads.replacements import ReplacedValue
from execution.store.objects.step_writes import latest_steps, load_step_writes

if TYPE_CHECKING:
    from execution.store.writer import Store

_LOADED_AT_ONCE: Final = 16
"""The latest few writes usually decide."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EarlierWrites:
    """The writes of all articles' steps to the system on which a step of `article` acts."""

    store: Store
    article: Command
    system: str
    place: str

    async def unexplained(self, values: Mapping[ReplacedValue, str | None], since_ms: int = 0) -> list[ReplacedValue]:
        """Return the values to which the steps since that time have not led from the given digests."""
        if not values:
            return []
        # The journal is read after the system, so it has every write that the check has seen.
        find = partial(latest_steps, article=self.article, system=self.system, place=self.place)
        command_ids = await self.store.read(find)
        verdicts: dict[ReplacedValue, bool | None] = dict.fromkeys(values)
        writes: list[OwnWrite] = []
        for start in range(0, len(command_ids), _LOADED_AT_ONCE):
            batch = command_ids[start : start + _LOADED_AT_ONCE]
            load = partial(load_step_writes, command_ids=batch, system=self.system, place=self.place)
            writes += [each for each in await self.store.read(load) if not each.ended_before(since_ms)]
            verdicts = {value: explains_digest(value, digest, writes) for value, digest in values.items()}
            if None not in verdicts.values():
                break
        return [value for value, is_explained in verdicts.items() if not is_explained]

    async def without_own_losses(self, finding: StepFinding, risks: Sequence[Risk]) -> list[Risk]:
        """Leave out the risks of replacing values, if steps have written all of those."""
        others = [risk for risk in risks if risk.kind not in OF_REPLACED_VALUES]
        values = finding.altered_values
        is_listed = bool(values) and finding.replacements is not None and finding.replacements.is_complete
        if len(others) < len(risks) and is_listed and not await self.unexplained(dict.fromkeys(values)):
            return others
        return list(risks)
