"""Says what the calls that a rule approves can do for good, as far as that follows from their tools."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from execution.core.calls.risk_kinds import RiskKind
from server.operations.rules.scope import intents_by_name, server_tool
from server.runtime.installation import Installation

ToolRisks = Mapping[str, Sequence[RiskKind]]
"""The kinds that a rule approves, by the tool or intent that has them."""

_SENTENCES: Final = {
    RiskKind.DELETION: "It deletes.",
    RiskKind.NO_UNDO: "Remit cannot undo it.",
    RiskKind.UNKNOWN_EFFECT: "Remit cannot show what it replaces or deletes.",
    RiskKind.LIMITED_UNDO: (
        "A field that its read omits is neither shown nor put back. Some updates, such as renames, have no undo."
    ),
    RiskKind.LOST_VALUE: "It can remove most of a text, and the rule approves that too.",
    RiskKind.DOUBT: "If that read shows no lasting ID, a call may reach another object.",
    RiskKind.NOTE: (
        "The database's triggers can insert rows anywhere, and update or delete only those of tables that the rule "
        "lists. An undo does not restore that."
    ),
}


def tool_risks(at: Installation, names: Iterable[str], *, keeps_text: bool = False) -> ToolRisks:
    """Return the risks of those of these intents that have any, deletions first. `keeps_text` is the rule's term."""
    intents = intents_by_name(at)
    found = {}
    for name in names:
        intent = intents.get(name)
        if intent is None or intent.is_harmless:
            continue
        kinds = _kinds_of(at, name, has_undo=intent.undo is not None)
        tool = server_tool(at, name)
        if tool is not None and tool.replaces_text and not keeps_text:
            kinds.append(RiskKind.LOST_VALUE)
        if kinds:
            found[name] = kinds
    return dict(sorted(found.items(), key=lambda item: (RiskKind.DELETION not in item[1], item[0])))


def _kinds_of(at: Installation, name: str, *, has_undo: bool) -> list[RiskKind]:
    tool = server_tool(at, name)
    if tool is None:  # an intent's checks are its own code, so only its undo is known
        return [] if has_undo else [RiskKind.NO_UNDO]
    kinds = []
    if not tool.has_undo:
        kinds += [RiskKind.DELETION, RiskKind.NO_UNDO] if tool.deletes else [RiskKind.NO_UNDO]
    if not tool.has_diff:
        kinds.append(RiskKind.UNKNOWN_EFFECT)
    if tool.updates_through_pair:
        kinds += [RiskKind.LIMITED_UNDO, RiskKind.DOUBT]
    if getattr(at.config.settings.intent.get(name.partition(".")[0]), "connector", None) == "database":
        kinds.append(RiskKind.NOTE)  # a migration can add a trigger at any time, so today's schema does not matter
    return kinds


def describe_tool_risks(risks: ToolRisks) -> list[str]:
    """Return a line for each group of tools that have the same risks."""
    groups: dict[tuple[RiskKind, ...], list[str]] = {}
    for name, kinds in risks.items():
        groups.setdefault(tuple(kinds), []).append(name)
    lines = []
    for kinds, names in groups.items():
        lines.append(f"{', '.join(names)}: {' '.join(_SENTENCES[kind] for kind in kinds)}")
    return lines
