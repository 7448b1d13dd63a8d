"""Chooses the read permissions of new decisions and tokens.

A decision lists them among its signed resources, with a prefix that no other resource can have. A decision that was
signed without them therefore never allows a read.
"""

from collections.abc import Collection, Iterable
from typing import Final

from _remit.error_codes import ErrorCode
from capabilities.issuer import DecisionRecord, Permission
from capabilities.reads import read_resource
from execution.catalog import Catalog
from execution.ports.reads import DEFAULT_SCOPE, PARTS_SCOPE, UNPUBLISHED_SCOPE
from server.exits import CommandFailed, ExitCode

DEFAULT_SCOPES: Final = (DEFAULT_SCOPE, PARTS_SCOPE)
_PREFIX: Final = "read:"


def read_scopes(*, no_reads: bool, drafts: bool, objects: Collection[str] = ()) -> tuple[str, ...]:
    """Return the scopes that --no-reads and --read-drafts ask for. Raises CommandFailed."""
    if drafts and (no_reads or set(objects) - {"*"}):
        other = "--no-reads" if no_reads else "--article"
        message = f"--read-drafts covers a whole site, so it cannot be combined with {other}."
        raise CommandFailed(ErrorCode.USAGE, message, "Remove one of the two options.", ExitCode.USAGE)
    return () if no_reads else (*DEFAULT_SCOPES, UNPUBLISHED_SCOPE) if drafts else DEFAULT_SCOPES


def check_drafts(decision: DecisionRecord, scopes: Collection[str]) -> None:
    """Raise CommandFailed if --read-drafts asks for more than an existing decision allows."""
    if UNPUBLISHED_SCOPE in scopes and not any(each.endswith(f"/{UNPUBLISHED_SCOPE}") for each in decision.reads):
        fix = "Give access to a WordPress site with --read-drafts, as in `remit up --new-access --read-drafts`."
        message = f"Access {decision.dec} does not allow reading drafts."
        raise CommandFailed("reads_not_decided", message, fix, ExitCode.AUTH)


def offered_reads(catalog: Catalog, permissions: Iterable[Permission], scopes: Collection[str]) -> tuple[str, ...]:
    """Return the read resources with those scopes that go with these permissions."""
    known = {
        (intent, scope) for (intent, _), read in catalog.reads.items() for scope in (read.scope, *read.optional_scopes)
    }
    known |= {(name, DEFAULT_SCOPE) for name in catalog.servers}  # a tool can be made a read later
    places = _fully_granted_places(permissions)
    return tuple(read_resource(*place, scope) for place in places for scope in scopes if (place[0], scope) in known)


def reads_within(reads: Iterable[str], permissions: Iterable[Permission]) -> tuple[str, ...]:
    """Narrow a decision's read resources to the places of a token's permissions."""
    places = _fully_granted_places(permissions)
    return tuple(each for each in reads if tuple(each.split("/")[:2]) in places)


def _fully_granted_places(permissions: Iterable[Permission]) -> list[tuple[str, str]]:
    """A read can return any object of its place, so a permission for single objects brings none."""
    return [
        (str(each.intent), name.split("/")[1]) for each in permissions for name in each.resources if name.endswith("/*")
    ]


def as_decision_resources(reads: Iterable[str]) -> list[str]:
    """Return read resources as a decision lists them."""
    return [_PREFIX + each for each in reads]


def listed_reads(resources: Iterable[str]) -> tuple[str, ...]:
    """Return the read resources among those of a decision."""
    return tuple(each.removeprefix(_PREFIX) for each in resources if each.startswith(_PREFIX))


def describe_reads(reads: Iterable[str]) -> str:
    """Describe read resources to a person."""
    posts = {DEFAULT_SCOPE: "published posts", UNPUBLISHED_SCOPE: "drafts and private posts"}
    posts[PARTS_SCOPE] = "templates, patterns, menus and terms (which it may also propose to edit)"
    named = []
    for name, place, scope in (each.split("/") for each in reads):
        what = posts.get(scope, scope) if name == "publish" else name
        named.append(what if place == "default" else f"{what} on {place}")
    return ", ".join(named) or "nothing"
