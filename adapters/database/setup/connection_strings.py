"""Rewrites the other forms in which providers and frameworks print a connection as a URL.

No error repeats a part that could be a password.
"""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Final
from urllib.parse import quote, urlencode

from adapters.database.setup.plan import SetupError
from remit import ErrorCode

_Pairs = list[tuple[str, str]]

# The start of a line in a shell script, or in a .env, YAML or properties file.
_ASSIGNMENT: Final = re.compile(
    r"(export\s+|set\s+|\$env:)?"
    r"([\w.]*(url|uri|dsn|connection_?string)\w*\s*(=|:\s)|[\w.]+\s*(=|:\s)(?=\s*['\"]?[\w+:-]+://))\s*",
    re.IGNORECASE,
)
_QUOTED: Final = re.compile(r"(['\"])(.*)\1[;,]?", re.DOTALL)
_COMMAND: Final = re.compile(r"""(\w+=('[^']*'|"[^"]*"|[^\s'"])*\s+)*(psql|mysql|mariadb)\s""")
_GO_DSN: Final = re.compile(r"(?!\w+://)(?P<login>.*)@(?P<network>tcp|unix)\((?P<address>[^)]*)\)(?P<rest>/.*)")
_PDO_PREFIX: Final = re.compile(r"(pgsql|mysql):(?=\w+=)")
_KEYWORD: Final = re.compile(r"(\w+)\s*=\s*('(?:\\.|[^'\\])*'|(?!')(?:\\.|[^\s\\])*)\s*")
_FIELD: Final = re.compile(r"""([\w -]+)=\s*("(?:""|[^"])*"|'(?:''|[^'])*'|[^;]*)\s*(?:;\s*|$)""")
_STARTS_WITH_FIELD: Final = re.compile(r"[\w ]+=[^;=']*;")
_HOST_AND_PORT: Final = re.compile(r"(?P<host>[\w.-]+|\[[^\]]+\])(:(?P<port>\d+))?")
_FIELD_NAMES: Final = {
    **dict.fromkeys(("host", "server", "datasource"), "host"),
    **dict.fromkeys(("user", "username", "userid", "uid"), "user"),
    **dict.fromkeys(("password", "pwd"), "password"),
    **dict.fromkeys(("database", "dbname", "initialcatalog"), "dbname"),
    "port": "port",
}
# .NET's strings do not name their kind of database. The first of these signs decides.
_SIGNS: Final = (
    ("postgresql", r"(port=|(host|server)=[^;]*:)([56]432|6543);|(host|server)=[^;]*postgres"),
    ("mysql", r"port=3306;|(host|server|datasource)=[^;]*(mysql|mariadb|:3306;)|sslmode=(required|preferred|none);"),
    ("sqlserver", r"initialcatalog=|trusted_connection=|database\.windows\.net"),
    ("postgresql", r"host=|channelbinding=|sslmode=(require|prefer|disable);"),
    ("mysql", r"uid="),
)
_VARIABLES: Final = {"PGDATABASE": "dbname", "PGAPPNAME": "application_name", "MYSQL_PWD": "password"}
_PSQL_OPTIONS: Final = {"-h": "host", "-p": "port", "-U": "user", "-d": "dbname", "--username": "user", "-v": "set"}
_MYSQL_OPTIONS: Final = {
    "-h": "host",
    "-P": "port",
    "-u": "user",
    "-D": "dbname",
    "--database": "dbname",
    "-S": "socket",
}
_MYSQL_FLAGS: Final = {
    "--ssl": "--ssl-mode=REQUIRED",
    "--skip-ssl": "--ssl-mode=DISABLED",
    "--ssl-verify-server-cert": "--ssl-mode=VERIFY_IDENTITY",
}
_IGNORED_FLAGS: Final = ("-W", "-w", "-A", "--password", "--no-password", "--comments", "--no-auto-rehash")


def as_url(pasted: str) -> str:
    """Return a URL, or the text without its quotes and variable name if it has no known form. Raises SetupError."""
    text = _unquoted(pasted.replace("\\\n", " ").strip().removeprefix("$ "))
    if assignment := _ASSIGNMENT.match(text):
        text = _unquoted(text[assignment.end() :])
    text = re.sub(r"^(jdbc|r2dbc):", "", text)
    if _COMMAND.match(text):
        return _from_command(text)
    if prefix := _PDO_PREFIX.match(text):
        return _url(prefix[1], _fields(text[prefix.end() :]))
    if dsn := _GO_DSN.fullmatch(text):
        login = quote(dsn["login"], safe=":")  # Go's driver takes the password as it is
        if dsn["network"] == "unix":
            return _with_parameters(f"mysql://{login}@{dsn['rest']}", [("socket", dsn["address"])])
        return f"mysql://{login}@{dsn['address']}{dsn['rest']}"
    if _STARTS_WITH_FIELD.match(text) and _FIELD.sub("", text) == "":
        return _url(_scheme_of_fields(text), _fields(text))
    if _KEYWORD.match(text):
        keywords = _split(_KEYWORD, text)
        return _url("postgresql", [(name, _keyword_value(value)) for name, value in keywords])
    return text


def _invalid(problem: str = "The connection string is not valid.") -> SetupError:
    return SetupError(ErrorCode.INVALID_URL, problem, "Write it as postgresql://OWNER@HOST/DATABASE, or with mysql://.")


def _unquoted(text: str) -> str:
    match = _QUOTED.fullmatch(text)
    return match[2] if match else text


def _keyword_value(text: str) -> str:
    return re.sub(r"\\(.)", r"\1", text[1:-1] if text.startswith("'") else text)


def _split(pattern: re.Pattern[str], text: str) -> _Pairs:
    if pattern.sub("", text):
        raise _invalid()
    return pattern.findall(text)


def _fields(text: str) -> _Pairs:
    """Read `NAME=VALUE;NAME=VALUE`, as .NET and PHP write it."""
    pairs = []
    for key, written in _split(_FIELD, text):
        name = key.replace(" ", "").lower()
        value = written.strip()
        if quoted := _QUOTED.fullmatch(value):
            value = quoted[2].replace(quoted[1] * 2, quoted[1])
        pairs.append((_FIELD_NAMES.get(name, name), value))
    return _with_separate_ports(pairs)


def _with_separate_ports(pairs: _Pairs) -> _Pairs:
    """Turn `Host=a:1,b;Port=2` into lists of hosts and ports. A host's own port wins."""
    values = dict(pairs)
    hosts = []
    ports = []
    for entry in map(str.strip, values.get("host", "").split(",")):
        address = _HOST_AND_PORT.fullmatch(entry)
        hosts.append(address["host"].strip("[]") if address else entry)
        ports.append(address["port"] if address else None)
    port = values.get("port", "")
    if any(ports):
        port = ",".join(own or port for own in ports)
    others = [pair for pair in pairs if pair[0] not in ("host", "port")]
    return [("host", ",".join(hosts)), ("port", port), *others]


def _scheme_of_fields(text: str) -> str:
    plain = re.sub(r"[\s'\"]", "", f"{text};".lower())
    for scheme, sign in _SIGNS:
        if re.search(sign, plain):
            return scheme
    raise _invalid("The connection string does not show which kind of database it is for.")


def _from_command(text: str) -> str:
    try:
        words = shlex.split(text)
    except ValueError:
        raise _invalid() from None
    pairs = []
    while words and "=" in words[0]:
        name, _, value = words.pop(0).partition("=")
        pairs.append((_VARIABLES.get(name, name.removeprefix("PG").lower()), value))
    if not words:
        raise _invalid()
    program, *arguments = words
    if program != "psql":
        return _url(program, pairs + _arguments(_mysql_words(arguments), _MYSQL_OPTIONS, ["dbname"]))
    pairs += _arguments(iter(arguments), _PSQL_OPTIONS, ["dbname", "user"])
    database = dict(pairs).get("dbname", "")
    if "://" in database or "=" in database:  # psql takes a whole connection string in place of the name
        return _with_parameters(as_url(database), [pair for pair in pairs if pair[0] != "dbname"])
    return _url("postgresql", pairs)


def _mysql_words(words: Sequence[str]) -> Iterator[str]:
    """Spell out the options that take no separate value."""
    for word in words:
        yield f"--password={word[2:]}" if word.startswith("-p") else _MYSQL_FLAGS.get(word, word)


def _arguments(words: Iterator[str], options: Mapping[str, str], positions: Sequence[str]) -> _Pairs:
    pairs = []
    operands = []
    for word in words:
        if word in _IGNORED_FLAGS:
            continue
        if not word.startswith("-"):
            operands.append(word)
        elif word.startswith("--"):
            option, equals, value = word.partition("=")
            pairs.append((options.get(option, option[2:]), value if equals else next(words, "")))
        elif word[:2] in options:
            pairs.append((options[word[:2]], word[2:] or next(words, "")))
        else:
            raise _invalid("The command has an option that is not part of a connection.")
    free = [name for name in positions if name not in dict(pairs)]
    if len(operands) > len(free):
        raise _invalid("The command has too many arguments. If one is a password, leave it out.")
    # Dashboards print `--set=sslmode=require`. It does nothing in psql, but it says what they mean.
    settings = (value.partition("=") for name, value in pairs if name == "set")
    tls = [(name, value) for name, _, value in settings if name.startswith("ssl")]
    return [*(pair for pair in pairs if pair[0] not in ("set", "protocol")), *tls, *zip(free, operands, strict=False)]


def _url(scheme: str, pairs: _Pairs) -> str:
    if scheme not in ("mysql", "mariadb"):
        return _with_parameters(f"{scheme}://", pairs)
    values = dict(pairs)
    login = quote(values.get("user", ""), safe="")
    host = values.get("host", "")
    if host.count(":") > 1:
        host = f"[{host}]"
    port = f":{values['port']}" if values.get("port") else ""
    start = f"{scheme}://{login}@{host}{port}/{quote(values.get('dbname', ''), safe='')}"
    return _with_parameters(start, [pair for pair in pairs if pair[0] not in ("user", "host", "port", "dbname")])


def _with_parameters(url: str, pairs: _Pairs) -> str:
    query = urlencode([pair for pair in pairs if pair[1]], quote_via=quote)
    if not query:
        return url
    return f"{url}&{query}" if re.search(r"\?[\w-]+=", url) else f"{url}?{query}"
