"""Logging and tracing setup. Logs are JSON lines on stderr, with secrets redacted and control characters escaped.

stdout is reserved for the MCP protocol. A traceback is logged as exception types and locations only, because
third-party code puts the data it failed on into its messages.
"""

import json
import logging
import re
import sys
import traceback
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final, TextIO

from capabilities.credential import redact
from execution.text.invisible_chars import escape_invisible

if TYPE_CHECKING:
    from adapters.http.network import NetworkSettings
    from server.configuration.loader import ConfigSecret
    from server.configuration.settings import LogLevel

HIDDEN: Final = "[redacted:secret]"
MESSAGE_CHARS_MAX: Final = 4_000
SECRET_CHARS_MIN: Final = 6
EXPORT_S_MAX: Final = 5
_FRAMES_MAX: Final = 12
_MEMBER: Final = re.compile(r"""["']\s?:""")
_STANDARD: Final = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_TOLD: Final = frozenset({"at", "level", "from", "message"})
_LOGS_VALUES: Final = ("httpx", "httpcore", "httpx2", "httpcore2", "aiosqlite", "authlib", "mcp.client")
"""Silenced even at debug level: a URL can be a credential, and queries and tool calls hold erasable values."""
_NOISY: Final = (
    "asyncio",
    "mcp",
    "mcp.server.lowlevel.server",
    "mail.log",
    "uvicorn.error",
)
SCRIPT_VALUES_MAX: Final = 256
"""A script can print a new token every five minutes, so only the most recently used are kept."""


class JsonFormatter(logging.Formatter):
    """A record as one JSON line. It loses the same secrets, in the same encodings, as a wrapped tool's result."""

    def __init__(self) -> None:
        super().__init__()
        self._secrets: set[str] = set()
        self._from_scripts: tuple[str, ...] = ()

    def hide(self, secrets: Iterable[ConfigSecret]) -> None:
        """Redact these values from all later log records."""
        for secret in (each for each in secrets if len(each.value) >= SECRET_CHARS_MIN):
            if not secret.is_from_script:
                self._secrets = self._secrets | {secret.value}
            elif self._from_scripts[-1:] != (secret.value,):
                others = [each for each in self._from_scripts if each != secret.value]
                self._from_scripts = (*others[-SCRIPT_VALUES_MAX:], secret.value)

    def format(self, record: logging.LogRecord) -> str:
        at = datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        line = {
            "at": at,
            "level": record.levelname.lower(),
            "from": record.name,
            "message": self._redact_and_truncate(_message_text(record)),
        }
        line |= {
            name: self._redact_and_truncate(str(value)) for name, value in vars(record).items() if name not in _STANDARD
        }
        if record.exc_info and record.exc_info[1] is not None:
            line["error"] = self._redact_and_truncate(_error_location(record.exc_info[1]))
        return self._serialize(line)

    def _serialize(self, line: dict[str, str]) -> str:
        return json.dumps(line, ensure_ascii=True)

    def _redact_and_truncate(self, text: str) -> str:
        secrets = sorted({*self._secrets, *self._from_scripts}, key=len, reverse=True)
        for secret in secrets:
            text = text.replace(secret, HIDDEN)
        text = redact(text)
        quotes_document = _MEMBER.search(text, 0, MESSAGE_CHARS_MAX) is not None
        if secrets or quotes_document:
            # Many commands have no secret, and do not load these modules otherwise.
            from execution.intents.redaction import mask_secrets, with_secret_patterns

            text = mask_secrets(text, with_secret_patterns(secrets) if quotes_document else secrets)
        return text[:MESSAGE_CHARS_MAX]


class TerminalFormatter(JsonFormatter):
    """Formats a record as plain text for a terminal, with the same redaction."""

    def _serialize(self, line: dict[str, str]) -> str:
        level = "" if line["level"] == "info" else f"{line['level']}: "
        beside = [f"{name}={line[name]}" for name in line if name not in _TOLD]
        text = " ".join((line["at"][11:19], level + line["message"], *beside))
        # A record stays on one line, so that a program's output cannot pass for another record.
        return escape_invisible(" | ".join(each.strip() for each in text.split("\n") if each.strip()))


def start_logging(level: LogLevel, stream: TextIO | None = None, *, plain: bool = False) -> JsonFormatter:
    """Send this process's logs to stderr, as JSON unless it is a terminal or `plain` is set."""
    stream = stream or sys.stderr
    formatter = TerminalFormatter() if plain or stream.isatty() else JsonFormatter()
    handler = logging.StreamHandler(stream)
    handler.setFormatter(formatter)
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    for name in _LOGS_VALUES if level == "debug" else (*_LOGS_VALUES, *_NOISY):
        logging.getLogger(name).setLevel(logging.WARNING)
    return formatter


def hide_in_logs(secrets: Collection[ConfigSecret]) -> None:
    """Redact secrets that were read after logging started."""
    for handler in logging.getLogger().handlers:
        if isinstance(handler.formatter, JsonFormatter):
            handler.formatter.hide(secrets)


@contextmanager
def tracing(endpoint: str | None, *, network: NetworkSettings | None = None) -> Iterator[None]:
    """Send the spans of this process to an OTLP endpoint; without one none is recorded. Raises ConfigError.

    Only `network` can name a proxy for them.
    """
    if endpoint is None:
        yield
        return
    try:
        from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
        from opentelemetry.propagate import set_global_textmap
        from opentelemetry.sdk.resources import Resource
        from opentelemetry.sdk.trace import TracerProvider
        from opentelemetry.sdk.trace.export import BatchSpanProcessor
        from opentelemetry.trace import set_tracer_provider

        from adapters.http.network import DIRECT
        from server.observability.spans import RedactingExporter
        from server.observability.trace_routes import CollectorSession, NamedSystemsPropagator
    except ImportError:
        from server.configuration.loader import ConfigError

        fix = "Install the extra `traces`, or remove the endpoint."
        raise ConfigError("traces.endpoint", "OpenTelemetry's SDK is not installed", fix) from None
    resource = Resource.create()  # this reads OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES
    if str(resource.attributes["service.name"]).startswith("unknown_service"):
        resource = resource.merge(Resource({"service.name": "remit"}))
    provider = TracerProvider(resource=resource)
    session = CollectorSession(network or DIRECT)
    exporter = RedactingExporter(OTLPSpanExporter(endpoint=endpoint, timeout=EXPORT_S_MAX, session=session))
    provider.add_span_processor(BatchSpanProcessor(exporter))
    set_global_textmap(NamedSystemsPropagator())
    set_tracer_provider(provider)
    try:
        yield
    finally:
        provider.shutdown()


def _message_text(record: logging.LogRecord) -> str:
    try:
        return record.getMessage()
    except TypeError, ValueError:
        return str(record.msg)


def _error_location(error: BaseException) -> str:
    frames = traceback.extract_tb(error.__traceback__)[-_FRAMES_MAX:]
    places = " < ".join(
        f"{frame.name} ({frame.filename.rsplit('/', 1)[-1]}:{frame.lineno})" for frame in reversed(frames)
    )
    cause = error.__cause__ or (None if error.__suppress_context__ else error.__context__)
    return f"{type(error).__name__} in {places}" + (f"; from {type(cause).__name__}" if cause else "")
