"""Asks which groups of a large API's operations to wrap, and says what each costs in an agent's context."""

import json
from collections.abc import Mapping, Sequence
from typing import Final

from server.cli.output import pluralize, render_table, text_line
from server.cli.wrap.overview import say, show_on_stderr
from server.cli.wrap.review import read_answer
from server.exits import CommandFailed
from server.intents.declared.schema import suggest_spelling
from server.setup.wrapping.openapi.operations import ApiOperation
from server.setup.wrapping.source import SourceTool

_CHARS_PER_TOKEN: Final = 4
_GROUPS_MAX: Final = 60
_QUESTION: Final = 'Which do you need? Type groups, patterns such as "GET /users/*" or "all", with commas between: '


def ask_for_operations(tools: Sequence[SourceTool], operations: Mapping[str, ApiOperation]) -> set[str] | None:
    """Return the names of the chosen tools, or None if nobody answers."""
    groups: dict[str, list[SourceTool]] = {}
    for tool in tools:
        for group in operations[tool.name].groups:
            groups.setdefault(group, []).append(tool)
    largest = sorted(groups, key=lambda group: -len(groups[group]))[:_GROUPS_MAX]
    rows = [(group, len(groups[group]), _tokens(groups[group])) for group in largest]
    smaller = sorted(groups.keys() - set(largest))
    show_on_stderr(
        text_line(f"The API has {_cost(tools)}. Fewer tools leave the agent more room, and you can add more later."),
        render_table(("group", "tools", "tokens"), rows),
        *([text_line(f"Smaller groups: {', '.join(smaller)}")] if smaller else []),
    )
    while True:
        try:
            answer = read_answer(f"\n{_QUESTION}")
        except CommandFailed:
            return None
        words = [word.strip(" \"'") for word in answer.split(",") if word.strip(" \"'")]
        if all(word in groups for word in answer.split()):
            words = answer.split()
        named = {word: _named_tools(word, tools, groups, operations) for word in words}
        if unknown := next((word for word in words if not named[word]), None):
            say(f'"{unknown}" matches no group or operation. {suggest_spelling(unknown, groups)}')
        elif chosen := {name for names in named.values() for name in names}:
            say(f"That is {_cost([tool for tool in tools if tool.name in chosen])}.")
            return chosen


def _named_tools(
    word: str,
    tools: Sequence[SourceTool],
    groups: Mapping[str, Sequence[SourceTool]],
    operations: Mapping[str, ApiOperation],
) -> list[str]:
    in_group = [tool.name for group, members in groups.items() if group.lower() == word.lower() for tool in members]
    pattern = "*" if word.lower() == "all" else word
    return in_group or [tool.name for tool in tools if operations[tool.name].matches(pattern)]


def _cost(tools: Sequence[SourceTool]) -> str:
    return f"{pluralize(len(tools), 'tool')}, or about {_tokens(tools)} tokens of an agent's context"


def _tokens(tools: Sequence[SourceTool]) -> str:
    chars = sum(len(json.dumps([tool.name, tool.description, tool.input_schema])) for tool in tools)
    return f"{max(100, round(chars // _CHARS_PER_TOKEN, -2)):,}"
