"""Decides with the operator whether `remit wrap` writes a profile into a server's file."""

import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from server.cli.questions import confirm
from server.cli.wrap.rules import RuledTools, changed_tools
from server.configuration.loader import Config, ConfigError
from server.intents.profiles.applying import (
    ProfileMatch,
    ServerOrigin,
    applied_profiles,
    matching_profile,
    unfit_profiles,
    with_profile,
)
from server.intents.profiles.files import Profile, is_described, known_profiles
from server.intents.wrapped.file import MODES, parse_wrapped_file
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.choices import ToolChoice
from server.setup.wrapping.install import wrapped_server_file
from server.setup.wrapping.source import RoutineNote, ToolSource


@dataclass(frozen=True, kw_only=True)
class ProfileChoice:
    """The profiles that a server could get. `wanted` is the choice made on the command line, if any."""

    name: str
    profiles: Sequence[Profile]
    origin: ServerOrigin
    wanted: bool | None
    is_new: bool

    @classmethod
    def load(
        cls,
        name: str,
        home: Path,
        config: Config | None,
        source: ToolSource,
        saved: Mapping[str, Any],
        wanted: bool | None,
    ) -> ProfileChoice:
        """Read the profiles. `saved` is the server's file, if it has one. Raises ConfigError."""
        file = {"systems": {name: source.system}, "directory": source.directory or ""} if source.system else saved
        folder = config.path(wrapped_server_file(config, name)).parent if config else home
        section = config.settings.intent.get(name) if config else None
        url = source.settings.get("url") or (section and getattr(next(iter(section.places().values())), "url", ""))
        return cls(
            name=name,
            profiles=() if wanted is False else known_profiles(home),
            origin=ServerOrigin.of(file, folder, str(url or "")),
            wanted=wanted,
            is_new=not saved,
        )

    def suggest_modes(self, found: Sequence[ToolChoice]) -> None:
        """Replace the suggestions for new tools with the modes in the profile of the server's package."""
        profile = next((each for each in self.profiles if self.origin.runs(each)), None)
        if profile is None:
            return
        tools = profile.for_version(self.origin.version_of(profile)).tools
        for choice in found:
            mode = tools.get(choice.upstream_name, {}).get("mode")
            if mode is None or choice.tool is None or choice.tool.unsupported or mode == choice.suggested:
                continue
            if self.is_new:
                choice.mode = choice.suggested = mode
                choice.note = f"suggested by the {profile.name} profile"
                choice.has_usual_note = True
            else:
                choice.suggested = max(choice.suggested, mode, key=MODES.index)

    def apply(self, text: str, rules: RuledTools, *, yes: bool) -> tuple[str, list[str]]:
        """Return the file's text and notes for the operator. Raises CommandFailed or ConfigError."""
        match = matching_profile(text, self.profiles, self.origin)
        unfit = list(unfit_profiles(text, self.profiles, self.origin))
        if match is None:
            return self._without_profile(text, unfit)
        profiled, notes = with_profile(text, match.profile)
        consequences = list(rules.consequences(changed_tools(tomllib.loads(text), tomllib.loads(profiled))))
        offer = " ".join([self._offer(match), *consequences])
        about_server = [match.profile.note] if match.profile.note and not match.is_applied else []
        has_keys = any(map(is_described, match.profile.tools.values()))
        is_certain = match.is_applied or (self.is_new and not match.doubt) or not has_keys
        if not (self.wanted or is_certain or (not yes and confirm(f"{offer}\nUse it?", default=not match.doubt))):
            return text, [*unfit, *about_server, f"{offer} To use it, run `remit wrap {self.name} --profile`."]
        if self.wanted or match.is_applied:  # otherwise the offer has named them
            notes += consequences
        _check_profiled_text(text, profiled, match.profile)
        is_added = has_keys and not match.is_applied
        added = [RoutineNote(f"Added the {match.profile.name} profile: {match.profile.adds}.")] if is_added else []
        return profiled, [*unfit, *about_server, *added, *self._release_advice(match), *notes]

    def _without_profile(self, text: str, unfit: list[str]) -> tuple[str, list[str]]:
        if self.wanted:
            names = ", ".join(profile.name for profile in self.profiles)
            problem = " ".join(unfit) or "No profile fits this server's tools."
            raise usage_error(problem, f"Remove --profile. There are profiles for: {names}.")
        if not (applied := applied_profiles(text)):
            return text, unfit
        removed = f"Removed the {' and '.join(sorted(applied))} profile, with its diffs, recovery and undo."
        return with_profile(text, None)[0], [*unfit, removed]

    def _release_advice(self, match: ProfileMatch) -> list[str]:
        if not match.problems:
            return []
        if match.version:
            found = f"The server is release {match.version} of {match.profile.packages[0]}."
            return [f"{found} {match.problems} Upgrade it, then run `remit wrap {self.name}`."]
        found = "Remit cannot tell which release the server is, so it takes precautions."
        return [f"{found} {match.problems} A command that names a later version needs none."]

    def _offer(self, match: ProfileMatch) -> str:
        offer = f"Remit has a profile for the {match.profile.name} server, which adds {match.profile.adds}."
        if match.doubt:
            return f"{offer} This server has the same tools, but {match.doubt}, so it may behave differently."
        return offer


def _check_profiled_text(text: str, profiled: str, profile: Profile) -> None:
    """Report a mistake in a profile's keys at the profile, because the server's file is not written."""
    try:
        parse_wrapped_file(profiled, profile.source)
    except ConfigError as error:
        try:
            parse_wrapped_file(text, "")
        except ConfigError:
            return  # the mistake is in the server's own tools, and the caller reports it
        raise error from None
