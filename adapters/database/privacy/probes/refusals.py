"""Refuses a probe that would see the real value, in a write or in a query whose table cannot be shadowed."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from adapters.database.privacy.probes.probe import Probe, SecretValue
from adapters.database.privacy.probes.uses import Depth, Use
from remit import CREDENTIAL_MASK, Rejected

MASKED_VALUE: Final = "masked_value"
USE_LIKE: Final = "Search the column with LIKE, which sees the masked text."
_DISTINCTIVE_CHARS_MIN: Final = 8
_SEARCHED_CHARS_MIN: Final = 3
_ADVICE: Final = (
    "Limit the statement to the other rows, by comparing their keys or names with constants. "
    "The query tool finds them, if it reads the table itself."
)


def is_refused_unparsed(probes: Iterable[Probe]) -> bool:
    """Return whether they are refused because Remit could not parse or check them. The database may name a mistake."""
    return any(probe.uses and (probe.has_failed or (probe.reference is None and probe.secrets)) for probe in probes)


def refuse_probes(probes: Iterable[Probe]) -> None:
    """Raises Rejected if a use that is not plain can reach a secret."""
    for probe in probes:
        if problem := _problem(probe):
            raise Rejected(MASKED_VALUE, problem)


def _problem(probe: Probe) -> str:
    subject = f"A row that the statement can reach has a secret in {probe.label}"
    deep = probe.uses_from(Depth.WHOLE)
    if any(probe.exposed_by(Depth.WHOLE)):
        if probe.reference is None:
            return f"{subject}, and Remit cannot tell how it is used. Write the SQL more simply."
        if probe.reference.is_matched:
            return f"{subject}, which MATCH would search. {USE_LIKE}"
        problem = f"{subject}, so it cannot be used in a function, a pattern, a range, an order, a join or a subquery."
        if any(use.may_run_early for use in deep) and not probe.condition:
            problem += " The database may evaluate a cast or a function in a condition for any row."
        return f"{problem} {_ADVICE}"
    if deep and probe.has_failed:
        return f"Remit could not read {probe.label} to check it for secrets. Select it as it is, without a function."
    has_documents = probe.is_holder and not probe.name_column
    is_likely = any(use.names_secret or (has_documents and not use.path) for use in deep)
    if probe.is_unsearchable or (is_likely and not probe.is_complete):
        return f"The statement reaches too many rows to check {probe.label} for secrets. {_ADVICE}"
    stored = [use for use in probe.uses if use.replacements or use.is_copy]
    for value in probe.secrets if stored else ():
        if not all(_may_replace(use, value, probe) for use in stored):
            return (
                f"{subject}, so replace() can search only for {_SEARCHED_CHARS_MIN} or more characters that a read "
                f"shows in that row, and that the secret does not contain. {_ADVICE}"
            )
        if not all(_stays_masked(value, use, probe) for use in stored):
            return f"{subject}, which would be stored without the name by which Remit masks it. {_ADVICE}"
    return ""


def _stays_masked(value: SecretValue, use: Use, probe: Probe) -> bool:
    """Whether a process that has never seen the secret will mask it after the write."""
    masker = probe.table.masker(probe.column)
    names = [value.setting] if value.setting else []
    if use.is_copy and probe.table.is_view:  # the names that mask it may be in the view's tables
        return not value.differs_at(use.path)
    if use.path:  # a member that only repeats a secret is not masked by such a process in its own place either
        return not replace(value, masked=masker.value(value.text, names)).differs_at(use.path)
    text = value.text
    for old, new in use.replacements:
        if text.replace(old, CREDENTIAL_MASK) == value.masked:  # the agent has the secret, and removes it
            return True
        text = text.replace(old, new)
    new_names = list(filter(None, [use.new_name])) if use.is_copy else names
    return len(masker.spans(text, new_names)) >= len(masker.spans(value.text, names))


def _may_replace(use: Use, value: SecretValue, probe: Probe) -> bool:
    """A change inside a secret can end its mask early. So a text must be no guess at a part of one, nor be in it."""
    text = value.text
    parts = value.masked.split(CREDENTIAL_MASK)
    for old, new in use.replacements:
        if text.replace(old, CREDENTIAL_MASK) == value.masked:
            return True
        shown = probe.visible if len(old) >= _DISTINCTIVE_CHARS_MIN else [value.masked]
        is_shown = any(old in part for each in shown for part in each.split(CREDENTIAL_MASK))
        if len(old) < _SEARCHED_CHARS_MIN or not is_shown or text.count(old) != sum(part.count(old) for part in parts):
            return False
        text = text.replace(old, new)
        parts = [part.replace(old, new) for part in parts]
    return True
