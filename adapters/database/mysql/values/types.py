"""How the values of each of MySQL's types are read, written and converted.

A value is carried as text that differs whenever the stored bytes do. Remit writes the values that the approver saw, so
a conversion here decides what is stored.
"""

import re
from array import array
from functools import lru_cache
from typing import Final

from adapters.database.mysql.names import literal, quoted
from adapters.database.mysql.text import unescaped
from adapters.database.mysql.values.json_numbers import with_exact_numbers
from adapters.database.rows.catalog import Column
from adapters.database.rows.dialect import Misfit, shown_integer
from adapters.database.rows.geometry import as_coordinates
from remit import DecimalText

_INTEGER_BITS: Final = {"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}
_SIZE_BITS: Final = {"tiny": 8, "": 16, "medium": 24, "long": 32}
_SHAPES: Final = ("geometry", "point", "linestring", "polygon", "multipoint", "multilinestring", "multipolygon")
_REVERSIBLE_CHARSETS: Final = ("utf", "ucs2", "latin1")
_CODECS: Final = {"ascii": "ascii", "latin1": "cp1252", "latin2": "iso8859-2", "cp1250": "cp1250", "cp1251": "cp1251"}
_LATIN1_EXTRAS: Final = str.maketrans(dict.fromkeys("\x81\x8d\x8f\x90\x9d", " "))
_TIMESTAMP_RANGE: Final = ("1970-01-01 00:00:01", "2038-01-19 03:14:08")
_YEARS: Final = range(1901, 2156)
_FLOAT_MAX: Final = 3.4028234663852886e38
_FLOAT_DIGITS_MAX: Final = 9
_OUT_OF_RANGE: Final = "is out of range"
_TOO_LONG: Final = "is too long"
_SKIPPED: Final = "skipped"
_NOW: Final = re.compile(r"[(\s]*(?:now|current_timestamp|localtime|localtimestamp)\b[(\s]*(\d?)[)\s]*", re.I)
_NOT_TEXT: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]|\A[xX]'")


class ValueType:
    """A type that CAST knows by its declaration, and whose text is exact, such as DATETIME(3) or MariaDB's UUID."""

    def __init__(self, declared: str, collation: str) -> None:
        self.declared = declared
        self.name = re.split(r"\W", declared)[0]
        self.collation = collation
        sizes = re.match(r"\w+\(([\d,]+)\)", declared)
        self.sizes = tuple(map(int, sizes[1].split(","))) if sizes else ()
        self.cast = sizes[0] if sizes else self.name

    def text(self, sql: str) -> str:
        """Return an expression for the text of a value."""
        return f"CONVERT({sql} USING utf8mb4)"

    def stored_text(self, column: str) -> str:
        """Like `text`, for a table's column. The result is not valid UTF-8 if the text would lose something."""
        return self.text(column)

    def parsed(self, sql: str) -> str:
        """Return an expression that reverses `text`, and is compared as the column is."""
        return self.assigned(sql)

    def literal(self, value: str) -> str:
        """Return a constant for a value."""
        return literal(value)

    def exact(self, sql: str, value: str) -> str:
        """Correct the expression that `parsed` or `from_bytes` gave for this value, if it may lose something."""
        return sql

    def to_bytes(self, value: str) -> bytes:
        """Return a long value in the form in which it is sent."""
        return value.encode()

    def from_bytes(self, sql: str) -> str:
        """Return an expression that reverses `to_bytes`, for an assignment."""
        return f"CONVERT({sql} USING utf8mb4)"

    def assigned(self, sql: str) -> str:
        """Convert an expression to this type. It is evaluated only once, and `fitted` completes the conversion."""
        return f"CAST({sql} AS {self.cast})"

    def assigned_text(self, sql: str) -> str:
        """Return an expression for the text of what an assignment stores. It may evaluate `sql` several times."""
        return self.text(self.assigned(sql))

    def fitted(self, value: str) -> str:
        """Return the text of a converted value as it will be stored. Raises Misfit."""
        return value

    def show(self, value: str) -> str | int | float:
        """Return a value as people see it."""
        return value


class _Decimal(ValueType):
    def text(self, sql: str) -> str:
        return f"CAST({sql} AS {self.cast})"  # drops the padding of ZEROFILL

    def literal(self, value: str) -> str:
        return self.parsed(literal(value))

    def fitted(self, value: str) -> str:
        if "unsigned" in self.declared and value.startswith("-"):
            raise Misfit(_OUT_OF_RANGE)
        return value

    def show(self, value: str) -> str | float:
        return DecimalText(value)


class _Float(_Decimal):
    """The text of a FLOAT has only six digits, so it is read as a DOUBLE."""

    def text(self, sql: str) -> str:
        if self.sizes:
            return f"CAST({sql} AS DECIMAL(65, {self.sizes[1]}))"
        return f"CAST({sql} AS DOUBLE)"

    def assigned(self, sql: str) -> str:
        if self.sizes:
            sql = f"CAST({sql} AS DECIMAL({min(self.sizes[0], 65)}, {self.sizes[1]}))"
        return f"CAST({sql} AS {self.name})"

    def literal(self, value: str) -> str:
        return f"CAST({literal(value)} AS DOUBLE)"

    def fitted(self, value: str) -> str:
        if self.name == "float" and abs(float(value)) >= _FLOAT_MAX:  # MariaDB's cast stops there without a warning
            raise Misfit(_OUT_OF_RANGE)
        return super().fitted(value)

    def show(self, value: str) -> float:
        """Return the shortest number that is stored as this value."""
        number = float(value)
        if self.name == "float":
            for digits in range(1, _FLOAT_DIGITS_MAX):
                short = float(f"{number:.{digits}g}")
                if array("f", [short])[0] == number:
                    return short
        return number


class _Integer(ValueType):
    @property
    def _range(self) -> range:
        if self.name == "bit":
            return range(2 ** self.sizes[0])
        count = 2 ** _INTEGER_BITS[self.name]
        return range(count) if "unsigned" in self.declared else range(-count // 2, count // 2)

    def text(self, sql: str) -> str:
        return f"({sql} + 0)"

    def parsed(self, sql: str) -> str:
        return f"CAST({sql} AS {'SIGNED' if self._range.start < 0 else 'UNSIGNED'})"

    def literal(self, value: str) -> str:
        return str(int(value))

    def assigned(self, sql: str) -> str:
        return f"CAST({sql} AS DECIMAL(65, 0))"  # a cast to an integer would wrap around

    def fitted(self, value: str) -> str:
        if int(value) not in self._range:
            raise Misfit(_OUT_OF_RANGE)
        return str(int(value))

    def show(self, value: str) -> str | int:
        return shown_integer(value)


class _Year(_Integer):
    @property
    def _range(self) -> range:
        return _YEARS

    def fitted(self, value: str) -> str:
        return value if value == "0" else super().fitted(value)


class _Timestamp(ValueType):
    """Carried in UTC, because a local time can stand for two instants. A zero date has no zone.

    Only UNIX_TIMESTAMP reads a column's instant without going through the local time.
    """

    def text(self, sql: str) -> str:
        return self._shifted(sql, "@@time_zone", "'+00:00'")

    def stored_text(self, column: str) -> str:
        instant = self.assigned(f"TIMESTAMP '1970-01-01 00:00:00' + INTERVAL UNIX_TIMESTAMP({column}) SECOND")
        return f"IF(YEAR({column}) = 0, CONCAT({column}), CONCAT({instant}))"

    def assigned_text(self, sql: str) -> str:
        if now := _NOW.fullmatch(sql):
            return f"CONCAT({self.assigned(f'UTC_TIMESTAMP({now[1]})')})"
        local = self.assigned(sql)
        utc = f"CONVERT_TZ({local}, @@time_zone, '+00:00')"
        # This is the length of the repeated hour if the expression is a column whose instant is the other one.
        setback = f"IFNULL(ROUND((UNIX_TIMESTAMP({sql}) - UNIX_TIMESTAMP({local})) / 60), 0)"
        return (
            f"CASE WHEN YEAR({local}) = 0 THEN CONCAT({local}) "
            f"WHEN CONVERT_TZ({utc}, '+00:00', @@time_zone) <> {local} THEN '{_SKIPPED}' "
            f"ELSE CONCAT({self.assigned(f'{utc} + INTERVAL {setback} MINUTE')}) END"
        )

    def parsed(self, sql: str) -> str:
        return self.assigned(self._shifted(self.assigned(sql), "'+00:00'", "@@time_zone"))

    def _shifted(self, sql: str, source: str, target: str) -> str:
        return f"IF(YEAR({sql}) = 0, CONCAT({sql}), CONCAT(CONVERT_TZ({sql}, {source}, {target})))"

    def literal(self, value: str) -> str:
        if is_zero_date(value):
            return literal(value)
        return f"CONVERT_TZ({literal(value)}, '+00:00', @@time_zone)"

    def assigned(self, sql: str) -> str:
        return f"CAST({sql} AS {self.cast.replace('timestamp', 'datetime')})"

    def fitted(self, value: str) -> str:
        if value == _SKIPPED:
            raise Misfit("is a time that the server's time zone skips, or is out of range")
        if not (is_zero_date(value) or _TIMESTAMP_RANGE[0] <= value < _TIMESTAMP_RANGE[1]):
            raise Misfit(_OUT_OF_RANGE)
        return value

    def show(self, value: str) -> str:
        return value if is_zero_date(value) else f"{value}+00"


class _Json(ValueType):
    """MySQL's binary JSON. Only text is parsed, because parsing a document again can change its numbers."""

    def assigned(self, sql: str) -> str:
        return f"CAST({sql} AS JSON)"

    def literal(self, value: str) -> str:
        return self.exact(self.parsed(literal(value)), value)

    def exact(self, sql: str, value: str) -> str:
        return with_exact_numbers(sql, value)


class _Text(ValueType):
    @property
    def _charset(self) -> str:
        return self.collation.partition("_")[0]

    def stored_text(self, column: str) -> str:
        text = self.text(column)
        if self._charset.startswith(_REVERSIBLE_CHARSETS):
            return text
        return f"IF(HEX({self.parsed(text)}) <=> HEX({column}), CAST({text} AS BINARY), X'FF')"

    def parsed(self, sql: str) -> str:
        return f"(CONVERT({sql} USING {self._charset}) COLLATE {quoted(self.collation)})"

    def assigned(self, sql: str) -> str:
        return self.text(sql)  # a conversion to a smaller character set would silently put in question marks

    def fitted(self, value: str) -> str:
        size = len(self._encoded(value))
        if self.name == "char":
            value = value.rstrip(" ")
        if self.sizes:
            is_too_long = len(value) > self.sizes[0]
        else:
            is_too_long = size >= 2 ** _SIZE_BITS[self.name.removesuffix("text")]
        if is_too_long:
            raise Misfit(_TOO_LONG)
        return value

    def _encoded(self, value: str) -> bytes:
        """Raises Misfit for a character that is not in the set. The write finds those of rarer sets."""
        misfit = Misfit(f"has a character outside {self._charset}, the character set")
        if self._charset in ("utf8", "utf8mb3", "ucs2") and max(value, default="") > "\uffff":
            raise misfit
        if self._charset == "latin1":
            value = value.translate(_LATIN1_EXTRAS)
        try:
            return value.encode(_CODECS.get(self._charset, "utf-8"))
        except UnicodeEncodeError:
            raise misfit from None


class _Choice(_Text):
    """An ENUM or a SET. Members are given by name, never by position."""

    def __init__(self, declared: str, collation: str) -> None:
        super().__init__(declared, collation or "utf8mb4_bin")
        self._members = members(declared)

    def fitted(self, value: str) -> str:
        if self.name == "enum":
            return self._member(value)
        chosen = {self._member(each) for each in value.split(",") if value}
        return ",".join(sorted(chosen, key=lambda each: (self._members.index(_as_in_catalog(each)), each)))

    def _member(self, value: str) -> str:
        value = value.rstrip(" ")
        if _as_in_catalog(value) in self._members:
            return value
        for member in self._members:
            if self.collation.endswith("_ci") and member.lower() == value.lower():
                return member
        raise Misfit("is not one of those allowed")


class _Binary(ValueType):
    """Carried in hexadecimal."""

    def text(self, sql: str) -> str:
        return f"HEX({sql})"

    def parsed(self, sql: str) -> str:
        return f"UNHEX({sql})"

    def literal(self, value: str) -> str:
        return f"X'{bytes.fromhex(value).hex()}'"

    def to_bytes(self, value: str) -> bytes:
        return bytes.fromhex(value)

    def from_bytes(self, sql: str) -> str:
        return sql

    def assigned(self, sql: str) -> str:
        return f"CAST({sql} AS BINARY)"

    def fitted(self, value: str) -> str:
        size_max = self.sizes[0] if self.sizes else 2 ** _SIZE_BITS[self.name.removesuffix("blob")] - 1
        if len(value) > 2 * size_max:
            raise Misfit(_TOO_LONG)
        return value.ljust(2 * size_max, "0") if self.name == "binary" else value

    def show(self, value: str) -> str:
        text = as_text(bytes.fromhex(value))
        return f"x'{value.lower()}'" if text is None else text


class _Vector(_Binary):
    def show(self, value: str) -> str:
        return f"x'{value.lower()}'"

    def fitted(self, value: str) -> str:
        if len(value) > 8 * self.sizes[0]:
            raise Misfit(_TOO_LONG)
        return value


class _Geometry(_Binary):
    """Stored as four bytes of SRID, followed by little-endian WKB."""

    def fitted(self, value: str) -> str:
        shape = f"{_SHAPES.index(self.name):02}" if self.name in _SHAPES[1:] else ""
        if not value[8:].startswith(f"01{shape}"):
            raise Misfit("is not the right kind of geometry")
        return value

    def show(self, value: str) -> str:
        srid = int.from_bytes(bytes.fromhex(value[:8]), "little")
        coordinates = as_coordinates(value[8:])
        return f"SRID={srid};{coordinates}" if srid else coordinates


_TYPES: Final[dict[str, type[ValueType]]] = {
    **dict.fromkeys((*_INTEGER_BITS, "bit"), _Integer),
    **dict.fromkeys(("float", "double"), _Float),
    **dict.fromkeys(("char", "varchar", *(f"{size}text" for size in _SIZE_BITS)), _Text),
    **dict.fromkeys(("binary", "varbinary", *(f"{size}blob" for size in _SIZE_BITS)), _Binary),
    **dict.fromkeys((*_SHAPES, "geometrycollection", "geomcollection"), _Geometry),
    **dict.fromkeys(("enum", "set"), _Choice),
    "decimal": _Decimal,
    "json": _Json,
    "timestamp": _Timestamp,
    "vector": _Vector,
    "year": _Year,
}


def type_of(column: Column) -> ValueType:
    """Return a column's type."""
    return _value_type(column.base, column.type, column.collation)


def is_zero_date(value: str) -> bool:
    """Return whether a TIMESTAMP is the one that stands for no instant."""
    return value.startswith("0000-00-00")


def as_text(value: bytes) -> str | None:
    """Return a binary string as text, unless it is not UTF-8, has control characters or looks like a hex literal."""
    try:
        text = value.decode()
    except UnicodeDecodeError:
        return None
    return None if _NOT_TEXT.search(text) else text


def members(declared: str) -> list[str]:
    """Return the members of an ENUM or a SET."""
    return [unescaped(each) for each in re.findall(r"'((?>[^'\\]|\\.|'')*+)'", declared)]


@lru_cache(maxsize=1024)
def _value_type(base: str, declared: str, collation: str) -> ValueType:
    return _TYPES.get(base, ValueType)(declared, collation)


def _as_in_catalog(text: str) -> str:
    """The catalog has a question mark for each character that takes four bytes."""
    return re.sub("[\U00010000-\U0010ffff]", "?", text)
