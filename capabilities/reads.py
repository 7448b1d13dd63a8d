"""The authorization detail that lets a token's bearer read external systems.

Its resources have the form `INTENT/PLACE/SCOPE`, without wildcards. It is not an intent, so an installation may still
have an intent named `read`. A token without this detail can read nothing.
"""

from typing import Final

from capabilities.errors import CredentialCode, CredentialError
from capabilities.resources import is_resource
from capabilities.strict_json import JsonValue

READ_TYPE: Final = "urn:remit:read:1"
_MEMBERS: Final = frozenset({"type", "locations", "resources"})


def read_resource(intent: str, place: str, scope: str) -> str:
    """Return the resource that grants one scope of reads at one place."""
    return f"{intent}/{place}/{scope}"


def read_details(resources: tuple[str, ...], location: str) -> list[JsonValue]:
    """Return the members to add to `authorization_details`: none if nothing may be read."""
    return [{"type": READ_TYPE, "locations": [location], "resources": list(resources)}] if resources else []


def split_reads(details: JsonValue, location: str) -> tuple[JsonValue, tuple[str, ...]]:
    """Separate `authorization_details` into the other details and the read resources. Raises CredentialError."""
    if not isinstance(details, list):
        return details, ()
    found = [each for each in details if isinstance(each, dict) and each.get("type") == READ_TYPE]
    if not found:
        return details, ()
    detail = found[0]
    if len(found) > 1 or not detail.keys() >= _MEMBERS:
        raise CredentialError(CredentialCode.INVALID_DETAILS, field="authorization_details")
    if detail.keys() != _MEMBERS:
        raise CredentialError(CredentialCode.UNKNOWN_DETAIL_MEMBER, field="authorization_details")
    if detail["locations"] != [location]:
        raise CredentialError(CredentialCode.WRONG_AUDIENCE, field="locations")
    listed = detail["resources"] if isinstance(detail["resources"], list) else []
    resources = tuple(each for each in listed if isinstance(each, str) and is_resource(each) and each.count("/") == 2)
    if not resources or len(set(resources)) != len(listed):
        raise CredentialError(CredentialCode.INVALID_DETAILS, field="resources")
    return [each for each in details if each is not detail], resources
