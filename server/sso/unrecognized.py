"""Finds the people whose account at the provider Remit does not know.

Any newcomer could be one of them, with a second name or back after a removal. Nobody joins by signing in until they
have linked an account, or an administrator has accepted that risk.
"""

from collections.abc import Collection
from dataclasses import dataclass

from execution.store.access import people
from server.configuration.loader import Config, load_config
from server.configuration.sso.memberships import read_memberships
from server.configuration.sso_sections import SsoSection
from server.permissions.operators import KEY_SUFFIX, KEYS_FOLDER
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True, kw_only=True)
class Unrecognized:
    """The current and the removed people who never linked an account."""

    current: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()

    @property
    def names(self) -> list[str]:
        """All of them."""
        return [*self.current, *self.removed]

    def pausing(self, sso: SsoSection) -> Unrecognized:
        """Return those because of whom newcomers cannot join."""
        if sso.invited_only:
            return Unrecognized()
        return Unrecognized(
            current=tuple(name for name in self.current if name not in sso.accepted_unlinked),
            removed=tuple(name for name in self.removed if name not in sso.accepted_removed),
        )


def unlinked_people(config: Config) -> list[str]:
    """Return the people who have not linked an account, except those whose key file is in the home."""
    names = sorted(name for name, person in config.settings.operator.items() if person.sso is None)
    return [name for name in names if not (config.home / KEYS_FOLDER / f"{name}{KEY_SUFFIX}").exists()]


def find_unrecognized(config: Config, removed: Collection[str]) -> Unrecognized:
    """Compare the current and the removed people with the accounts that have signed in. Raises CommandFailed."""
    ever_linked = {each.person for each in read_memberships(config.home).values()}
    return Unrecognized(
        current=tuple(name for name in unlinked_people(config) if name not in ever_linked),
        removed=tuple(sorted(set(removed) - ever_linked - set(config.settings.operator))),
    )


async def load_unrecognized(at: Installation) -> Unrecognized:
    """Like `find_unrecognized`, with the journal's removals and remit.toml as it is now."""
    removals = await at.store.read(people.removals)
    return find_unrecognized(load_config(at.config.home), [each.name for each in removals])


def describe_pause(pausing: Unrecognized) -> list[str]:
    """Tell an administrator why newcomers cannot join, and what to do. Empty if they can."""
    if not pausing.names:
        return []
    lines = ["New people cannot join through single sign-on for now. Linked accounts and invitations still work."]
    if pausing.current:
        lines.append(
            f"{', '.join(pausing.current)} could join under a second name and approve their own changes. Ask them to "
            "link their account on the Passkeys page. If they have none, run `remit sso setup --any-member`."
        )
    if pausing.removed:
        lines.append(
            f"{', '.join(pausing.removed)} never linked an account, and could return under another name. Remove them "
            "from the groups at your provider, then run `remit sso setup --any-member`."
        )
    return lines
