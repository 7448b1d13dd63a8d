"""Installs the launcher through which Claude Code runs its commands, shell hooks and MCP servers on Linux.

Its folder is beside the client's settings and has copies of all that it needs, so it outlives Remit's installation.
All homes share it, because the client takes only one.
"""

import hashlib
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from _remit import confined_shell, hide_home
from capabilities.keyfile import PRIVATE_MODE, replace_file
from server.configuration.loader import environment_variable
from server.setup.clients.documents import table_at
from server.setup.clients.edits import AddedSetting, add_setting, is_present
from server.setup.clients.profiles import UNCONFINED_VARIABLE, McpHost
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.client_settings.claude_code import user_folder
from server.setup.wrapping.confinement.model import hidden_files

PREFIX_VARIABLE: Final = "CLAUDE_CODE_SHELL_PREFIX"
_TRIAL_TIMEOUT_S: Final = 30
_PRINT_METHOD: Final = "print(confined_shell.method_for(sys.argv[2]))"
_IMPORT: Final = "import sys; sys.path.insert(0, sys.argv[1]); from _remit import confined_shell"
_SCRIPT: Final = """\
#!{bash}
# Hides Remit's homes from a command of Claude Code. To stop that, remove {prefix} from its settings.json.
remit_folder=${{0%/*}}
remit_command=("$BASH" --norc -c "$1")
# The agent's commands are written for the user's shell, and those of hooks and MCP servers for sh.
if [[ $SHELL == *zsh* && (-n $CLAUDE_CODE_EXECPATH || -z $CLAUDE_PROJECT_DIR) ]]; then
  remit_command=("$SHELL" -c "$1")
fi
# Remit's own MCP entry sets this variable. A command cannot, because it runs only after this script.
if [[ -z ${unconfined} ]]; then
  for remit_python in {python} /usr/bin/python3 /usr/local/bin/python3; do
    if [[ -x $remit_python ]]; then
      exec "$remit_python" -I -S -c {code} "$remit_folder" "${{remit_command[@]}}"
    fi
  done
  echo "Warning: Python is missing, so Remit's home is not hidden from this command." >&2
fi
exec "${{remit_command[@]}}"
"""
_COST: Final = (
    "In every project, Claude Code's commands, hooks and MCP servers then cannot use sudo or other setuid programs"
)
_COSTS: Final = {
    "mount": f"{_COST}, write a SQLite file that Remit wraps, or read one outside a Git work tree. "
    "Other users' files appear to belong to nobody.",
    "rules": f"{_COST}, start a sandbox, or create files directly in your user folder and the others above the home. "
    "A SQLite file that Remit wraps stays readable and writable.",
}


def folder() -> Path:
    return user_folder() / "remit-shell"


def setting() -> AddedSetting:
    """Return what makes Claude Code use the launcher."""
    return AddedSetting(
        client=McpHost.CLAUDE_CODE,
        file=user_folder() / "settings.json",
        purpose="deny",
        keys=("env", PREFIX_VARIABLE),
        value=str(folder() / "run"),
    )


def knows(home: Path) -> bool:
    """Whether the launcher is installed, and has this home."""
    return _paths_file(home).exists()


def overriding_keys(settings: Mapping[str, Any]) -> Iterator[str]:
    """Yield the keys of a file of settings that switch the launcher off."""
    variables = table_at(settings, ("env",))
    if variables.get(PREFIX_VARIABLE, setting().value) != setting().value:
        yield f"env.{PREFIX_VARIABLE}"
    if variables.get(UNCONFINED_VARIABLE):
        yield f"env.{UNCONFINED_VARIABLE}"


def exempt_own_entries(home: Path, path: Path) -> bool:
    """Let the entries that earlier releases wrote for this home still start. Return whether the file changed."""
    file = ClientFile(path, McpHost.CLAUDE_CODE)
    before = file.text
    for entry in file.entries():
        uses_home = any(Path(word).is_relative_to(each) for word in entry.command for each in (home, home.resolve()))
        keys = (*entry.table, entry.name, "env", UNCONFINED_VARIABLE)
        exemption = AddedSetting(client=file.client, file=path, purpose="connect", keys=keys, value="1")
        if entry.is_remit and uses_home and not is_present(file, exemption):
            add_setting(file, exemption)
    if file.text != before:
        file.save()
    return file.text != before


class Launcher:
    """The launcher as it would work for one home on this machine. Creating this starts a process."""

    def __init__(self, home: Path) -> None:
        self._home = home.resolve()
        self.method = _working_method(self._home)

    @property
    def costs(self) -> str:
        return _COSTS[self.method]

    def obstacle(self, file: ClientFile) -> str | None:
        """Say why the launcher must not be installed."""
        if not self.method or _bash() is None:
            return "That needs Linux with bash, and with user namespaces or Landlock."
        if self.method == "rules" and self._home.is_relative_to(Path.cwd()) and Path.cwd() != Path.home():
            return "On this system, that would keep the agent from creating files in the current folder."
        if " -" in str(folder()):
            return f"Claude Code would take a part of {folder()} for an option."
        inherited = environment_variable(PREFIX_VARIABLE) or None
        for value in (table_at(file.document, ("env",)).get(PREFIX_VARIABLE), inherited):
            if value not in (None, setting().value):
                return f"You have set {PREFIX_VARIABLE}, and Remit does not replace your choice."
        return None


def install(home: Path, databases: Sequence[Path]) -> None:
    """Write or update the launcher, and add the home to it. Raises OSError, KeyFileError."""
    for name in ("_remit", confined_shell.HOMES_FOLDER):
        (folder() / name).mkdir(mode=0o700, parents=True, exist_ok=True)
    package = folder() / "_remit"
    replace_file(package / "__init__.py", b"", mode=PRIVATE_MODE)
    for source in map(Path, (hide_home.__file__, confined_shell.__file__)):
        replace_file(package / source.name, source.read_bytes(), mode=PRIVATE_MODE)
    _write_paths(home, databases)
    script = _SCRIPT.format(
        bash=_bash(),
        prefix=PREFIX_VARIABLE,
        unconfined=UNCONFINED_VARIABLE,
        python=shlex.quote(os.path.realpath(sys.executable)),
        code=shlex.quote(f"{_IMPORT}; confined_shell.main(*sys.argv[1:])"),
    )
    replace_file(folder() / "run", os.fsencode(script), mode=0o700)


def update_databases(home: Path, databases: Sequence[Path]) -> None:
    """Change which files are protected, if the launcher has this home. Raises OSError, KeyFileError."""
    if knows(home):
        install(home, databases)  # an earlier release's copy hides no database


def remove(home: Path) -> None:
    """Stop hiding the home. Raises what `ClientFile` raises."""
    _paths_file(home).unlink(missing_ok=True)
    remove_if_unused()


def remove_if_unused() -> None:
    """Delete the launcher unless the user's settings name it. Raises what `ClientFile` raises."""
    if folder().is_dir() and not is_present(ClientFile(setting().file, McpHost.CLAUDE_CODE), setting()):
        shutil.rmtree(folder())


def _write_paths(home: Path, databases: Sequence[Path]) -> None:
    paths = [*map(bytes, (home.resolve(), *databases)), b"", *map(bytes, hidden_files(databases))]
    replace_file(_paths_file(home), b"\0".join(paths), mode=PRIVATE_MODE)


def _paths_file(home: Path) -> Path:
    return folder() / confined_shell.HOMES_FOLDER / hashlib.sha256(bytes(home.resolve())).hexdigest()[:16]


def _bash() -> str | None:
    return shutil.which("bash", path=os.defpath) or shutil.which("bash")


def _working_method(home: Path) -> str:
    """The trial forks, which a process with threads must not do."""
    if not confined_shell.is_linux():
        return ""
    root = Path(confined_shell.__file__).parents[1]
    command = [sys.executable, "-I", "-S", "-c", f"{_IMPORT}; {_PRINT_METHOD}", str(root), str(home)]
    try:
        done = subprocess.run(  # noqa: S603 (our own script)
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_TRIAL_TIMEOUT_S, check=False
        )
    except OSError, subprocess.TimeoutExpired:
        return ""
    return done.stdout.strip()
