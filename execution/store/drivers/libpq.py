"""Translates the parameters of a PostgreSQL URL for libpq, without weakening what they say about TLS."""

import os
import re
import ssl
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import psycopg

_MODES: Final = ("disable", "allow", "prefer", "require", "verify-ca", "verify-full")
_MODE_PARAMETERS: Final = ("sslmode", "ssl", "sslaccept")
_MODE_WORDS: Final = {
    **{mode.replace("-", ""): mode for mode in _MODES},
    **dict.fromkeys(("false", "0", "no", "off"), "prefer"),
    **dict.fromkeys(("required", "noverify", "acceptinvalidcerts", "rejectunauthorizedfalse"), "require"),
    **dict.fromkeys(("strict", "rejectunauthorizedtrue"), "verify-full"),
}
_ON: Final = ("true", "1", "yes", "on", "")
_ALIASES: Final = {
    "username": "user",
    "database": "dbname",
    "sslca": "sslrootcert",
    "rootcertificate": "sslrootcert",
    "sslcertificate": "sslcert",
    "gssencryptionmode": "gssencmode",
    "kerberosservicename": "krbsrvname",
    "targetsessionattributes": "target_session_attrs",
}
# libpq takes only its own spelling of these values, and .NET writes them like `ReadWrite`.
_CHOICES: Final = {
    "channel_binding": ("disable", "prefer", "require"),
    "gssencmode": ("disable", "prefer", "require"),
    "sslnegotiation": ("postgres", "direct"),
    "target_session_attrs": ("any", "primary", "standby", "prefer-standby", "read-write", "read-only"),
    "require_auth": ("password", "md5", "gss", "sspi", "scram-sha-256", "none"),
    "load_balance_hosts": ("disable", "random"),
}
_SYNONYMS: Final = {"load_balance_hosts": {"true": "random", "false": "disable"}}
_IGNORED_IF_FALSE: Final = ("checkcertificaterevocation", "integratedsecurity", "includerealm")
# These tune another driver, its pool or its session. None of them chooses the server or protects the connection.
_IGNORED: Final = re.compile(
    r"\w*(pool|timeout|cache|prepare|lifetime)\w*|encoding|charset|characterencoding|useunicode|\w*timezone|pgbouncer"
    r"|supa|workaround|uselibpqcompat|connectionlimit|maxconn\w*|connmaxage|connhealthchecks|serverversion|reconnect"
    r"|advisorylocks|reapingfrequency|statementlimit|rewritebatchedinserts|stringtype|tcpkeepalive|keepalive|autosave"
    r"|loggerlevel|binaryparameters|defaultqueryexecmode|preferquerymode|includeerrordetail|persistsecurityinfo"
    r"|trustservercertificate|asyncfallback|noresetonclose|multiplexing|enlist|logparameters|\w*buffer\w*"
    r"|connectionpruninginterval|tcpkeepalive(time|interval)|hostrecheckseconds|loadtablecomposites"
    r"|arraynullabilitymode|servercompatibilitymode|ef(template|admin)database"
)
_JAVA_FACTORY: Final = re.compile(r"org\.postgresql\.ssl\.(NonValidating|DefaultJavaSSL|LibPQ)Factory")
_BUNDLES: Final = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)


def libpq_parameters(pairs: Iterable[tuple[str, str]], *, is_portable: bool = False) -> dict[str, str]:
    """Return the arguments for `psycopg.connect`, from parameters as any driver or provider spells them.

    The strictest TLS mode wins, in any order. An unknown name or mode is passed on, so that libpq refuses it.

    Args:
        pairs: Names and values, such as `[("host", "db"), ("ssl", "true")]`.
        is_portable: The result will be stored, so do not add the path of this machine's trusted certificates.
    """
    # libpq's defaults include its environment variables.
    defaults = {each.keyword.decode(): os.fsdecode(each.val or b"") for each in psycopg.pq.Conninfo.get_defaults()}
    names = {_plain(keyword): keyword for keyword in defaults} | _ALIASES
    given = list(pairs)
    parameters = {}
    for key, value in given:
        name = _plain(key)
        if name in _MODE_PARAMETERS or (name == "sslfactory" and _JAVA_FACTORY.fullmatch(value)):
            continue
        if name in names:
            parameters[names[name]] = _libpq_value(names[name], value)
        elif not (_IGNORED.fullmatch(name) or (name in _IGNORED_IF_FALSE and _plain(value) == "false")):
            parameters[key] = value
    if mode := _strictest_mode(given):
        parameters["sslmode"] = mode
    if _names_authority_as_prisma_does(parameters, defaults):
        parameters["sslrootcert"] = parameters.pop("sslcert")
    return parameters if is_portable else parameters | _trust(parameters, defaults)


def _plain(text: str) -> str:
    return re.sub(r"[\W_]", "", text.lower())


def _libpq_value(keyword: str, value: str) -> str:
    """Respell each word, because `require_auth` takes a list with negations."""
    if keyword not in _CHOICES:
        return value
    spellings = {_plain(choice): choice for choice in _CHOICES[keyword]} | _SYNONYMS.get(keyword, {})
    return re.sub(r"[^,!]+", lambda word: spellings.get(_plain(word[0]), word[0].strip()), value)


def _strictest_mode(pairs: Sequence[tuple[str, str]]) -> str:
    """libpq reads `ssl=true` as `require`, but JDBC and node-postgres, for which it is written, verify the server."""
    opts_out = any(key == "sslfactory" and value.endswith(".NonValidatingFactory") for key, value in pairs)
    modes = []
    for key, value in pairs:
        word = _plain(value)
        if _plain(key) == "ssl" and word in _ON:
            modes.append("require" if opts_out else "verify-full")
        elif _plain(key) in _MODE_PARAMETERS and value:
            if word not in _MODE_WORDS:
                return value
            modes.append(_MODE_WORDS[word])
        elif (key, value) == ("sslrootcert", "system"):
            modes.append("verify-full")
    return max(modes, key=_MODES.index, default="")


def _names_authority_as_prisma_does(parameters: Mapping[str, str], defaults: Mapping[str, str]) -> bool:
    """For libpq, `sslcert` is the client's certificate, which would need a key."""
    if not parameters.get("sslcert") or parameters.keys() & {"sslkey", "sslrootcert", "service"}:
        return False
    return not (defaults["sslkey"] or _has_default_file("postgresql.key"))


def _trust(parameters: Mapping[str, str], defaults: Mapping[str, str]) -> dict[str, str]:
    """Return the parameters that make libpq check the server against the right authorities."""
    mode = parameters.get("sslmode", defaults["sslmode"])
    authority = parameters.get("sslrootcert") or defaults["sslrootcert"]
    if mode not in _MODES or ("service" in parameters and authority != "system"):  # a service file may have the rest
        return {}
    lacks_authority = mode.startswith("verify") and not (authority or _has_default_file("root.crt"))
    if lacks_authority or (authority == "system" and mode != "disable"):
        # Anyone can get a certificate from a public authority, so the host name must be checked too.
        return {"sslmode": "verify-full", "sslrootcert": _system_certificates()}
    if parameters.get("sslrootcert") and "sslmode" not in parameters and mode == "prefer":
        return {"sslmode": "verify-ca"}  # `prefer` would go on without TLS after a failed check
    return {}


def _has_default_file(name: str) -> bool:
    return os.path.isfile(os.path.expanduser(f"~/.postgresql/{name}"))


def _system_certificates() -> str:
    """psycopg's binary wheel has its own OpenSSL, which looks in a folder of the machine that built it."""
    candidates = (ssl.get_default_verify_paths().cafile, *_BUNDLES)
    return next((path for path in candidates if path and os.path.isfile(path)), "system")
