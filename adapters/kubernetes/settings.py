"""The keys of `[intent.NAME]` for a Kubernetes cluster."""

import base64
import re
from typing import Final

from pydantic import BaseModel, ConfigDict, Field, field_validator

from remit import Bounds, HttpSystem, Secret, Startup, client_tls_context

ALL_NAMESPACES: Final = "*"
NEW_WAIT_READY_S: Final = 300
"""The `wait_ready_s` that setup writes."""
_NAMESPACE: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


class Settings(BaseModel):
    """One cluster, the account that Remit uses there, and what agents may reach."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    server: str
    """The URL of the API server."""
    context: str = ""
    """The name of the kubeconfig context that the settings were copied from. It is only a label."""
    cluster: str = ""
    """The name of that context's cluster. It is only a label."""
    namespaces: tuple[str, ...] = Field(min_length=1)
    """The namespaces that agents may use. The first is the default, and `*` allows all."""
    cluster_wide: bool = False
    """Whether agents may use objects that have no namespace."""
    credential: Secret
    """A bearer token, or a kubeconfig's `user` entry as one line of JSON with embedded certificates, up to 16 KiB."""
    certificate_authority_data: str = ""
    """Base64 of the PEM certificates to trust instead of the operating system's."""
    tls_server_name: str = ""
    """The name in the server's certificate, if it is not the URL's host."""
    insecure_skip_tls_verify: bool = False
    """Accept any certificate."""
    proxy: Secret | None = None
    """The URL of an HTTP proxy. It is a secret because it may contain a password."""
    mask_credentials: bool = False
    """Hide values that are named or shaped like passwords from agents. Setup turns this on for a new cluster."""
    wait_ready_s: int = Field(0, ge=0, le=Startup.WAIT_MAX_S)
    """How long a plan waits for a workload to be ready, unless a call says. With 0, it does not. Setup writes 300."""

    @field_validator("server")
    @classmethod
    def _check_server(cls, server: str) -> str:
        return normalized_url(server)

    @field_validator("namespaces")
    @classmethod
    def _check_namespaces(cls, names: tuple[str, ...]) -> tuple[str, ...]:
        for name in names:
            if name != ALL_NAMESPACES and not _NAMESPACE.fullmatch(name):
                raise ValueError(f'"{name}" is not a namespace name, which has up to 63 of a-z, 0-9 and -')
        return names

    @field_validator("certificate_authority_data")
    @classmethod
    def _check_certificates(cls, data: str) -> str:
        if data:
            try:
                client_tls_context(ca_pem=authority_pem(data))
            except ValueError, OSError:
                raise ValueError("the certificate authority contains no PEM certificate") from None
        return data


def normalized_url(server: str) -> str:
    """Return a server's URL in the form that requests use. Raises ValueError if it cannot be used."""
    unused = client_tls_context(verify=False)  # nothing is sent, so no certificates need to be loaded
    return HttpSystem(server, bounds=Bounds(), headers={}, tls=unused).url


def authority_pem(data: str) -> str | None:
    """Decode `certificate_authority_data`, if it is set."""
    return base64.b64decode(data).decode("ascii", "ignore") if data else None


def target(settings: Settings) -> str:
    """Name the cluster for approvers."""
    named = f"cluster {settings.cluster}" if settings.cluster else "the cluster"
    context = f" (context {settings.context})" if settings.context not in ("", settings.cluster) else ""
    return f"{named} at {settings.server}{context}"
