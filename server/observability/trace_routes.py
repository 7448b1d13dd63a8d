"""Keeps spans and trace contexts on the routes that remit.toml names. It needs the `traces` extra."""

from typing import Any
from urllib.parse import quote, urlsplit

import requests
from opentelemetry.context import Context
from opentelemetry.propagators.textmap import Setter, default_setter
from opentelemetry.trace import format_trace_id, get_current_span
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from _remit.trace_context import trace_fields, trace_id
from adapters.http.network import NetworkSettings


class NamedSystemsPropagator(TraceContextTextMapPropagator):
    """Accepts any agent's context, but passes one on only during work for a system in `[traces] send_to`.

    Once spans are recorded, the MCP SDK offers the current one to the global propagator for each request that it sends.
    """

    def inject(self, carrier: Any, context: Context | None = None, setter: Setter[Any] = default_setter) -> None:
        current = format_trace_id(get_current_span(context).get_span_context().trace_id)
        if current == trace_id(trace_fields().get("traceparent")):
            super().inject(carrier, context, setter)


class CollectorSession(requests.Session):
    """Takes its proxy from `[network]`. The environment still chooses certificates, as with REQUESTS_CA_BUNDLE."""

    def __init__(self, network: NetworkSettings) -> None:
        super().__init__()
        self._network = network

    def merge_environment_settings(self, url: Any, *arguments: Any, **options: Any) -> Any:
        settings = super().merge_environment_settings(url, *arguments, **options)
        return {**settings, "proxies": self._proxies_for(url)}

    def rebuild_proxies(self, prepared_request: Any, proxies: Any) -> dict[str, str]:
        """Choose again after a redirect."""
        return self._proxies_for(prepared_request.url)

    def _proxies_for(self, url: str) -> dict[str, str]:
        proxy = self._network.proxy_for(urlsplit(url).hostname or "")
        if proxy is None:
            return {}
        if proxy.login is None:
            return {"all": proxy.url}
        user, password = (quote(part, safe="") for part in proxy.login)
        return {"all": proxy.url.replace("://", f"://{user}:{password}@", 1)}
