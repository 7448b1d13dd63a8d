"""Reads `systems/NAME.setup.toml`, which says what to ask for a shipped system and how to test the answers."""

import tomllib
from importlib.metadata import entry_points
from pathlib import Path
from typing import Final, Literal

from pydantic import Field

from adapters.upstream.calls import text_digest
from server.configuration.loader import Config
from server.intents.declared.schema import DeclarationTable, ReadTable
from server.intents.loading import CONNECTOR_KEY, GROUP, SHIPPED

FOLDER: Final = Path(__file__).with_name("systems")
_SUFFIX: Final = ".setup.toml"
_STAMP: Final = "# Shipped with Remit. `remit wrap` updates this file unless you have edited it. Digest: "


class Question(DeclarationTable):
    """`[ask.KEY]`: one setting or secret.

    kind: a `json_file` is a secret that the operator has as a file, such as the key of a service account.
    pattern: what the whole value, or each item of a list, must match. `hint` describes it.
    members: the members that a `json_file` must have.
    plain: `--set KEY=VALUE` is accepted for this secret, because its value is often harmless, as a URL can be.
    generated: Remit makes a signing secret if the operator has none.
    section: the key belongs to this section of remit.toml, and is asked for only if the home lacks that section.
    """

    prompt: str
    kind: Literal["text", "integer", "list", "secret", "json_file"] = "text"
    optional: bool = False
    default: str | None = None
    pattern: str | None = None
    hint: str = ""
    members: list[str] = Field(default_factory=list)
    plain: bool = False
    generated: bool = False
    section: str | None = None

    @property
    def is_secret(self) -> bool:
        return self.kind in ("secret", "json_file")


class SetupTest(ReadTable):
    """`[[tests]]`: a read that must succeed. Its `result` names settings that are saved from the response."""

    name: str = ""
    when: str | None = None
    require: str = "`true`"
    message: str


class Setup(DeclarationTable):
    """A shipped system.

    intents: the bundled Python intents that it enables. Without them, it enables the file `NAME.toml`.
    probe: a test in Python, as an entry point. It takes the `Config` and a place's settings, and returns symptoms.
    takes_pictures: its tools need uploads, for which a home without a site has no quota yet.
    """

    name: str
    title: str
    intents: list[str] = Field(default_factory=list)
    ask: dict[str, Question]
    tests: list[SetupTest] = Field(default_factory=list)
    probe: str | None = None
    takes_pictures: bool = False
    notes: list[str] = Field(default_factory=list)

    @property
    def sections(self) -> list[str]:
        """The names of its `[intent.NAME]` sections."""
        return self.intents or [self.name]

    def file_text(self) -> str | None:
        """Return the intent's file as a home gets it, or None if its intents are in Python."""
        if self.intents:
            return None
        text = (FOLDER / f"{self.name}.toml").read_text("utf-8")
        return f"{_STAMP}{text_digest(text)}\n{text}"


def shipped_names() -> list[str]:
    """Return the names of the shipped systems."""
    return sorted(file.name.removesuffix(_SUFFIX) for file in FOLDER.glob(f"*{_SUFFIX}"))


def load_setup(name: str) -> Setup | None:
    """Return the setup of a shipped system, or None for any other name."""
    if name not in shipped_names():
        return None
    keys = tomllib.loads((FOLDER / f"{name}{_SUFFIX}").read_text("utf-8"))
    return Setup.model_validate({"name": name, **keys})


def is_shipped_section(config: Config, name: str) -> bool:
    """Whether `[intent.NAME]` enables a shipped intent, and not something of the operator's with the same name."""
    section = config.settings.intent.get(name)
    if section is None:
        return False
    if section.file is None:
        is_own = name in entry_points(group=GROUP).names or CONNECTOR_KEY in (section.model_extra or {})
        return name in SHIPPED and not is_own
    try:
        return config.path(section.file).read_text("utf-8").startswith(_STAMP)
    except OSError, UnicodeError:
        return False


def is_edited(text: str) -> bool:
    """Whether a home's copy of a shipped file differs from what Remit wrote."""
    first_line, _, rest = text.partition("\n")
    return first_line != f"{_STAMP}{text_digest(rest)}"
