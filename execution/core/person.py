"""The person whose agent proposed a command. A shared server records that at admission, so it outlives the person."""

from typing import Final

from execution.core.command import Command, parse_params
from execution.core.plans.groups import listed_calls
from execution.core.principals import PERSON, person_in_name
from execution.core.root_kinds import Kind

PERSON_PARAMETER: Final = "person"
SIGNERS_PARAMETER: Final = "access_signers"


def person_of(root: Command) -> str:
    """Return the person's name, or "" if the command was accepted while the server was not shared."""
    person: str = parse_params(root.params or "{}").get(PERSON_PARAMETER, "")
    return person


def access_signers_of(root: Command) -> tuple[str, ...]:
    """Return the people, other than the agent's own, who signed the decision or token that the command came from."""
    return tuple(parse_params(root.params or "{}").get(SIGNERS_PARAMETER, ()))


def requester_of(root: Command) -> str:
    """Return the person who asked for the command themselves, such as an undo, or "" if an agent proposed it."""
    return root.capability_id.removeprefix(PERSON) if root.capability_id.startswith(PERSON) else ""


def undo_requester_of(root: Command) -> str:
    """Return the person who asked for this undo of a call or plan themselves, or "" for any other command."""
    if not (requester := requester_of(root)):
        return ""
    undoes_plan = root.saga_kind is Kind.PLAN and all(call["tool"] == "propose_undo" for call in listed_calls(root))
    return requester if undoes_plan or root.is_undo else ""


def repeat_requester_of(root: Command) -> str:
    """Return the person who asked for this repeat themselves, or "" for any other command."""
    is_for_agent = not root.principal.startswith(PERSON)  # an operator's own proposal falls under `four_eyes`
    return requester_of(root) if is_for_agent and not undo_requester_of(root) else ""


def is_own_change(root: Command, name: str) -> bool:
    """Whether the person asked for the command, themselves or through their agent."""
    return name in (responsible_person(root), repeat_requester_of(root))


def responsible_person(root: Command) -> str:
    """Return who needs a colleague's approval on a shared server: an undo's requester, or else the agent's person."""
    return undo_requester_of(root) or person_of(root)


def agent_with_person(agent: str, person: str) -> str:
    """Add the person to an agent's name, as in `agent:writer (ann)`, unless the agent is named after them."""
    if not person or person_in_name(agent.removeprefix("agent:")) == person:
        return agent
    return f"{agent} ({person})"
