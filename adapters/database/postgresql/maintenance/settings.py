"""The settings of the two connectors. Most come from the database's own section."""

from typing import Any, ClassVar, Self

from pydantic import BaseModel, ConfigDict, Field, PrivateAttr, model_validator
from pydantic.json_schema import SkipJsonSchema

from adapters.database.settings import Settings
from remit import Secret


class MaintenanceSettings(BaseModel):
    """Maintenance of the PostgreSQL database that `for_system` names. `remit wrap` writes these keys."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)
    FROM_SYSTEM: ClassVar[tuple[str, ...]] = ("url", "login_suffix", "marker_schema", "reader", "writer", "search_path")

    login: str = Field(min_length=1, description="The login for maintenance.")
    password: Secret = Field(description="Its password.")
    url: SkipJsonSchema[str] = ""
    login_suffix: SkipJsonSchema[str] = ""
    marker_schema: SkipJsonSchema[str] = "remit"
    reader: SkipJsonSchema[str] = ""
    writer: SkipJsonSchema[str] = ""
    search_path: SkipJsonSchema[tuple[str, ...]] = ()

    _context: dict[str, Any] = PrivateAttr(default_factory=dict)

    def model_post_init(self, context: Any, /) -> None:
        """Keep the home, which remembers the server's TLS mode, and the name of the database's system."""
        self._context = dict(context or {})

    @model_validator(mode="after")
    def _require_postgresql(self) -> Self:
        if not (self.url and self.writer and self.database.kind == "postgresql"):
            raise ValueError("for_system must name a PostgreSQL database that is not read-only")
        return self

    @property
    def database(self) -> Settings:
        """The database's settings, with this login in the writer's place."""
        values = self.model_dump(include=set(self.FROM_SYSTEM))
        values |= {"writer": self.login, "writer_password": self.password}
        return Settings.model_validate(values, context=self._context)

    def describe(self) -> str:
        """Name the database for approvers."""
        return self.database.describe()


def own_login(marker_schema: str) -> str:
    """Return the name of the login that setup creates."""
    return f"{marker_schema}_maintenance"
