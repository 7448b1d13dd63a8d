"""Says what is left to do after a token signing key was rotated, retired or revoked.

A revocation is stored in the journal, so every process obeys it at once. The key set is a file, and an exported home
keeps its own copy. Only a home with a PostgreSQL journal can have been exported.
"""

from typing import Final

from server.configuration.loader import Config

ROTATE_REVOKED_KEY: Final = "Run `remit keys rotate` to sign with a new key. Keep the old one revoked if it has leaked."
_EXPORT_GATEWAYS: Final = "Run `remit export-home gateway DIRECTORY` for each"


def after_rotation(config: Config, overlap_s: int) -> list[str]:
    """Return the steps that follow a rotation, in the order in which no valid token is refused."""
    if not config.uses_postgresql:
        return []
    minutes = -(-overlap_s // 60)
    return [
        f"Exported gateways refuse the new key's tokens until they have it. {_EXPORT_GATEWAYS}, before this home "
        "issues another token.",
        "An exported issuer still signs with the old key. After the gateways, run `remit export-home issuer "
        f"DIRECTORY`. Unless the old key has leaked, wait {minutes} minutes from then before you retire it.",
    ]


def after_retirement(config: Config, kid: str, *, is_revoked: bool) -> tuple[str, list[str]]:
    """Return where the retired key's tokens are refused, and the steps that are left."""
    if not config.uses_postgresql:
        return "Its tokens are no longer accepted.", []
    export = f"Exported gateways still have the key. {_EXPORT_GATEWAYS}."
    if is_revoked:
        return "It is revoked, so every gateway refuses its tokens.", [export]
    revoke = f"If the key has leaked, run `remit revoke key {kid}`, which every gateway obeys at once."
    return "This home refuses its tokens, but an exported gateway accepts them until it is updated.", [export, revoke]


def after_revocation(config: Config, kid: str, *, signs: bool, has_held_commands: bool) -> list[str]:
    """Return the steps that follow the revocation of a key. Lifting it would release forged commands too."""
    steps = []
    if signs:
        steps.append(
            f"No token can be issued until you run `remit keys rotate`. Then run `remit keys retire {kid} --now`."
        )
    elif config.uses_postgresql:
        steps.append("If an exported issuer still signs with this key, export the gateways again, and then the issuer.")
    if has_held_commands:
        steps.append(
            "Run `remit reauthorize COMMAND` for each genuine command. For a forged one, first run `remit cancel "
            "COMMAND`."
        )
    return steps
