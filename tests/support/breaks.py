"""Names what a program can no longer use, and reads which of those names the changelog announces."""

import re

from server.cli.help_text import CommandGroup


def broken_calls(released, current):
    """Yield `NAME` for each that is gone, and `NAME(PARAMETER)` for each parameter that a released call trips over."""
    for name, old in released.items():
        if name not in current:
            yield name
            continue
        new = current[name]
        for key, parameter in old.items():
            if key not in new or parameter["position"] not in (None, new[key]["position"]):
                yield f"{name}({key})"
        for key, parameter in new.items():
            if parameter["required"] and not old.get(key, {}).get("required"):
                yield f"{name}({key})"


def unknown_commands(command, line):
    """Return the command or the options that the parser lacks for `remit LINE`, each with its full name."""
    if line in ("help --all", "--version"):  # handled before the command line is parsed
        return []
    name = "remit"
    words = re.sub(r'"[^"]*"', "VALUE", line).split()
    while words and hasattr(command, "commands") and re.fullmatch("[a-z][a-z-]*", words[0]):
        word = CommandGroup.resolve_command_alias(command, words.pop(0))
        name = f"{name} {word}"
        if word not in command.commands:
            return [name]
        command = command.commands[word]
    flags = {"--help", *(flag for option in command.params for flag in (*option.opts, *option.secondary_opts))}
    given = [word.partition("=")[0] for word in words if word.startswith("--")]
    return [f"{name} {flag}" for flag in given if flag not in flags]


def announced_breaks(changelog):
    """Return the names in the tables headed "Breaking change", from the rows that also have an upgrade step."""
    names = set()
    for table in re.findall(r"(?m)^\| Breaking change \| Upgrade step \|\n((?:\|.*\n?)+)", changelog):
        for row in table.splitlines():
            change, step = row.split("|")[1:3]
            if step.strip():
                names.update(re.findall(r"`([^`]+)`", change))
    return names


def unreleased_part(changelog, version):
    """Return what is above the section of a release."""
    above, heading, _ = changelog.partition(f"\n## {version}\n")
    assert heading, f"The changelog has no section for {version}."
    return above
