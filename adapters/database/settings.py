"""The settings of one database, which `remit wrap NAME --database` writes to remit.toml."""

import re
import shlex
from abc import abstractmethod
from functools import cache, lru_cache
from importlib import import_module
from pathlib import Path
from typing import Any, ClassVar, Final, Literal, Self, cast

from pydantic import BaseModel, ConfigDict, Field, PrivateAttr, model_validator

from adapters.database import remembered_tls
from adapters.database.parts import Part
from remit import Secret

MARKER_TABLE: Final = "remit_writes"
PASSWORD_IN_URL: Final = "url must not contain a password; use reader_password_file and writer_password_file"  # noqa: S105 - a message
_MYSQL_SCHEMES: Final = ("mysql://", "mariadb://")
POLICY_SETTING: Final = re.compile(r"[A-Za-z_]\w*(\.[A-Za-z_]\w*)+=[^\0]*")
"""PostgreSQL's own settings, such as `role`, have no dot."""


class Settings(BaseModel):
    """A PostgreSQL, MySQL or MariaDB database (`url`), or a SQLite file (`path`).

    You can edit the limits, `search_path`, `time_zone`, `date_order`, `mask_credentials`, `mask_identifiers`,
    `limit_functions` and `unmasked_names`. Change the other keys with `remit wrap`, which also changes the grants.
    """

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)

    url: str = Field(default="", description="The postgresql://, mysql:// or mariadb:// URL, without a login.")
    read_url: str = Field(default="", description="The URL of a replica for agents' queries, without a login.")
    path: str = Field(default="", description="The absolute path of the SQLite file.")
    reader: str = Field(default="", description="The login for reads and previews.")
    reader_password: Secret | None = Field(default=None, description="The reader's password.")
    writer: str = Field(default="", description="The login for approved writes.")
    writer_password: Secret | None = Field(default=None, description="The writer's password.")
    follow_migrations: bool | None = Field(
        default=None, description="Setup has arranged to follow migrations, or with false, was told not to."
    )
    granter_password: Secret | None = Field(
        default=None, description="The password of the login that follows migrations."
    )
    followed_schemas: tuple[str, ...] = Field(
        default=(), description="The PostgreSQL schemas whose new tables agents get."
    )
    table_ids: str = Field(default="", description="PostgreSQL's IDs of the tables that setup saw.")
    read_only: bool = Field(default=False, description="There is no writer, and agents cannot propose changes.")
    login_suffix: str = Field(default="", description="What a pooler needs after each login's name, such as .PROJECT.")
    marker_schema: str = Field(
        default="remit", description="The schema that holds the marker table. On MySQL, the start of its name."
    )
    search_path: tuple[str, ...] = Field(
        default=(), description="The schemas in which unqualified names are looked up. Setup copies the owner's."
    )
    time_zone: str = Field(
        default="",
        description="PostgreSQL's TimeZone. Setup copies the owner's, so set it if your application has another.",
    )
    date_order: Literal["", "DMY", "MDY", "YMD"] = Field(
        default="", description="How PostgreSQL reads a date such as 01/02/03. Setup copies the owner's order."
    )
    leave_out: tuple[str, ...] = Field(default=(), description="Each is SCHEMA, SCHEMA.TABLE or SCHEMA.TABLE.COLUMN.")
    leave_out_patterns: tuple[str, ...] = Field(
        default=(), description="The arguments of --leave-out and --mask, which also apply to what migrations add."
    )
    include: tuple[str, ...] = Field(
        default=(), description="Names that setup must not leave out by default, and SCHEMA.FUNCTION()."
    )
    only: tuple[str, ...] = Field(default=(), description="If set, agents get no other SCHEMA.TABLE.COLUMN.")
    reasons: tuple[str, ...] = Field(default=(), description="Why setup left a name out. Each is NAME: REASON.")
    schema_outline: str = Field(default="", description="Digests of names, by which setup recognizes a rename.")
    mask: tuple[str, ...] = Field(default=(), description="The left-out columns of which reads get a pseudonym.")
    mask_credentials: bool = Field(
        default=False,
        description="Mask secrets in settings rows, documents and URLs. Setup turns this on for a new database.",
    )
    mask_identifiers: bool | None = Field(
        default=None,
        description="Setup masks card numbers, IBANs, and passport, tax and social security numbers. "
        "Setup turns this on for a new database.",
    )
    limit_functions: bool | None = Field(
        default=None,
        description="On PostgreSQL, agents can call only the SECURITY DEFINER functions in `include`. "
        "Setup turns this on for a new database.",
    )
    unmasked_names: tuple[str, ...] = Field(
        default=(), description="The exact names of settings and keys that are masked by mistake."
    )
    settings_tables: tuple[str, ...] = Field(default=(), description="Each is TABLE.VALUE_COLUMN=NAME_COLUMN.")
    all_rows: bool = Field(default=False, description="Setup adds row security policies for the two logins.")
    policy_settings: tuple[str, ...] = Field(default=(), description="Each is NAME=VALUE, for row security policies.")
    confirmed_publications: tuple[str, ...] = Field(
        default=(), description="Publications of all tables whose subscribers have the marker table."
    )
    read_rows_max: int = Field(default=1000, ge=1, le=100_000, description="The most rows in the result of a read.")
    read_timeout_s: float = Field(default=15.0, gt=0, le=40, description="The time for one query of a read.")
    write_timeout_s: float = Field(
        default=45.0,
        gt=0,
        le=120,
        description="The time for one query of a preview, and for a write's transaction. "
        "A write with a slow preview gets longer, unless this is below the default.",
    )
    lock_timeout_s: float = Field(
        default=3.0, gt=0, le=120, description="The wait for a lock, after which Remit tries again later."
    )

    _home: Path | None = PrivateAttr(default=None)
    _system: str = PrivateAttr(default="NAME")
    _companions: dict[str, str] = PrivateAttr(default_factory=dict)

    def model_post_init(self, context: Any, /) -> None:
        """Settings from remit.toml know their home, which no policy hash covers."""
        context = context or {}
        self._home = context.get("home")
        self._system = context.get("for_system") or context.get("system", "NAME")
        self._companions = context.get("companions", {})

    def with_system_name(self, advice: str) -> str:
        """Complete the advice to run setup, where Remit itself would not, or would name another system."""
        return advice.replace("remit wrap NAME", f"remit wrap {self._system}")

    def companion(self, connector: str) -> str:
        """Return the name of the system with that connector which works on this database, or an empty string."""
        return self._companions.get(connector, "")

    @model_validator(mode="after")
    def _validate_target(self) -> Self:
        if bool(self.url) == bool(self.path):
            raise ValueError("set either url (PostgreSQL, MySQL or MariaDB) or path (SQLite)")
        if not set(self.mask) <= set(self.leave_out):
            raise ValueError("each name in mask must be in leave_out too; set both with `remit wrap --mask`")
        if self.read_only and (self.writer or self.mask):
            raise ValueError("with read_only, there is neither a writer nor a mask")
        if self.url and not (self.reader and (self.writer or self.read_only)):
            raise ValueError("set reader and writer to the names of two logins")
        if not all(map(POLICY_SETTING.fullmatch, self.policy_settings)):
            raise ValueError("each of policy_settings must be NAME=VALUE, with a dot in NAME, as in app.tenant=7")
        if not all(re.fullmatch(r"(?s).+\..+=.+", entry) for entry in self.settings_tables):
            raise ValueError("each of settings_tables must be TABLE.VALUE_COLUMN=NAME_COLUMN; `remit wrap` sets them")
        self.location.validate()
        return self

    @model_validator(mode="after")
    def _validate_replica(self) -> Self:
        if not self.read_url:
            return self
        if self.path or self.read_only:
            raise ValueError("read_url cannot be used with path (SQLite) or read_only")
        if self.read_url.startswith(_MYSQL_SCHEMES) != self.url.startswith(_MYSQL_SCHEMES):
            raise ValueError("read_url and url must name the same kind of database")
        try:
            self.model_copy(update={"url": self.read_url}).location.validate()
        except ValueError as error:
            raise ValueError(f"read_url is not valid: {error}") from None
        return self

    def for_replica(self) -> Settings:
        """Return the settings with which the same logins connect to `read_url`."""
        replica = self.model_copy(update={"url": self.location.replica_url(), "read_url": ""})
        replica._home = None  # its address may lead to several servers, so one connection says too little
        return replica

    @property
    def connection_url(self) -> str:
        """`url`, with the strongest protection that has worked if it names none."""
        return remembered_tls.recall(self._home, self.url) if self._home and self.url else self.url

    @property
    def can_learn_protection(self) -> bool:
        """Whether a client should look for a stronger protection, and pass it to `remember_protection`."""
        return self._home is not None and self.location.is_unprotected() and self.location.is_one_server()

    def remember_protection(self, url: str) -> None:
        """Make this the `connection_url` of every process in the home."""
        assert self._home is not None
        remembered_tls.remember(self._home, self.url, url)

    def for_granter(self) -> Settings:
        """Return the settings in which the login that follows migrations takes the writer's place."""
        return self.model_copy(update={"writer": self.granter, "writer_password": self.granter_password})

    @property
    def granter(self) -> str:
        """The login that follows migrations. Its name is as long as the others, because MySQL limits the length."""
        return f"{self.marker_schema}_grants"

    @property
    def is_following(self) -> bool:
        """Whether workers follow migrations. An edit by hand cannot make them widen an allow list."""
        return bool(self.follow_migrations) and not (self.only or self.read_only)

    @property
    def setup_command(self) -> str:
        """The command that runs setup again. NAME stands for the system's name."""
        if self.path:
            return "remit wrap NAME"
        return f"remit wrap NAME --database {shlex.quote(self.url.replace('://', '://OWNER@', 1))}"

    @property
    def kind(self) -> str:
        """The name of the folder that holds this database's own code."""
        if self.path:
            return "sqlite"
        return "mysql" if self.url.startswith(_MYSQL_SCHEMES) else "postgresql"

    @property
    def logins(self) -> list[tuple[bool, str]]:
        """Each login's name, after whether it is the writer."""
        return [(False, self.reader)] if self.read_only else [(False, self.reader), (True, self.writer)]

    @property
    def location(self) -> Location:
        """What the URL or path means to this kind of database."""
        return Location.of(self.kind)(self)

    @property
    def marker(self) -> str:
        """The marker table's qualified and quoted name."""
        return quoted(*self.location.marker)

    def hides(self, *name: str) -> bool:
        """Return whether agents must not see this schema, table or column. SQLite's schema is `main`."""
        return self.leaves_out(*name) or not self.allows(*name)

    def leaves_out(self, *name: str) -> bool:
        """Return whether it is hidden whatever the allow list says."""
        location = self.location
        prefixes = {".".join(name[:length]) for length in range(1, len(name) + 1)}
        return location.is_remits(name) or location.is_any_listed(prefixes, self.leave_out)

    def allows(self, *name: str) -> bool:
        """Return whether the allow list, if there is one, has this column or a column of this table or schema."""
        if not self.only:
            return True
        ignores_case = self.location.ignores_case
        dotted = ".".join(filter(None, name))
        return (dotted.lower() if ignores_case else dotted) in _with_prefixes(self.only, ignores_case=ignores_case)

    def reason_for(self, *name: str) -> str:
        """Return why setup left this out, or the table or schema that it belongs to. It may be unknown."""
        starts = [f"{'.'.join(name[:length])}: " for length in range(1, len(name) + 1)]
        return next(
            (each.removeprefix(start) for start in starts for each in self.reasons if each.startswith(start)), ""
        )

    def masks(self, schema: str, table: str, column: str) -> bool:
        """Return whether reads get a pseudonym of this left-out column, and approvers its value."""
        return self.location.is_any_listed({f"{schema}.{table}.{column}"}, self.mask)

    def describe(self) -> str:
        """Name the database for approvers."""
        return self.location.describe()


class Location(Part):
    """Where a database is, and how the things in it are named.

    Attributes:
        ignores_case: Names in `leave_out` and `mask` match in any case.
        has_schemas: Agents can use several schemas, so messages name them.
    """

    ignores_case: ClassVar[bool]
    has_schemas: ClassVar[bool]

    def __init__(self, settings: Settings) -> None:
        self.settings = settings

    @classmethod
    def of(cls, kind: str) -> type[Self]:
        """Every process reads the settings, so this avoids the folder's `parts.py`, which imports every other part."""
        return cast("type[Self]", _location_class(kind))

    @property
    @abstractmethod
    def product(self) -> str:
        """The database system's name."""

    @property
    @abstractmethod
    def marker(self) -> tuple[str, str]:
        """The marker table's schema and name."""

    @abstractmethod
    def validate(self) -> None:
        """Raise ValueError unless the URL or path can be used."""

    @abstractmethod
    def describe(self) -> str:
        """Name the database for approvers."""

    @abstractmethod
    def is_remits(self, name: tuple[str, ...]) -> bool:
        """Return whether setup created this schema, table or column."""

    def certificate_advice(self) -> str:
        """Say how to check the server's certificate, if the server is remote and the URL does not do that."""
        return ""

    def is_unprotected(self) -> bool:
        """Return whether the server is remote, and no TLS mode is chosen or remembered for it."""
        return False

    def is_one_server(self) -> bool:
        """Return whether the URL names only one server."""
        return True

    def replica_url(self) -> str:
        """Return `read_url`, with whatever a replica shares with the primary's URL."""
        return self.settings.read_url

    def is_any_listed(self, names: set[str], entries: tuple[str, ...]) -> bool:
        """Return whether one of the dotted names is among the entries."""
        if self.ignores_case:
            return not {name.lower() for name in names}.isdisjoint(map(str.lower, entries))
        return not names.isdisjoint(entries)

    def label(self, name: str) -> str:
        """Return a dotted name as messages show it."""
        return name if self.has_schemas else name.partition(".")[2]


@cache
def _location_class(kind: str) -> object:
    return getattr(import_module(f"{__package__}.{kind}.location"), f"{kind.capitalize()}Location")


@lru_cache(maxsize=16)
def _with_prefixes(entries: tuple[str, ...], *, ignores_case: bool) -> frozenset[str]:
    split = ((entry.lower() if ignores_case else entry).split(".") for entry in entries)
    return frozenset(".".join(parts[:length]) for parts in split for length in range(1, len(parts) + 1))


def quoted(*name: str) -> str:
    """Return a qualified SQL identifier."""
    return ".".join('"' + part.replace('"', '""') + '"' for part in name)


def literal(text: str) -> str:
    """Return a standard SQL string literal. It is unsafe on MySQL, where a backslash escapes the next character."""
    return "'" + text.replace("'", "''") + "'"
