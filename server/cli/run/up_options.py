"""The options of `remit up` and its service that shape an agent's tokens. A limit stays until an option lifts it."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.access.limits import report_wider_access
from server.cli.output import Output
from server.cli.run.up_service import new_options_advice
from server.configuration.up_limits import OPTIONS_NAME, UpLimits, last_start_options
from server.exits import CommandFailed, ExitCode

ReadsOption = Annotated[bool, typer.Option("--reads", help="Allow reads again after --no-reads.")]


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenOptions:
    """The options as they were given. Raises CommandFailed if they contradict each other."""

    allow_rules: bool = False
    short_rules: bool = False
    no_rules: bool = False
    reads: bool = False
    no_reads: bool = False
    ttl_s: int | None = None

    def __post_init__(self) -> None:
        for subject in ("rules", "reads"):
            given = [word for word in self.words if word.endswith(subject)]
            if len(given) > 1:
                problem = f"{given[0]} and {given[1]} cannot be combined."
                raise CommandFailed(ErrorCode.USAGE, problem, "Remove one.", ExitCode.USAGE)

    @property
    def words(self) -> list[str]:
        """The options in a form that can be compared."""
        given = {
            "--allow-rules": self.allow_rules,
            "--short-rules": self.short_rules,
            "--no-rules": self.no_rules,
            "--reads": self.reads,
            "--no-reads": self.no_reads,
            f"--ttl {self.ttl_s}s": self.ttl_s,
        }
        return [option for option, value in given.items() if value]

    @property
    def team_rules(self) -> str | None:
        """The value of `[team] rules` that they ask for, if any."""
        chosen = {"all": self.allow_rules, "short": self.short_rules, "none": self.no_rules}
        return next((name for name, is_given in chosen.items() if is_given), None)

    def applied_to(self, earlier: UpLimits) -> UpLimits:
        """Return the limits that these options set, and the earlier ones that they do not lift."""
        return UpLimits(
            no_rules=self.no_rules or (earlier.no_rules and not (self.allow_rules or self.short_rules)),
            no_reads=self.no_reads or (earlier.no_reads and not self.reads),
            ttl_s=self.ttl_s or earlier.ttl_s,
            excluded=earlier.excluded,
            chosen=earlier.chosen,
        )

    def in_effect(self, earlier: UpLimits) -> TokenOptions:
        """Return the options that have the same effect without those earlier limits."""
        limits = self.applied_to(earlier)
        return TokenOptions(
            allow_rules=self.allow_rules, no_rules=limits.no_rules, no_reads=limits.no_reads, ttl_s=limits.ttl_s
        )


def report_limits(agent: str, given: TokenOptions, earlier: UpLimits, *, had_all_rules: bool) -> None:
    """Say which earlier limits were kept, and which were lifted."""
    limits = given.applied_to(earlier)
    output = Output(as_json=False)
    if limits.no_rules and not given.no_rules:
        output.note(f"Kept --no-rules for {agent}. --short-rules or --allow-rules lifts it.")
    if limits.no_reads and not given.no_reads:
        output.note(f"Kept --no-reads for {agent}. --reads lifts it.")
    if limits.ttl_s and not given.ttl_s:
        output.note(f"Kept --ttl {limits.ttl_s}s for {agent}.")
    if had_all_rules and given.team_rules is None:
        output.note("--allow-rules no longer applies, because it was not given again.")
    gains = []
    if given.allow_rules and (earlier.no_rules or not had_all_rules):
        gains.append("approval by any rule")
    elif earlier.no_rules and not limits.no_rules:
        gains.append("approval by its own rules of an hour")
    if earlier.no_reads and not limits.no_reads:
        gains.append("the reads that its access includes")
    if earlier.ttl_s and given.ttl_s and given.ttl_s > earlier.ttl_s:
        gains.append(f"tokens that last {given.ttl_s} seconds")
    report_wider_access(agent, gains)


def record_options(home: Path, options: Sequence[str]) -> None:
    """Record the options of the `remit up` that is starting."""
    (home / OPTIONS_NAME).write_text("\n".join(options), "ascii")


def require_options(home: Path, options: Sequence[str], *, opens_decision: bool) -> None:
    """Raise CommandFailed unless the running `remit up` has these options. They take effect only at a start."""
    running = set(last_start_options(home))
    if "--no-reads" not in running:
        running.add("--reads")
    if running.isdisjoint(("--no-rules", "--allow-rules")):
        running.add("--short-rules")
    if opens_decision:
        running.add("--no-reads")  # the new decision itself leaves the reads out
    if missing := " ".join(option for option in options if option not in running):
        message = f"`remit up` is already running without {missing}. Nothing was changed."
        raise CommandFailed("already_running", message, new_options_advice(home))
