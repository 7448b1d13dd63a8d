"""The argument `files`. Every process of a home imports this, so it must not import what reads a file."""

from typing import Annotated, Final, Literal

from pydantic import BaseModel, ConfigDict, Field, WithJsonSchema

ColumnType = Literal["text", "integer", "number", "date", "timestamp", "boolean"]
_FILES_MAX: Final = 5
_COLUMNS_MAX: Final = 200
_LISTED_MAX: Final = 100
_Text = Annotated[str, Field(min_length=1, max_length=200)]


class FileTable(BaseModel):
    """A file, the name of its table, and how to read it. An option that is left out allows only what is unambiguous."""

    model_config = ConfigDict(extra="forbid")

    name: str = Field(pattern=r"^[a-z_][a-z0-9_]{0,39}$")
    ref: str = Field(pattern=r"^artifact://files/[0-9a-f]{64}$")
    columns: dict[_Text, ColumnType] = Field(min_length=1, max_length=_COLUMNS_MAX)
    sheet: _Text | None = None
    delimiter: str | None = Field(None, pattern=r'^[^"\r\n]$')
    encoding: _Text | None = None
    header: list[_Text] | None = Field(None, min_length=1, max_length=_COLUMNS_MAX)
    skip_lines: list[int] = Field([], max_length=_LISTED_MAX)
    totals_row: bool | None = None
    ragged: bool = False
    decimal: Literal[".", ","] | None = None
    units: list[_Text] = Field([], max_length=_LISTED_MAX)
    date_format: _Text | None = None
    nulls: list[_Text] = Field([], max_length=_LISTED_MAX)
    no_break_spaces: Literal["keep", "replace"] | None = None


_OPEN_OBJECT: Final = {"type": "object", "additionalProperties": True}
"""A client in strict mode closes an object that does not say so."""
# Every conversation pays for the tool list, so SHOW FILES and the refusals explain the other options.
_SHORT_SCHEMA: Final = {
    "type": "array",
    "description": "Tables from files. See SHOW FILES.",
    "items": {
        **_OPEN_OBJECT,
        "properties": {"name": {"type": "string"}, "ref": {"type": "string"}, "columns": _OPEN_OBJECT},
    },
}
FileTables = Annotated[list[FileTable], Field(max_length=_FILES_MAX), WithJsonSchema(_SHORT_SCHEMA)]
