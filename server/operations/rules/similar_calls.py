"""Derives an approval rule from a waiting call: the same agent, tool and place.

The rule keeps a wrapped tool's paths in folders. For a connector's write, it keeps the facts of the preview instead.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from capabilities.details import RULE_OR_HUMAN
from execution.core.calls.call_risks import why_no_rule_approves
from execution.core.calls.tools import SETS_STATE, intent_name, wrapped_tool_name
from execution.core.command import parse_params
from execution.engine.approval.rule_approval import is_beyond_rules, rule_permission
from execution.policy.approval_rules import SHORT_RULE_S, RuleTerms, value_digest
from execution.policy.approvers import approvers_needed
from execution.policy.rule_facts import FactLimit, preview_facts
from execution.policy.rule_folders import enclosing_folders
from execution.policy.rule_trigger_tables import altered_tables
from execution.store.access import authority
from server.jobs.trigger_tables import system_with_triggers
from server.operations.approvals.approvals import RequestScreen
from server.operations.rules.facts import describe_limits, limits_from_example
from server.operations.rules.fields import _usage_error
from server.operations.rules.rules import SIMILAR_TO, build_terms
from server.operations.rules.scope import (
    REPOSITORY_NAME,
    intents_by_name,
    location_warnings,
    path_arguments,
    server_tool,
    snake_case,
)
from server.operations.rules.tool_risks import describe_tool_risks, tool_risks
from server.permissions.approving import possible_approvers
from server.runtime.installation import Installation

COUNTS: Final = (20, 100)
"""The numbers of calls per hour that an operator can choose from."""
_LIFETIMES: Final = {SHORT_RULE_S: "1 hour", 900: "15 minutes", 86_400: "1 day", 30 * 86_400: "30 days"}


@dataclass(frozen=True, kw_only=True)
class SimilarArgument:
    """An argument of the call. One with `folders` can be limited to one of them; any other can be freed."""

    name: str
    folders: tuple[str, ...]
    can_be_free: bool
    is_free_by_default: bool

    @property
    def is_same_by_default(self) -> bool:
        return bool(REPOSITORY_NAME.fullmatch(snake_case(self.name)))


@dataclass(frozen=True, kw_only=True)
class SimilarCalls:
    """What an operator can choose from. `lifetimes` has a label for each number of seconds.

    If there are `limits` on the facts of the preview, they take the place of `arguments`.
    """

    shown: RequestScreen
    arguments: tuple[SimilarArgument, ...]
    lifetimes: Mapping[int, str]
    counts: tuple[int, ...] = COUNTS
    limits: tuple[FactLimit, ...] = ()
    warnings: tuple[str, ...] = ()

    @property
    def condition(self) -> str:
        return describe_limits(self.limits)

    @property
    def free_facts(self) -> list[str]:
        return [limit.name for limit in self.limits if limit.is_free]

    @property
    def is_short_only(self) -> bool:
        return max(self.lifetimes) <= SHORT_RULE_S

    @property
    def has_paths(self) -> bool:
        return any(folder.startswith("/") for each in self.arguments for folder in each.folders)

    @property
    def agent(self) -> str:
        return self.shown.saga.root.principal.removeprefix("agent:")

    @property
    def tool(self) -> str:
        return wrapped_tool_name(self.shown.saga.root.command_type)

    def terms(
        self, at: Installation, rule_id: str, folders: Mapping[str, str], free: Collection[str], **chosen: int
    ) -> RuleTerms:
        """Return the rule. `chosen` has `count` and `lifetime_s`. Raises CommandFailed for a choice not offered."""
        root, offered = self.shown.saga.root, {each.name: each for each in self.arguments}
        is_offered = chosen["count"] in self.counts and chosen["lifetime_s"] in self.lifetimes
        is_offered &= all(name in offered and folder in offered[name].folders for name, folder in folders.items())
        if not is_offered or not all(name in offered and offered[name].can_be_free for name in free):
            raise _usage_error("That choice is not available for this call.", "Reload the page.")
        tool = server_tool(at, intent_name(root))
        if not (self.limits or folders or free or (tool and tool.runs_each_time)):
            raise _usage_error("Such a rule would match only this call.", "Choose something that may differ.")
        name, values = f"{self.tool[:50].strip('_')}-{rule_id[-6:]}".lower(), _tool_arguments(self.shown)
        same = [] if self.limits else [each for each in values if each not in (*folders, *free)]
        _, terms = build_terms(
            at,
            intent_name(root),
            [root.site],
            name=name,
            agents=[root.principal],
            where={},
            under={field: [folder] for field, folder in folders.items()},
            free=None if self.limits else sorted(free),
            same={each: value_digest(name, values[each]) for each in same},
            preview=[limit.signed() for limit in self.limits],
            amount=None,
            each=None,
            total=None,
            count=chosen["count"],
            period_s=3_600,
            until_ms=at.clock.now_ms() + chosen["lifetime_s"] * 1000,
            reason=SIMILAR_TO + root.command_id,
        )
        if system_with_triggers(at.catalog, intent_name(root)):
            terms = replace(terms, trigger_tables={root.site: altered_tables(self.shown.subject)})
        # A call that only sets a state may return to an earlier value, which counts as a repeat.
        return replace(terms, repeats=bool(self.limits and parse_params(root.params)["plan"].get(SETS_STATE)))

    def default_terms(self, at: Installation, rule_id: str) -> RuleTerms:
        """Return the rule that the console's form starts with. Raises CommandFailed."""
        folders = {
            each.name: each.folders[0] for each in self.arguments if each.folders and not each.is_same_by_default
        }
        free = [each.name for each in self.arguments if each.can_be_free and each.is_free_by_default]
        return self.terms(at, rule_id, folders, free, count=self.counts[0], lifetime_s=SHORT_RULE_S)


async def similar_calls(at: Installation, shown: RequestScreen, operator: str | None) -> SimilarCalls | None:
    """Return the choices, or None if no rule that this operator, or any, signs could approve calls like this one."""
    root = shown.saga.root
    tool, intent = server_tool(at, intent_name(root)), intents_by_name(at).get(intent_name(root))
    if tool is None or intent is None or intent.definition.version != root.definition_version:
        return None
    needs_people = shown.high_risk or approvers_needed(shown.saga) > 1 or is_beyond_rules(root)
    if needs_people or why_no_rule_approves(root.command_type, shown.subject, shown.undeclared):
        return None
    if operator is not None and operator not in possible_approvers(at.config.settings, shown.saga):
        return None
    details, _ = await at.store.read(lambda conn: authority.details_and_risk(conn, root.command_id, root.decision_id))
    if (permission := rule_permission(details, intent.name)) is None:
        return None
    lifetimes = {s: label for s, label in _LIFETIMES.items() if s <= SHORT_RULE_S or permission == RULE_OR_HUMAN}
    risks = tuple(describe_tool_risks(tool_risks(at, [intent_name(root)])))
    if tool.similar_facts:
        limits = tuple(limits_from_example(tool, preview_facts(shown.subject) or {}))
        if not limits:
            return None
        return SimilarCalls(shown=shown, arguments=(), lifetimes=lifetimes, limits=limits, warnings=risks)
    values, arguments = _tool_arguments(shown), []
    declared = tool.schema_at("").get("properties", {})
    paths = path_arguments(tool, tool.schema_at(""))
    # A name such as `to` suggests a path only in a call that has one.
    has_paths = tool.paths or any(enclosing_folders(values.get(name)) for name in paths)
    for name in (name for name in declared if name in values or name in tool.free):
        is_path = name in tool.paths if tool.paths else name not in tool.free
        folders = tuple(enclosing_folders(values.get(name))) if is_path and "." not in name else ()
        can_be_free = not folders and not (has_paths and name in paths)
        arguments.append(
            SimilarArgument(name=name, folders=folders, can_be_free=can_be_free, is_free_by_default=name in tool.free)
        )
    warnings = (*location_warnings(tool), *risks)
    return SimilarCalls(shown=shown, arguments=tuple(arguments), lifetimes=lifetimes, warnings=warnings)


def _tool_arguments(shown: RequestScreen) -> Mapping[str, Any]:
    arguments: Mapping[str, Any] = shown.subject["arguments"]["arguments"]
    return arguments
