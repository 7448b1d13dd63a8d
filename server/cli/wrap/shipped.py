"""`remit wrap NAME` for a system that Remit ships: collects its settings and credentials, and reports the result."""

import base64
import getpass
import json
import re
import sys
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from _remit import files
from server.cli.access.limits import report_wider_access
from server.cli.options import with_home
from server.cli.output import Output, text_line
from server.cli.setup.setup import create_bare_home
from server.cli.wrap.draft import existing_config
from server.cli.wrap.login import offer_start_at_login, print_next_step
from server.configuration.loader import (
    CONFIG_NAME,
    SECRET_BYTES_MAX,
    Config,
    environment_variable,
    existing_home,
    load_config,
)
from server.configuration.secret_files import Setting
from server.exits import CommandFailed
from server.intents.declared.schema import suggest_spelling
from server.intents.loading import shipped_intent
from server.intents.shipped.setups import Question, Setup, is_shipped_section, load_setup
from server.machine import new_nonce
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.install import wrapped_server_file
from server.setup.wrapping.shipped_systems import Answers, enable

_SIGNING_SECRET_BYTES: Final = 32
_UPLOAD_MIB_PER_DAY: Final = 500


def shipped_setup(name: str, home: Path | None, *, has_settings: bool) -> Setup | None:
    """Return the system that Remit ships under this name, unless the command means one that the operator wrapped."""
    setup = load_setup(name)
    config = existing_config(existing_home(home)) if setup else None
    if config is None or has_settings:
        return setup
    return None if _is_taken(config, name) else setup


def _is_taken(config: Config, name: str) -> bool:
    section = config.settings.intent.get(name)
    if section is None or is_shipped_section(config, name):
        return False
    # The operator deletes an edited copy to get Remit's version again.
    return section.file != f"intents/{name}.toml" or config.path(section.file).exists()


def wrap_shipped(setup: Setup, options: Sequence[str], *, home: Path | None, output: Output, yes: bool) -> None:
    """Ask for what `options`, the values of --set, leave open. Then test and save it, in a new home if necessary."""
    folder = existing_home(home)
    config = existing_config(folder)
    _check_name_is_free(config, setup, home)
    answers, notes = _collect_answers(config, setup, _parse_options(options), may_ask=not yes)
    if config is None:
        create_bare_home(folder)
    _add_other_settings(load_config(folder), setup, _parse_options(options), answers)
    notes += _add_upload_quota(load_config(folder), setup, answers)
    notes += enable(folder, setup, answers)
    notes += setup.notes
    if config is not None:
        _report_longer_lists(config, setup, answers)
    file = folder / CONFIG_NAME
    result = {"home": folder, "created_home": config is None, "file": file, "intents": setup.sections, "notes": notes}
    created = f"Created the home {folder}. " if config is None else ""
    sections = " and ".join(f"[intent.{name}]" for name in setup.sections)
    summary = f"\n{created}Tested {setup.title} without writing to it. Wrote {sections} in {file}."
    output.show(result, text_line(summary, "bold green"), *map(text_line, notes))
    if config is None:
        offer_start_at_login(home, output, yes=yes)
    if not output.as_json:
        print_next_step(home)


def _check_name_is_free(config: Config | None, setup: Setup, home: Path | None) -> None:
    if config is None:
        return
    for name in setup.sections:
        is_new_file = name not in config.settings.intent and not setup.intents
        if is_new_file and (file := config.path(wrapped_server_file(config, name))).exists():
            raise CommandFailed("exists", f"{file} already exists.", "Rename or remove that file.")
        if _is_taken(config, name):
            fix = with_home(f"Run `remit unwrap {name}` first, or rename that intent.", home)
            raise CommandFailed("exists", f'"{name}" is already another system of this home.', fix)


def _parse_options(options: Sequence[str]) -> dict[str, str]:
    if not all("=" in option for option in options):
        raise usage_error("--set needs a key and a value.", "Write --set KEY=VALUE.")
    given: dict[str, str] = {}
    for key, _, value in (option.partition("=") for option in options):
        if key in given:
            raise usage_error(f"--set {key} is given twice.", "Give it once. Separate the items of a list with commas.")
        given[key] = value
    return given


def _collect_answers(
    config: Config | None, setup: Setup, given: Mapping[str, str], *, may_ask: bool
) -> tuple[Answers, list[str]]:
    answers = Answers()
    notes = []
    for key, question in setup.ask.items():
        has_section = bool(config and question.section and getattr(config.settings, question.section))
        value = _value_of_option(key, question, given)
        is_saved = has_section or _is_saved(config, setup, key)
        is_needed = not (is_saved or question.optional or question.default or question.generated)
        # Whoever passes --set is asked only for what is missing.
        if value is None and may_ask and not has_section and (is_needed or not given):
            value = _ask(key, question, is_saved=is_saved)
        if value is None and is_needed:
            raise usage_error(f"{setup.title} needs a value: {question.prompt}.", f"Add {_option_for(key, question)}.")
        if value is None and not is_saved and question.default:
            value = _parse_value(key, question, question.default)
        if value is None and not is_saved and question.generated:
            value = "whsec_" + base64.b64encode(new_nonce(_SIGNING_SECRET_BYTES)).decode()
            notes.append(
                f"Remit made a signing secret, for a receiver that checks signatures. `{key}_file` names its file."
            )
        if value is None:
            continue
        values: dict[Setting, Any] = answers.secrets if question.is_secret else answers.settings
        for table in _tables_of(setup, question):
            values.setdefault(table, {})[key] = value
    return answers, notes


def _tables_of(setup: Setup, question: Question) -> list[Setting]:
    if question.section:
        return [(question.section,)]
    return [("intent", name) for name in setup.sections]


def _is_saved(config: Config | None, setup: Setup, key: str) -> bool:
    """Whether every place of the system has this setting or secret."""
    if config is None or not config.settings.intent.keys() >= set(setup.sections):
        return False
    places = [place for name in setup.sections for place in config.settings.intent[name].places().values()]
    return all({key, f"{key}_file", f"{key}_env"} & set(place.model_extra or ()) for place in places)


def _option_for(key: str, question: Question) -> str:
    if question.kind == "json_file":
        return f"--set {key}_file=PATH"
    if question.is_secret and not question.plain:
        return f"--set {key}_env=VARIABLE or --set {key}_file=PATH"
    return f"--set {key}=VALUE"


def _spellings(key: str, question: Question) -> list[str]:
    return [key, f"{key}_file", f"{key}_env"] if question.is_secret else [key]


def _value_of_option(key: str, question: Question, given: Mapping[str, str]) -> Any:
    """Return the value that --set gives, or None."""
    used = [name for name in _spellings(key, question) if name in given]
    if not used:
        return None
    if len(used) > 1:
        raise usage_error(f"--set {used[0]} and --set {used[1]} exclude each other.", "Use one of them.")
    text = given[used[0]]
    if used[0] == f"{key}_file":
        return _parse_value(key, question, _read_file(text))
    if used[0] == f"{key}_env":
        if not (value := environment_variable(text)):
            # The text is not repeated, because people paste the secret itself here.
            raise usage_error(f"The variable of --set {key}_env is not set.", "Export it, and pass only its name.")
        return _parse_value(key, question, value)
    if question.is_secret and not question.plain:
        problem = f"{key} is a secret, and other users can read a command line."
        raise usage_error(problem, f"Use {_option_for(key, question)}.")
    return _parse_value(key, question, text)


def _read_file(path: str) -> str:
    try:
        return files.read_text(Path(path).expanduser(), bytes_max=SECRET_BYTES_MAX)
    except OSError as error:
        # The path is not repeated, because people paste the file's content instead.
        raise usage_error(f"Cannot read the credential's file: {error.strerror}.", "Check its path.") from None


def _ask(key: str, question: Question, *, is_saved: bool) -> Any:
    """Ask on stderr, so that --json stays valid. Return None for an empty answer, or without input."""
    prompt = f"{question.prompt}{_meaning_of_enter(question, is_saved=is_saved)}: "
    is_terminal = bool(sys.stdin) and sys.stdin.isatty()
    while typed := _read_answer(prompt, is_hidden=is_terminal and question.kind == "secret"):
        try:
            return _parse_value(key, question, _read_file(typed) if question.kind == "json_file" else typed)
        except CommandFailed as error:
            if not is_terminal:
                raise
            print(f"{error} {error.fix}", file=sys.stderr)
    return None


def _meaning_of_enter(question: Question, *, is_saved: bool) -> str:
    if is_saved:
        return " [keep]"
    if question.generated:
        return " [make one]"
    if question.default:
        return f" [{question.default}]"
    return " [none]" if question.optional else ""


def _read_answer(prompt: str, *, is_hidden: bool) -> str:
    try:
        if is_hidden:
            return getpass.getpass(prompt).strip()
        print(prompt, end="", file=sys.stderr, flush=True)
        return sys.stdin.readline().strip() if sys.stdin else ""
    except OSError, EOFError:
        return ""


def _parse_value(key: str, question: Question, text: str) -> Any:
    """Return the value to save. A message never quotes it. Raises CommandFailed."""
    text = text.strip()
    if question.kind == "json_file":
        return _json_on_one_line(key, question, text)
    items = text.replace(",", " ").split() if question.kind == "list" else [text]
    pattern = question.pattern or (r"[0-9]{1,9}" if question.kind == "integer" else ".+")
    if not items or not all(re.fullmatch(pattern, item) for item in items):
        raise usage_error(
            f"The value of {key} is invalid.", question.hint or f"Give this, on one line: {question.prompt}."
        )
    if question.kind == "integer":
        return int(text)
    return items if question.kind == "list" else text


def _json_on_one_line(key: str, question: Question, text: str) -> str:
    fix = question.hint or "Use the key file as it was downloaded."
    try:
        document = json.loads(text)
    except ValueError:
        document = None
    if not isinstance(document, dict):
        raise usage_error(f"The file of {key} is not a JSON object.", fix)
    if missing := [name for name in question.members if not document.get(name)]:
        raise usage_error(f"The file of {key} lacks {', '.join(missing)}.", fix)
    return json.dumps(document, separators=(",", ":"))


def _add_other_settings(config: Config, setup: Setup, given: Mapping[str, str], answers: Answers) -> None:
    """Add the settings that have a default and no question, such as the API's URL."""
    asked = {name for key, question in setup.ask.items() for name in _spellings(key, question)}
    if given.keys() <= asked:
        return
    defaults = {name: _default_settings(config, setup, name) for name in setup.sections}
    for key in (key for key in given if key not in asked):
        sections = [name for name in setup.sections if key in defaults[name]]
        if not sections:
            known = asked.union(*defaults.values())
            raise usage_error(f'{setup.title} has no setting "{key}".', suggest_spelling(key, known))
        for name in sections:
            answers.settings.setdefault(("intent", name), {})[key] = _typed_like(defaults[name][key], key, given[key])


def _add_upload_quota(config: Config, setup: Setup, answers: Answers) -> list[str]:
    """Return a note if it is added. The quota is for all agents, so a home with a site keeps what it has."""
    is_decided = config.settings.site or "upload_mib_per_day" in config.settings.limits.model_fields_set
    if is_decided or not setup.takes_pictures:
        return []
    answers.settings.setdefault(("limits",), {})["upload_mib_per_day"] = _UPLOAD_MIB_PER_DAY
    return [f"An agent may upload {_UPLOAD_MIB_PER_DAY} MiB of pictures a day. [limits] upload_mib_per_day sets that."]


def _default_settings(config: Config, setup: Setup, name: str) -> dict[str, Any]:
    if (text := setup.file_text()) is not None:
        return dict(tomllib.loads(text).get("settings", {}))
    model = shipped_intent(config, name).settings
    assert model is not None, "every shipped intent has settings"
    return {key: field.default for key, field in model.model_fields.items() if not field.is_required()}


def _typed_like(default: Any, key: str, text: str) -> Any:
    """Read the text as TOML, unless the setting is a text."""
    if default is None or isinstance(default, str):
        return text
    try:
        return tomllib.loads(f"value = {text}")["value"]
    except tomllib.TOMLDecodeError:
        raise usage_error(f"The value of {key} is invalid.", f"Write it like {json.dumps(default)}.") from None


def _report_longer_lists(before: Config, setup: Setup, answers: Answers) -> None:
    """A list in the settings says what agents may reach, such as the recipients of mail."""
    for name in (name for name in setup.sections if name in before.settings.intent):
        saved = before.settings.intent[name].model_extra or {}
        for key, value in answers.settings.get(("intent", name), {}).items():
            if isinstance(value, list):
                report_wider_access(f"agents on {name}", [item for item in value if item not in saved.get(key, ())])
