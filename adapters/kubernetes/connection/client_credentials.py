"""Turns a kubeconfig's `user` entry into the token and client certificate that a request presents.

No error here quotes the entry or a plugin's output, because messages reach agents and logs.
"""

import asyncio
import base64
import contextlib
import json
import os
import subprocess
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from adapters.kubernetes.settings import Settings
from remit import LoginBackoff, Unavailable, timed_request

PLUGIN_VERSIONS: Final = ("client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1")
PLUGIN_S: Final = 45.0
_INHERITED: Final = frozenset(
    {"HOME", "PATH", "USER", "LOGNAME", "LANG", "TMPDIR", "SYSTEMROOT", "USERPROFILE", "APPDATA"}
)
"""A plugin gets no other variable of the service, whose environment may hold the secrets of other systems."""
WRAP_AGAIN: Final = "Get a working kubeconfig, and run `remit wrap NAME --kubernetes` again."
_SIGN_IN: Final = "Sign in again as you do for kubectl, in the account that runs Remit. Remit then continues."
_RENEW_EARLY: Final = timedelta(seconds=30)


@dataclass(frozen=True)
class Identity:
    """`certificate` is a PEM certificate followed by its key."""

    token: str = field(default="", repr=False)
    certificate: str = field(default="", repr=False)
    expires_at: datetime | None = None
    is_issued: bool = False

    def __post_init__(self) -> None:
        if not (self.token.isascii() and self.token.isprintable()):
            raise ValueError("the token cannot be sent in a header")


class Credentials:
    """Reads the credential for each request, and keeps a plugin's result until it expires or is refused."""

    def __init__(self, settings: Settings, *, show_plugin_errors: bool = False) -> None:
        self._settings = settings
        self._plugin_errors = None if show_plugin_errors else subprocess.DEVNULL
        self._issued: dict[str, Identity] = {}
        self._lock = asyncio.Lock()
        self._backoff = LoginBackoff()
        self._uses_plugin = False

    async def current(self) -> Identity:
        text = self._settings.credential.get()
        try:
            user: dict[str, Any] = json.loads(text) if text.startswith("{") else {"token": text}
            stored = _stored_identity(user)
            if stored.token or stored.certificate or not user.get("exec"):
                return stored
            async with self._lock:
                issued = self._issued.get(text)
                if issued is None or (issued.expires_at and issued.expires_at - _RENEW_EARLY <= datetime.now(UTC)):
                    issued = await self._sign_in(user["exec"])
                    self._issued = {text: issued}
                return issued
        except ValueError, TypeError, KeyError, AttributeError:
            raise login_failure("The cluster's credential is malformed.", WRAP_AGAIN) from None

    def forget(self, refused: Identity) -> bool:
        """Return whether a plugin issued it. Requests that are refused together share one new credential."""
        self._issued = {text: each for text, each in self._issued.items() if each is not refused}
        return refused.is_issued

    def record_acceptance(self) -> None:
        """End the backoff. A plugin's success does not, because it can keep printing a token that is refused."""
        self._backoff.succeeded()

    def record_refusal(self) -> Unavailable:
        """Delay the plugin's next run, and return the error to raise."""
        self._issued = {}
        cause = f"{self._settings.server} refused the credential. It may have expired."
        return self._backoff.failed(login_failure(cause, _SIGN_IN if self._uses_plugin else WRAP_AGAIN))

    async def _sign_in(self, plugin: dict[str, Any]) -> Identity:
        self._uses_plugin = True
        self._backoff.raise_if_waiting()
        try:
            return await self._run_plugin(plugin)
        except Unavailable as error:
            self._backoff.failed(error)
            raise

    async def _run_plugin(self, plugin: dict[str, Any]) -> Identity:
        name = f"The credential plugin {Path(plugin['command']).name}"
        environment = {key: value for key in _INHERITED if (value := os.environ.get(key))}  # noqa: TID251 (no setting)
        environment |= {entry["name"]: entry["value"] for entry in plugin.get("env") or ()}
        environment["KUBERNETES_EXEC_INFO"] = json.dumps(self._plugin_request(plugin))
        try:
            process = await asyncio.create_subprocess_exec(
                plugin["command"],
                *plugin.get("args") or (),
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=self._plugin_errors,
            )
        except OSError as error:
            fix = "Install it again. If it has moved, run `remit wrap NAME --kubernetes` again."
            raise login_failure(f"{name} cannot be started: {error.strerror}.", fix) from None
        try:
            async with timed_request(PLUGIN_S):
                output, _ = await process.communicate()
        except TimeoutError:
            raise login_failure(f"{name} did not finish in {PLUGIN_S:.0f} s.", _SIGN_IN) from None
        finally:
            if process.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    process.kill()
        if process.returncode:
            raise login_failure(f"{name} failed with exit status {process.returncode}.", _SIGN_IN)
        try:
            return _issued_identity(json.loads(output), plugin["apiVersion"])
        except ValueError, TypeError, KeyError, AttributeError:
            raise login_failure(
                f"{name} did not print an ExecCredential of {plugin['apiVersion']}.", _SIGN_IN
            ) from None

    def _plugin_request(self, plugin: dict[str, Any]) -> dict[str, Any]:
        spec: dict[str, Any] = {"interactive": False}
        if plugin.get("provideClusterInfo"):
            cluster = {
                "server": self._settings.server,
                "certificate-authority-data": self._settings.certificate_authority_data,
                "tls-server-name": self._settings.tls_server_name,
                "insecure-skip-tls-verify": self._settings.insecure_skip_tls_verify,
                "config": plugin.get("config"),
            }
            spec["cluster"] = {key: value for key, value in cluster.items() if value}
        return {"apiVersion": plugin["apiVersion"], "kind": "ExecCredential", "spec": spec}


def login_failure(cause: str, fix: str) -> Unavailable:
    """Return the error for a credential that a person must renew."""
    return Unavailable(condition="login_refused", cause=cause, fix=fix)


def _stored_identity(user: dict[str, Any]) -> Identity:
    token = user.get("token") or ""
    if user.get("tokenFile"):
        with contextlib.suppress(OSError):  # as in kubectl, a renewed file wins and the copy is the fallback
            token = Path(user["tokenFile"]).read_text(encoding="utf-8-sig").strip() or token
    parts = [base64.b64decode(user.get(key) or "").decode() for key in ("client-certificate-data", "client-key-data")]
    return Identity(token.strip(), "\n".join(parts).strip())


def _issued_identity(printed: dict[str, Any], version: str) -> Identity:
    status = printed["status"]
    certificate = f"{status.get('clientCertificateData') or ''}\n{status.get('clientKeyData') or ''}".strip()
    if printed["apiVersion"] != version or not (status.get("token") or certificate):
        raise ValueError("no credential")
    expiry = status.get("expirationTimestamp")
    expires_at = datetime.fromisoformat(expiry).astimezone(UTC) if expiry else None
    return Identity((status.get("token") or "").strip(), certificate, expires_at, is_issued=True)
