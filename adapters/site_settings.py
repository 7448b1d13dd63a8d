"""The settings of a connector that works on one of the home's WordPress sites."""

from collections.abc import Callable
from typing import ClassVar

from pydantic import BaseModel, Field
from pydantic.json_schema import SkipJsonSchema

from adapters.http.network import DIRECT, NetworkSettings
from execution.intents.model import Secret


class SiteSettings(BaseModel):
    """Settings for a connector whose section has `for_site = "NAME"`. Use it as it is, or subclass it.

    Remit fills in these attributes from `[site.NAME]` and `[network]`, so they follow `remit move-site`.

    Attributes:
        site: The name of the site.
        url: Its base URL.
        user: Its WordPress user.
        password: That user's application password.
        network: Returns the proxy and the certificates to use.
    """

    FROM_SITE: ClassVar[tuple[str, ...]] = ("site", "url", "user", "password", "network")

    site: SkipJsonSchema[str]
    url: SkipJsonSchema[str]
    user: SkipJsonSchema[str]
    password: SkipJsonSchema[Secret]
    network: SkipJsonSchema[Callable[[], NetworkSettings]] = Field(default=lambda: DIRECT, exclude=True, repr=False)
