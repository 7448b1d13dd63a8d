"""Claude Code: deny rules stop its file tools and the commands that it recognizes, and its sandbox stops the rest."""

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, Literal

from server.setup.clients.documents import Table, list_at, table_at
from server.setup.clients.edits import AddedSetting
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.client_settings.claude_code import managed_folder, project_settings, user_folder
from server.setup.wrapping.confinement import launcher
from server.setup.wrapping.confinement.model import allows, documents, escape_brackets, hidden_files, why_no_path

_DENY: Final = ("permissions", "deny")
_DENY_READ: Final = ("sandbox", "filesystem", "denyRead")
_DENY_WRITE: Final = ("sandbox", "filesystem", "denyWrite")
_SWITCHES: Final = {"enabled": True, "failIfUnavailable": True, "allowUnsandboxedCommands": False}
_LINUX_TRIALS: Final = (
    ("bwrap", "--ro-bind", "/", "/", "--dev", "/dev", "--unshare-net", "--unshare-pid", "--proc", "/proc", "true"),
    ("socat", "-V"),
)
_MACOS_TRIALS: Final = (("sandbox-exec", "-p", "(version 1)(allow default)", "true"),)
_TRIAL_TIMEOUT_S: Final = 30


class ClaudeCode:
    client = McpHost.CLAUDE_CODE
    title = "Claude Code"
    costs = (
        "Claude Code's sandbox affects every project. Its commands then cannot reach local servers or write outside "
        "the project, as to ~/.cache, and `git add -A` can fail."
    )
    lost_settings = "Claude Code runs shell commands without its prompts, because Remit has turned on its sandbox."

    def settings_file(self) -> Path:
        return user_folder() / "settings.json"

    def command_rules(self) -> list[AddedSetting]:
        """With a second wildcard, a final ` *` no longer matches a command without arguments."""
        patterns = ("remit approve *", "*/remit approve*", "remit login *", "*/remit login*")
        return [self._item("deny", _DENY, f"Bash({pattern})") for pattern in patterns]

    def path_rules(self, home: Path) -> list[AddedSetting]:
        """A rule is a pattern, in which `//` starts an absolute path. The sandbox takes a path as it is."""
        rules = []
        for path in dict.fromkeys((home.resolve(), home.absolute())):
            rules += [self._item("deny", _DENY, f"{tool}(/{escape_brackets(path)}/**)") for tool in ("Read", "Edit")]
        return rules + [self._item("deny", keys, str(home.resolve())) for keys in (_DENY_READ, _DENY_WRITE)]

    def switches(self) -> list[AddedSetting]:
        file = self.settings_file()
        return [
            AddedSetting(client=self.client, file=file, purpose="sandbox", keys=("sandbox", name), value=value)
            for name, value in _SWITCHES.items()
        ]

    def sandbox_paths(self, home: Path, databases: Sequence[Path]) -> list[AddedSetting]:
        named = [path for path in databases if not why_no_path(path)]
        read_only = [self._item("sandbox", _DENY_WRITE, str(path)) for path in named]
        return read_only + [self._item("sandbox", _DENY_READ, str(path)) for path in hidden_files(named)]

    def kept_settings(self, home: Path, file: ClientFile) -> list[AddedSetting]:
        """By default, Claude Code does not prompt for a command that runs in its sandbox."""
        keys = ("sandbox", "autoAllowBashIfSandboxed")
        prompts = AddedSetting(client=self.client, file=file.path, purpose="sandbox", keys=keys, value=False)
        return [prompts] if allows(file, prompts) else []

    def sandbox_obstacle(self, file: ClientFile) -> str | None:
        """With `failIfUnavailable`, Claude Code refuses to run if its sandbox does not start."""
        for name, *arguments in _MACOS_TRIALS if sys.platform == "darwin" else _LINUX_TRIALS:
            if (program := shutil.which(name)) is None:
                return f"It needs {name}. On Linux, install the packages bubblewrap and socat, and run this again."
            if problem := _why_not_started([program, *arguments]):
                return f"It needs {name}, which does not start here: {problem}"
        return None

    def shared_switches(self, file: ClientFile, removed: Sequence[AddedSetting]) -> list[AddedSetting]:
        return []

    def why_ignored(self, file: ClientFile) -> str | None:
        try:
            json.loads(file.text.strip() or "{}")
        except ValueError:
            return f"Claude Code ignores all of {file.path} while it has comments or trailing commas"
        return None

    def overrides(self, home: Path, projects: Sequence[Path], *, has_sandbox: bool) -> Iterator[tuple[Path, str]]:
        managed = [
            user_folder() / "remote-settings.json",
            managed_folder() / "managed-settings.json",
            *sorted(managed_folder().glob("managed-settings.d/*.json")),
        ]
        own = [path for project in projects for path in project_settings(project)]
        has_launcher = not has_sandbox and launcher.knows(home)
        for path, document in documents([self.settings_file(), *own, *managed], self.client):
            if path in managed and document.get("allowManagedPermissionRulesOnly") is True:
                yield path, "allowManagedPermissionRulesOnly"
            if has_launcher:
                yield from ((path, key) for key in launcher.overriding_keys(document))
            if not has_sandbox:
                continue
            sandbox = table_at(document, ("sandbox",))
            for name, value in _SWITCHES.items():
                if sandbox.get(name, value) != value:
                    yield path, f"sandbox.{name}"
            if sandbox.get("excludedCommands"):
                yield path, "sandbox.excludedCommands"
            if table_at(sandbox, ("filesystem",)).get("disabled") is True:
                yield path, "sandbox.filesystem.disabled"
            if any(_is_in_home(str(each), path, home) for each in list_at(sandbox, ("filesystem", "allowRead"))):
                yield path, "sandbox.filesystem.allowRead"

    def _item(self, purpose: Literal["deny", "sandbox"], keys: Table, value: str) -> AddedSetting:
        file = self.settings_file()
        return AddedSetting(client=self.client, file=file, purpose=purpose, keys=keys, value=value, is_item=True)


def _why_not_started(command: Sequence[str]) -> str | None:
    try:
        done = subprocess.run(  # noqa: S603 (fixed words)
            command, stdin=subprocess.DEVNULL, capture_output=True, timeout=_TRIAL_TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    if done.returncode == 0:
        return None
    return done.stderr.decode(errors="replace").strip() or f"exit code {done.returncode}"


def _is_in_home(written: str, settings_file: Path, home: Path) -> bool:
    """A relative path in a project's settings starts at the project."""
    if written.startswith("~/"):
        written = str(Path.home()) + written[1:]
    path = settings_file.parent.parent / written
    return "\0" not in written and path.resolve().is_relative_to(home.resolve())
