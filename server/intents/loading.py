"""Loads the intents that remit.toml enables. They are trusted code, so an installed package alone enables nothing."""

import hashlib
import os
import re
import shlex
import stat
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stdout
from dataclasses import replace
from functools import cache, lru_cache
from importlib.metadata import EntryPoint, entry_points
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Final

from _remit import files
from execution.intents.model import DefinitionError, Intent
from server.configuration.loader import CONFIG_BYTES_MAX, CONFIG_NAME, Config, ConfigError

if TYPE_CHECKING:
    from execution.intents.connectors.definition import Connector
    from server.intents.declared.runtime import IntentRuntime
    from server.intents.wrapped.compiler import WrappedServer
    from server.intents.wrapped.file import WrappedFile

SERVER_BYTES_MAX: Final = 8 * 1024 * 1024
GROUP: Final = "remit.intents"
BUNDLED: Final[dict[str, str]] = {
    "order": "server.intents.orders:order_intent",
}
"""Intents that ship with Remit, in the syntax of entry points. One may be a function of the `Config`."""
SHIPPED: Final[dict[str, str]] = {
    "github_merge": "server.intents.shipped.github_merge:intent",
    "github_pull_request": "server.intents.shipped.github_pull_request:intent",
    "mail": "server.intents.shipped.mail:intent",
    "webhook": "server.intents.shipped.webhook:intent",
}
"""Like `BUNDLED`, for the Python intents that `remit wrap` enables. A connector may have one of these names."""
MODULES_KEPT_MAX: Final = 256
_SERVERS_KEPT_MAX: Final = 32
CONNECTOR_KEY: Final = "connector"
_CONNECTOR_GROUP: Final = "remit.connectors"
_BUNDLED_CONNECTORS: Final = {
    "database": "adapters.database:connector",
    "kubernetes": "adapters.kubernetes:connector",
    "maintainer": "adapters.database.postgresql.maintenance.tools:maintainer",
    "maintenance": "adapters.database.postgresql.maintenance.tools:maintenance",
    "upkeep": "adapters.upkeep:connector",
}


def load_intent(config: Config, name: str) -> Intent:
    """Load the intent that `[intent.NAME]` enables. Raises ConfigError."""
    where, file = f"{config.home / CONFIG_NAME}, [intent.{name}]", config.settings.intent[name].file
    found = _load_installed_intent(config, name, where) if file is None else config.path(file)
    intent = load_file(config, name, found) if isinstance(found, Path) else found
    if intent.name != name:
        fix = f"Rename the section to [intent.{intent.name}], or rename the intent."
        raise ConfigError(where, f'the intent is named "{intent.name}"', fix)
    return intent


def load_server(config: Config, name: str) -> WrappedServer | None:
    """Load `[intent.NAME]` if its file is that of a wrapped server. Raises ConfigError."""
    file = config.settings.intent[name].file
    server = load_server_file(config, name, config.path(file)) if file else None
    if server and server.name != name:
        fix = f"Rename the section to [intent.{server.name}], or change `name` in {file}."
        raise ConfigError(f"{config.home / CONFIG_NAME}, [intent.{name}]", f'the server is named "{server.name}"', fix)
    return server


def load_server_file(config: Config | None, name: str, path: Path) -> WrappedServer | None:
    """Load a wrapped server, or return None for any other kind of intent file. Raises ConfigError."""
    if (text := server_text(config, name, path)) is None:
        return None
    from server.intents.wrapped.compiler import WrappedServer
    from server.intents.wrapped.file import with_history

    runtime = replace(_intent_runtime(config), directory=path.absolute().parent)
    return WrappedServer(with_history(parse_server(text, path), runtime.history and runtime.history / name), runtime)


@lru_cache(maxsize=_SERVERS_KEPT_MAX)
def parse_server(text: str, path: Path) -> WrappedFile:
    """Parse each text once, because the catalog and every search for secrets load it. Raises ConfigError."""
    from server.intents.wrapped.file import parse_wrapped_file

    return parse_wrapped_file(text, str(path))


def server_text(config: Config | None, name: str, path: Path) -> str | None:
    """Return the file's text if it has tools instead of steps. Raises ConfigError."""
    if path.suffix != ".toml":
        return None
    with _explain_file_errors(config, name, path):
        text = files.read_text(path, bytes_max=SERVER_BYTES_MAX)
    has_tools = re.search(r"(?m)^[ \t]*\[[ \t]*tools[.\]]", text)
    return text if has_tools and not re.search(r"(?m)^\[\[steps]]", text) else None


def load_file(config: Config | None, name: str, path: Path) -> Intent:
    """Load an intent from a file of any type in FILE_LOADERS. Without a config, no copy is kept. Raises ConfigError."""
    if path.suffix not in FILE_LOADERS:
        raise ConfigError(str(path), "unsupported type of intent file", f"Use a {' or '.join(FILE_LOADERS)} file.")
    with _explain_file_errors(config, name, path):
        return FILE_LOADERS[path.suffix](config, name, path)


@contextmanager
def _explain_file_errors(config: Config | None, name: str, path: Path) -> Iterator[None]:
    try:
        if path.stat().st_mode & stat.S_IWOTH:
            problem = "writable by other users, who could control what Remit sends"
            raise ConfigError(str(path), problem, f"Run `chmod o-w {shlex.quote(str(path))}`.")
        yield
    except files.FileError as error:
        raise ConfigError(str(path), f"the file {error.problem}", error.fix) from None
    except OSError as error:
        fix = f"Check `file` under [intent.{name}] in {CONFIG_NAME}. A relative path starts at the home."
        fix = fix if config else "Check the path."
        raise ConfigError(str(error.filename or path), error.strerror or "unreadable", fix) from None
    except DefinitionError as error:
        raise ConfigError(str(path), "the intent is invalid", str(error)) from None


def _load_installed_intent(config: Config, name: str, where: str) -> Intent | Path:
    """An installed package takes precedence, so that a newly bundled intent never replaces somebody's own."""
    installed = entry_points(group=GROUP)
    values = sorted({point.value for point in installed.select(name=name)})
    if len(values) > 1:
        raise ConfigError(where, f"several packages provide this intent: {', '.join(values)}", "Uninstall all but one.")
    bundled = BUNDLED | SHIPPED
    if not values and name not in bundled:
        known = ", ".join(sorted({*installed.names, *bundled})) or "none"
        fix = f'Install its package in Remit\'s environment, or set file = "PATH". Installed intents: {known}.'
        raise ConfigError(where, f'no package provides the entry point "{name}" in the group {GROUP}', fix)
    point = EntryPoint(name, values[0] if values else bundled[name], GROUP)
    with _explain_import_errors(where, point.value.partition(":")[0].replace(".", os.sep)):
        found = point.load()
    if not values and callable(found):
        found = found(config)
    if not isinstance(found, Intent | Path):
        fix = 'Make the entry point name the object, for example "my_package:intent".'
        raise ConfigError(where, f"the entry point {point.value} is not a remit.Intent", fix)
    return found


def shipped_intent(config: Config, name: str) -> Intent:
    """Return one of `SHIPPED`, whether or not the home has enabled it."""
    intent: Intent = EntryPoint(name, SHIPPED[name], GROUP).load()(config)
    return intent


def _load_toml_file(config: Config | None, name: str, path: Path) -> Intent:
    from server.intents.declared.loader import load_declared_intent  # only homes that use it pay for the import

    return load_declared_intent(path, _intent_runtime(config))


def _intent_runtime(config: Config | None) -> IntentRuntime:
    from server.intents.declared.loader import HISTORY_FOLDER
    from server.intents.declared.runtime import IntentRuntime

    return (
        IntentRuntime(history=config.home / HISTORY_FOLDER, network=config.network, home=config.home)
        if config
        else IntentRuntime()
    )


def connector_name(config: Config, name: str) -> str | None:
    """Return the value of `connector` in `[intent.NAME]`, unless that key is one of an intent's own settings."""
    section = config.settings.intent[name]
    named = (section.model_extra or {}).get(CONNECTOR_KEY)
    if section.file is not None or not isinstance(named, str):
        return None
    return None if name in BUNDLED or name in _installed_intent_names() else named


@cache
def _installed_intent_names() -> frozenset[str]:
    return frozenset(entry_points(group=GROUP).names)


def load_connector(config: Config, name: str) -> Connector | None:
    """Load the connector that `[intent.NAME]` names, or that its Python file defines. Raises ConfigError."""
    if (named := connector_name(config, name)) is not None:
        return _load_installed_connector(named, f"{config.home / CONFIG_NAME}, [intent.{name}]")
    path = config.path(config.settings.intent[name].file or "")
    if path.suffix != ".py":
        return None
    from execution.intents.connectors.definition import Connector  # only homes that may use it pay for the import

    with _explain_file_errors(config, name, path):
        found = vars(_import_file(path, files.read_text(path, bytes_max=CONFIG_BYTES_MAX))).get(CONNECTOR_KEY)
    return found if isinstance(found, Connector) else None


def _load_installed_connector(name: str, where: str) -> Connector:
    from execution.intents.connectors.definition import Connector

    value = _BUNDLED_CONNECTORS.get(name)
    if value is None:
        installed = {point.name: point.value for point in entry_points(group=_CONNECTOR_GROUP)}
        if (value := installed.get(name)) is None:
            known = ", ".join(sorted({*_BUNDLED_CONNECTORS, *installed}))
            raise ConfigError(where, f'there is no connector "{name}"', f"Install its package, or use one of: {known}.")
    with _explain_import_errors(where, value.partition(":")[0].replace(".", os.sep)):
        found = EntryPoint(name, value, _CONNECTOR_GROUP).load()
    if not isinstance(found, Connector):
        fix = 'Make the entry point name the object, for example "my_package:connector".'
        raise ConfigError(where, f"the entry point {value} is not a remit.Connector", fix)
    return found


def _load_python_file(config: Config | None, name: str, path: Path) -> Intent:
    variables = vars(_import_file(path, files.read_text(path, bytes_max=CONFIG_BYTES_MAX)))
    intents = [each for each in (variables.get("intent"), *reversed(variables.values())) if isinstance(each, Intent)]
    if not intents:
        raise ConfigError(str(path), "the file defines no intent", f'Add intent = remit.Intent("{name}", ...).')
    return next((intent for intent in intents if intent.name == name), intents[0])


@lru_cache(maxsize=MODULES_KEPT_MAX)
def _import_file(path: Path, source: str) -> ModuleType:
    """Run the file once, as a package: `from . import client` works, and its folder cannot shadow other imports."""
    name = f"remit_intent_{hashlib.sha256(bytes(path)).hexdigest()[:16]}"
    spec = spec_from_file_location(name, path, submodule_search_locations=[str(path.parent)])
    assert spec is not None, "the file's name ends with .py"
    module = sys.modules[name] = module_from_spec(spec)
    with _explain_import_errors(str(path), str(path.parent)):
        exec(compile(source, path, "exec", dont_inherit=True), vars(module))  # noqa: S102  # named in remit.toml
    return module


@contextmanager
def _explain_import_errors(where: str, authors_path: str) -> Iterator[None]:
    """Report a failed import at the author's last line. Prints go to stderr, because stdout carries MCP or JSON."""
    try:
        with redirect_stdout(sys.stderr):
            yield
    except (Exception, SystemExit) as error:  # noqa: BLE001  # importing runs arbitrary code
        frames = [frame for frame in traceback.extract_tb(error.__traceback__) if authors_path in frame.filename]
        line = f" ({Path(frames[-1].filename).name}, line {frames[-1].lineno})" if frames else ""
        if isinstance(error, DefinitionError):
            raise ConfigError(where, f"the intent is invalid{line}", str(error)) from None
        fix = "Correct the intent's code."
        if isinstance(error, ModuleNotFoundError):
            fix = "Install it in Remit's environment. Import a file in the same folder with `from . import NAME`."
        raise ConfigError(where, f"the import raised {type(error).__name__}: {error}{line}", fix) from None


FILE_LOADERS: Final[dict[str, Callable[[Config | None, str, Path], Intent]]] = {
    ".py": _load_python_file,
    ".toml": _load_toml_file,
}
