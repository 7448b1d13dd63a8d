"""Connects the bundled order intent to the HTTP shop that `[intent.order]` names."""

from pydantic import field_validator

from adapters.shop import MAX_RUN_S, HttpShop
from execution.bundled import orders
from execution.intents.model import Intent, Secret
from server.configuration.loader import Config


class HttpSettings(orders.Settings):
    """The shop's base URL and optional bearer token."""

    url: str
    token: Secret | None = None

    @field_validator("url")
    @classmethod
    def _validate_url(cls, url: str) -> str:
        HttpShop(url)  # validates without connecting
        return url


def order_intent(config: Config) -> Intent:
    """Return the intent. Its requests use the installation's proxy and certificates."""

    def connect_to_shop(settings: HttpSettings) -> HttpShop:
        token = None if settings.token is None else settings.token.get()
        return HttpShop(settings.url, token, network=config.network())

    return orders.build(connect_to_shop, settings=HttpSettings, max_run_s=MAX_RUN_S, lag_s=0)
