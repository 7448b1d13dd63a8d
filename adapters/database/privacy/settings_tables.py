"""Recognizes the tables that have one row for each setting, with a column for its name and one for its value.

Either the columns' names say so, or the table has few text columns, one of which holds keys such as `smtp_password`.
"""

import re
from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from adapters.database.privacy.column_types import Types
from adapters.database.privacy.secret_names import can_hold_text, is_secret_key, words
from adapters.database.settings import Settings

_TABLE: Final = re.compile(
    r"setting|config|option|preference|propert|param|variable|(meta(data)?|macro|prefs|custom_fields)$"
    r"|(^|_)(store|systems|kv|key_?values?)(_|$)"
)
_VALUE: Final = re.compile(r"(?P<prefix>\w*?)_?(value|(?<![a-z])val)(_(text|str|string|json))?")
_NAME_WORDS: Final = (
    "key",
    "name",
    "var",
    "variable",
    "path",
    "setting",
    "option",
    "param",
    "macro",
    "property",
    "",
    "id",
)
_TEXT_COLUMNS_MAX: Final = 8
_OTHER_VALUES_MAX: Final = 2
_KEY_COLUMN: Final = re.compile(
    r"(key|name|var|variable|setting|option|param|parameter|property)$"
    r"|(^|_)(k|opt|prop|pref|attr|attribute|field|item|entry|code|slug|path|ident|identifier)$"
)
_CONTENT_COLUMN: Final = re.compile(
    r"(data|contents?|payload|val|values?)$|(^|_)(v|text|body|json|blob|string|setting)$"
)
_DESCRIPTIVE_COLUMN: Final = re.compile(
    r"(name|key|type|description)$|(^|_)(desc|title|label|comment|notes?|help|hint|kind|category|group|section|scope"
    r"|namespace|module|status|state|locale|lang|language|owner|user|email|autoload|id|uuid|at|on|by|created|updated)$"
)
_TEXTS_TABLE: Final = re.compile(r"templat|translat|i18n|locali[sz]|phrase|permission|migration|(^|_)(pages?|posts?)$")
"""Their keys, such as `reset_password`, name texts about secrets."""
_CATEGORY_COLUMN: Final = re.compile(
    r"type$|(^|_)(action|event|kind|status|state|reason|method|category|group|section|scope|namespace|module|result)$"
)
_KEYS_MIN: Final = 10
_KEY: Final = re.compile(r"[A-Za-z_][\w.:/-]{0,199}", re.ASCII)
_COMPOUND_KEY: Final = re.compile(r"[A-Za-z][_.:/-][A-Za-z]{2}|[a-z][A-Z]")


class SettingsTable(NamedTuple):
    """The names of a table and of its two columns, in lower case."""

    table: str
    value: str
    name: str


def name_columns(columns: Collection[str], recognized: Mapping[str, str] | None = None) -> dict[str, str]:
    """Map each column such as `option_value` to the one that names its values, such as `option_name`.

    `recognized` has further pairs, which count if both columns are present.
    """
    plain = {column.lower().replace("_", ""): column for column in columns}
    found = {}
    for column in columns:
        if value := _VALUE.fullmatch(words(column)):
            prefixes = (value["prefix"].replace("_", ""), "")
            names = [prefix + word for word in _NAME_WORDS for prefix in prefixes if prefix + word in plain]
            if names:
                found[column] = plain[names[0]]
    for column, name in (recognized or {}).items():
        if column in columns and name in columns:
            found[column] = name
    return found


def possible_settings(table: str, column: str, texts: Collection[str], *, is_primary: bool) -> tuple[str, ...]:
    """Return the columns whose values this one could name, by the table's shape. `texts` are its text columns."""
    if len(texts) > _TEXT_COLUMNS_MAX or _TEXTS_TABLE.search(words(table)) or _CATEGORY_COLUMN.search(words(column)):
        return ()
    if not (is_primary or len(texts) == 2 or _KEY_COLUMN.search(words(column)) or _TABLE.search(words(table))):
        return ()
    named = name_columns(texts)
    if column in named or (named and column not in named.values() and "id" not in named.values()):
        return ()
    others = [name for name in texts if name != column and not _DESCRIPTIVE_COLUMN.search(words(name))]
    if contents := [name for name in others if _CONTENT_COLUMN.search(words(name))]:
        return tuple(contents)
    is_content = _CONTENT_COLUMN.search(words(column)) and not _KEY_COLUMN.search(words(column))
    return () if is_content or len(others) > _OTHER_VALUES_MAX else tuple(others)


def are_setting_names(table: str, value_columns: Collection[str], sample: Collection[str]) -> bool:
    """Return whether the values of a column that `possible_settings` allows are the names of settings."""
    keys = [text for text in sample if _KEY.fullmatch(text)]
    if 2 * len(keys) <= len(sample):
        return False
    if any(is_secret_key(key, is_setting=True) for key in keys):
        return True
    # A secret may be added later, or be among the rows that the sample lacks.
    is_likely = _TABLE.search(words(table)) or any(_CONTENT_COLUMN.search(words(name)) for name in value_columns)
    return bool(is_likely) and 2 * len(set(filter(_COMPOUND_KEY.search, keys))) > max(len(sample), _KEYS_MIN)


def with_settings_tables(settings: Settings, types: Types) -> Settings:
    """Record the readable settings tables, so that a read needs no look at the catalog."""
    entries = []
    for table in sorted(types):
        if settings.mask_credentials and _TABLE.search(words(table[1])):
            texts = [column for column, type_name in types[table].items() if can_hold_text(type_name)]
            pairs = name_columns([column for column in texts if not settings.hides(*table, column)])
            entries += [f"{table[1]}.{value}={name}" for value, name in pairs.items() if types[table][name] != "uuid"]
    return settings.model_copy(update={"settings_tables": tuple(dict.fromkeys(entries))})


def settings_tables_in(settings: Settings, sql: str) -> list[SettingsTable]:
    """Return the settings tables whose names occur in a statement."""
    found = []
    text = sql.lower()
    for entry in settings.settings_tables if settings.mask_credentials else ():
        column, _, name = entry.lower().rpartition("=")
        table, _, value = column.rpartition(".")
        if table in text and re.search(rf"(?<!\w){re.escape(table)}(?!\w)", text):
            found.append(SettingsTable(table, value, name))
    return found
