"""Prepares changes to people from their forms, with the functions behind `remit people`."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from execution.store.commands.acts import OperatorAct
from execution.text.phrases import join_phrases, phrase, timestamp
from execution.text.timestamps import format_timestamp
from server.configuration.loader import load_settings_as_written
from server.configuration.roles import OperatorRole
from server.configuration.settings import OperatorSection
from server.configuration.system_limits import systems_key
from server.console.people.change import Outcome, PreparedChange
from server.console.people.fields import ROLE_LABELS, AccessFields
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.access.widening import person_gains
from server.operations.people import invitations
from server.operations.people.emergency_access import set_emergency_access
from server.operations.people.invitation_terms import InvitationTerms, check_new_name
from server.operations.people.operator_config import remove_operator
from server.operations.people.removal import agents_signed_for_others, remove_person
from server.operations.people.role_changes import apply_access, change_access, limit_keys, sign_out_excess_agents
from server.operations.people.second_administrator import check_confirmation, check_widening, needs_second_administrator
from server.operations.people.table_check import check_tables
from server.operations.people.wording import describe_access
from server.runtime.installation import Installation


def written_section(at: Installation, name: str) -> OperatorSection:
    """Return a person's section with the roles that an end date has suspended. Raises CommandFailed."""
    section = load_settings_as_written(at.config.home).operator.get(name)
    if section is None:
        raise CommandFailed("unknown_operator", f'There is no person named "{name}".')
    return section


def follows_groups(section: OperatorSection) -> bool:
    """Whether single sign-on decides their roles and systems."""
    return section.sso is not None and section.sso.follows_groups


async def invite(visit: OperatorRequest, name: str, form: Mapping[str, str]) -> PreparedChange:
    """The form states all the terms, so none of an earlier invitation is kept."""
    check_new_name(visit.at.config.settings, name)
    fields = AccessFields.of_form(form)
    fields.require_systems()
    if not fields.roles:
        raise CommandFailed(ErrorCode.USAGE, "Choose at least one thing that they may do.")
    if fields.writes != "all" and OperatorRole.USE not in fields.roles:
        raise CommandFailed(
            ErrorCode.USAGE, "A limit on changes applies to their own agents, and not to what they approve."
        )
    roles = [role.value for role in ROLE_LABELS if role in fields.roles]
    terms = InvitationTerms(roles, fields.systems, (), fields.has_all_systems, fields.options_since(AccessFields()))
    section = terms.section(visit.at, name, {})
    notes = await check_tables(visit.at, section.get("tables", ()), through_worker_for=PERSON + visit.operator)
    if await invitations.earlier_terms(visit.at, name):
        notes.append(f"The earlier invitation for {name} will stop working.")
    who_confirms = "you confirm"
    next_step = "They will send you a code, which you enter on the People page."
    if await needs_second_administrator(visit.at, section["roles"]):
        who_confirms = "another administrator confirms"
        next_step = "They must send their code to another administrator, because some changes need two approvers."

    async def apply(at: Installation, _: Sequence[OperatorAct]) -> Outcome:
        invitation = await invitations.invite(at, name, section, invitations.DEFAULT_VALID_S, invited_by=visit.operator)
        secrets = {"Link to open in a browser": invitation.url}
        if OperatorRole.USE in fields.roles:
            secrets["Or a command that also connects their agent"] = f'remit join "{invitation.url}" --for claude-code'
        message = phrase(
            "Send {name} this invitation. It works once, until {end}. {next_step}",
            name=name,
            next_step=next_step,
            end=timestamp(invitation.expires_at_ms),
        )
        return Outcome(message, secrets)

    effect = phrase(
        "Once {who} their code, {name} can {abilities}.", who=who_confirms, name=name, abilities=_abilities(section)
    )
    return PreparedChange(title=f"Invite {name}", effect=effect, gains=[_newcomer(section)], notes=notes, apply=apply)


async def confirm(visit: OperatorRequest, name: str, form: Mapping[str, str]) -> PreparedChange:
    """The terms and the secret come from the home, so a row in the journal cannot stand in for an invitation."""
    invitation, passkey = await invitations.check_code(visit.at, name, form.get("code", ""))
    section = invitation.section
    if section is None:
        raise CommandFailed(ErrorCode.USAGE, "Another passkey for an existing person is confirmed on the server.")

    async def apply(at: Installation, _: Sequence[OperatorAct]) -> Outcome:
        await invitations.confirm_invitation(at, name, passkey.code, by=PERSON + visit.operator)
        return Outcome(f"{name} can now log in.")

    return PreparedChange(
        title=f"Add {name}",
        effect=phrase(
            "With the passkey {code}, {name} can {abilities}.",
            code=passkey.code,
            name=name,
            abilities=_abilities(section),
        ),
        gains=[_newcomer(section)],
        notes=[f"Make sure that this code came from {name}."],
        check=partial(check_confirmation, visit.operator, invitation),
        apply=apply,
    )


async def cancel_invitation(visit: OperatorRequest, name: str, _: Mapping[str, str]) -> PreparedChange:
    """Raises CommandFailed."""
    invitation = invitations.invitation_for(visit.at, name)
    if invitation is None or invitation.section is None:
        raise CommandFailed("unknown_invitation", f"There is no open invitation for {name}.")

    async def apply(at: Installation, _: Sequence[OperatorAct]) -> Outcome:
        await invitations.cancel_invitation(at, name)
        return Outcome(f"Cancelled the invitation for {name}.")

    return PreparedChange(title=f"Cancel the invitation for {name}", effect="Its link stops working.", apply=apply)


def _describe_role(role: str) -> str:
    return f"the right to {ROLE_LABELS[OperatorRole(role)]}"


async def limit(visit: OperatorRequest, name: str, form: Mapping[str, str]) -> PreparedChange:
    """Change the roles, systems and limits that differ from the person's current ones."""
    before = written_section(visit.at, name)
    old = AccessFields.of_person(before)
    new = AccessFields.of_form(form)
    roles: dict[OperatorRole, bool] = {}
    systems = None
    if not follows_groups(before):
        roles = {role: role in new.roles for role in old.roles ^ new.roles}
        if (new.systems, new.has_all_systems) != (old.systems, old.has_all_systems):
            new.require_systems()
            systems = systems_key(visit.at.config.settings, new.systems)
    keys = limit_keys(visit.at, name, new.options_since(old), systems)
    if not roles and not keys and systems is None:
        raise CommandFailed(ErrorCode.USAGE, "Nothing differs from their current access.")
    after = change_access(visit.at.config.home, name, roles, systems, keys, dry_run=True).model_dump(mode="json")
    gains = person_gains(before.model_dump(mode="json"), after, _describe_role)
    check = partial(check_widening, visit.operator, name, after["roles"]) if gains else None
    notes = await check_tables(visit.at, keys.get("tables") or (), through_worker_for=PERSON + visit.operator)
    if gains and keys and OperatorRole.USE in before.roles:
        notes.append("Their agents get wider limits with their next token, within 15 minutes.")
    if roles.get(OperatorRole.ISSUE) is False:
        notes += await _signed_access_notes(visit.at, name)
    if follows_groups(before):
        current = visit.at.config.settings.operator[name]
        after |= current.model_dump(mode="json", include={"roles", "intents", "sites", "use_systems"})
    return PreparedChange(
        title=f"Change the access of {name}",
        effect=phrase("{name} will be able to {abilities}.", name=name, abilities=_abilities(after)),
        gains=gains,
        notes=notes,
        check=check,
        apply=partial(_apply_access, PERSON + visit.operator, name, roles, systems, keys),
    )


async def end(visit: OperatorRequest, name: str, _: Mapping[str, str]) -> PreparedChange:
    """Set the person's end date to now."""
    written_section(visit.at, name)
    keys = {"until": format_timestamp(visit.now_ms // 1000 * 1000)}
    change_access(visit.at.config.home, name, {}, None, keys, dry_run=True)
    return PreparedChange(
        title=f"End the access of {name}",
        effect=f"{name} can no longer log in or approve, and their agents, bots, alerts and invitations stop. "
        "They keep their passkeys, so a later last day lets them return.",
        notes=await _signed_access_notes(visit.at, name),
        apply=partial(_apply_access, PERSON + visit.operator, name, {}, None, keys),
    )


async def remove(visit: OperatorRequest, name: str, _: Mapping[str, str]) -> PreparedChange:
    """Raises CommandFailed."""
    written_section(visit.at, name)
    remove_operator(visit.at.config.home, name, dry_run=True)

    async def apply(at: Installation, _: Sequence[OperatorAct]) -> Outcome:
        ended = await remove_person(at, name, visit.operator)
        return Outcome(" ".join(f"{line.removesuffix('.')}." for line in ended.lines(name)))

    return PreparedChange(
        title=f"Remove {name}",
        effect=f"This ends the passkeys, sessions, agents, bots, rules, invitations and unused approvals of {name}, "
        "and cancels their waiting proposals. Their finished changes stay, and can still be undone.",
        notes=await _signed_access_notes(visit.at, name),
        apply=apply,
    )


async def set_emergency(visit: OperatorRequest, name: str, _: Mapping[str, str], *, allowed: bool) -> PreparedChange:
    """Give or take emergency access."""
    written_section(visit.at, name)
    effect = f"{name} {'can' if allowed else 'cannot'} approve their own changes in an emergency."

    async def apply(at: Installation, _: Sequence[OperatorAct]) -> Outcome:
        await set_emergency_access(at, [name], allowed=allowed, by=PERSON + visit.operator)
        return Outcome(effect)

    gains = ["changes that no colleague has approved"] if allowed else []
    check = partial(check_widening, visit.operator, name, ()) if allowed else None
    title = f"Change the emergency access of {name}"
    return PreparedChange(title=title, effect=effect, gains=gains, check=check, apply=apply)


async def _apply_access(
    by: str,
    name: str,
    roles: Mapping[OperatorRole, bool],
    systems: Mapping[str, list[str]] | None,
    keys: Mapping[str, Any],
    at: Installation,
    _: Sequence[OperatorAct],
) -> Outcome:
    section = await apply_access(at, name, roles, systems, keys, by=by)
    if section.limits.has_ended(at.clock.now_ms() // 1000):
        sentences = [f"The access of {name} has ended."]
    else:
        sentences = [phrase("{name} can now {abilities}.", name=name, abilities=_abilities(section.model_dump()))]
    if signed_out := await sign_out_excess_agents(at, name):
        sentences.append(f"Signed out: {', '.join(signed_out)}.")
    if systems is not None and OperatorRole.USE in section.roles:
        sentences.append("To use a new system, they must connect their agents again.")
    return Outcome(join_phrases(sentences))


async def _signed_access_notes(at: Installation, name: str) -> list[str]:
    agents = await at.store.read(partial(agents_signed_for_others, at, name))
    return (
        [f"These agents of others also stop, because {name} signed their access: {', '.join(agents)}."]
        if agents
        else []
    )


def _abilities(section: Mapping[str, Any]) -> str:
    duties = [ROLE_LABELS[OperatorRole(role)] for role in section["roles"] if role not in ("use", "approve")]
    return join_phrases([describe_access(section), *duties], "; and ")


def _newcomer(section: Mapping[str, Any]) -> str:
    if OperatorRole.ISSUE in section["roles"]:
        return "a new administrator"
    return "a new approver" if OperatorRole.APPROVE in section["roles"] else "a new person"
