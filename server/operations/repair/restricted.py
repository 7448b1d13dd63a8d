"""Explains which freeze or revocation refuses a person's undo or withdrawal, and how to go on safely."""

from capabilities.resources import AGENT_PREFIX
from execution.proposal import Proposal
from execution.store.access import authority
from server.exits import CommandFailed
from server.operations.access.freezes import describe_origin, describe_scope, lift_command
from server.runtime.installation import Installation


async def restriction_error(at: Installation, code: str, proposal: Proposal, author: str) -> CommandFailed:
    """Return the error for the refusal `code`. `author` is the principal whose change the proposal reverses."""
    in_force = {each.scope: each for each in await at.store.read(authority.restrictions)}
    sentences = ["Nothing was proposed."]
    commands = []
    if f"revoked:tenant:{at.tenant}" in in_force:
        sentences.append(f"The tenant {at.tenant} is revoked.")
        commands.append(f"`remit reinstate tenant {at.tenant}`")
    for scope in _freeze_scopes(at, proposal):
        if scope in in_force:
            origin = describe_origin(in_force[scope]).rstrip(".")
            sentences.append(f"There is a freeze on {describe_scope(scope)} {origin}.")
            commands.append(f"`{lift_command(scope)}`")
    if not commands:
        return CommandFailed(code, "A restriction refused the request, and has been lifted since.", "Try again.")

    sentences.append("That also stops undos and withdrawals.")
    lifting = " and ".join(commands)
    agent = author.removeprefix(AGENT_PREFIX)
    if not author.startswith(AGENT_PREFIX):
        fix = f"When agents may write again, run {lifting}, and try again."
    elif f"revoked:agent:{author}" in in_force:
        fix = f"When the other agents may write again, run {lifting}, and try again. {agent} stays revoked."
    else:
        fix = (
            f"To keep {agent} from writing again, first run `remit revoke agent {agent}`, which does not stop you. "
            f"Then run {lifting}, and try again."
        )
    return CommandFailed(code, " ".join(sentences), fix)


def _freeze_scopes(at: Installation, proposal: Proposal) -> list[str]:
    sites = {proposal.site, *(call.proposal.site for call in proposal.calls)}
    site_scopes = [f"freeze:site:{site}" for site in sorted(sites)]
    return [authority.FROZEN_ALL, f"freeze:tenant:{at.tenant}", *site_scopes]
