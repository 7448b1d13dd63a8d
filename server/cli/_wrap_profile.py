"""Decides with the operator whether `remit wrap` writes a profile into a server's file."""

from __future__ import annotations

from typing import Final

from server.cli._questions import confirm

_BENEFITS: Final = "short titles, diffs, protection of later edits, recovery from lost responses and undo"


def apply_profile(name: str, text: str, *, wanted: bool | None, is_new: bool, yes: bool) -> tuple[str, list[str]]:
    """Return the file's text and notes for the operator. `wanted` is the choice made on the command line, if any."""
    from server.authoring.workspace import usage_error
    from server.intents._profiles import known_profiles, matching_profile, with_profile

    match = matching_profile(text)
    if match is None and wanted:
        names = ", ".join(profile.name for profile in known_profiles())
        raise usage_error("No profile fits this server's tools.", f"Remove --profile. There are profiles for: {names}.")
    if match is None or wanted is False:
        return with_profile(text, None) if "profile" in text else (text, [])
    offer = f"Remit has a profile for the {match.profile.name} server, which adds {_BENEFITS}."
    if match.doubt:
        offer += f" This server has the same tools, but {match.doubt}, so it may behave differently."
    elif not is_new:
        offer += " Approval rules for the changed tools must be added again."
    is_certain = match.is_applied or (is_new and not match.doubt)
    if not (wanted or is_certain or (not yes and confirm(f"{offer}\nUse it?", default=not match.doubt))):
        return text, [f"{offer} To use it, run `remit wrap {name} --profile`."]
    profiled, notes = with_profile(text, match.profile)
    return profiled, notes if match.is_applied else [f"Added the {match.profile.name} profile: {_BENEFITS}.", *notes]
