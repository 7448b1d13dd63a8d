"""Turns a kubeconfig context into the settings and secrets of the Kubernetes connector."""

import json
import os
import re
import shlex
import shutil
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final
from urllib.parse import quote, urlsplit

from _remit.urls import LOOPBACK
from adapters.http.network import NetworkSettings, Proxy
from adapters.kubernetes.connection.client_credentials import PLUGIN_VERSIONS
from adapters.kubernetes.connection.kubeconfig import KubeconfigError, KubeContext, server_of
from server.configuration.loader import SECRET_BYTES_MAX, environment_variable
from server.setup.wrapping.environment import looks_secret

_CREDENTIAL_KEYS: Final = ("token", "tokenFile", "client-certificate-data", "client-key-data", "exec")
_UNSUPPORTED: Final = {
    "auth-provider": "an auth-provider",
    "username": "a user name and password",
    "as": "impersonation",
    "as-uid": "impersonation",
    "as-groups": "impersonation",
    "as-user-extra": "impersonation",
}
_PLUGIN_VARIABLES: Final = (
    "PATH",
    "AWS_PROFILE",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AZURE_CONFIG_DIR",
    "CLOUDSDK_CONFIG",
    "CLOUDSDK_ACTIVE_CONFIG_NAME",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "HTTPS_PROXY",
    "https_proxy",
    "NO_PROXY",
    "no_proxy",
)
"""They select a plugin's account or its route. A service starts without this shell, so their values are saved."""
_OTHER_CONTEXT: Final = "Use a context with a token, a client certificate or an exec plugin."


def settings_of(context: KubeContext) -> dict[str, Any]:
    """Return the keys of the section that describe the cluster. None stands for a key that is not set."""
    return {
        "context": context.name,
        "cluster": context.cluster_name,
        "server": server_of(context),
        "tls_server_name": context.cluster.get("tls-server-name"),
        "insecure_skip_tls_verify": context.cluster.get("insecure-skip-tls-verify"),
        "certificate_authority_data": context.cluster.get("certificate-authority-data"),
    }


def secrets_of(context: KubeContext, network: NetworkSettings) -> dict[str, str | None]:
    """Return the credential and the proxy. `network` is that of the home. Raises KubeconfigError."""
    for key in (key for key in _UNSUPPORTED if key in context.user):
        problem = f'The context "{context.name}" uses {_UNSUPPORTED[key]}, which Remit does not support.'
        raise KubeconfigError(problem, _OTHER_CONTEXT)
    user = {key: context.user[key] for key in _CREDENTIAL_KEYS if key in context.user}
    if user.keys() - {"exec"}:
        user.pop("exec", None)  # as in kubectl, a stored credential wins
    elif user:
        user["exec"] = _checked_plugin(context)
    credential = json.dumps(user, default=str)
    if len(credential) >= SECRET_BYTES_MAX:
        raise KubeconfigError(f"The context's credential exceeds {SECRET_BYTES_MAX} bytes.", _OTHER_CONTEXT)
    return {"credential": credential, "proxy": _proxy_url(context, network)}


def with_plugin_environment(context: KubeContext) -> KubeContext:
    """Give the context's plugin, if it has one, the variables of this shell that it may depend on."""
    if not (plugin := context.user.get("exec")):
        return context
    values = {name: value for name in _PLUGIN_VARIABLES if (value := environment_variable(name))}
    values |= {each["name"]: each["value"] for each in plugin["env"]}
    variables = [{"name": name, "value": value} for name, value in values.items()]
    return replace(context, user=context.user | {"exec": plugin | {"env": variables}})


def plugin_command(plugin: Mapping[str, Any]) -> str:
    """Return a plugin's command line for display, without what looks like a secret."""
    variables = [f"{each['name']}={each['value']}" for each in plugin.get("env") or () if _is_shown(each)]
    words = [*variables, plugin["command"], *(plugin.get("args") or ())]
    shown = []
    for before, word in zip(["", *words], words, strict=False):
        name, equals, value = word.partition("=")
        if equals and looks_secret(name, value):
            shown.append(f"{name}=HIDDEN")
        elif not equals and not word.startswith("-") and looks_secret(before if _takes_value(before) else "", word):
            shown.append("HIDDEN")
        else:
            shown.append(word)
    return shlex.join(shown)


def _is_shown(variable: Mapping[str, str]) -> bool:
    return variable["name"] != "PATH" or variable["value"] != environment_variable("PATH")


def _takes_value(word: str) -> bool:
    return word.startswith("-") and "=" not in word


def _checked_plugin(context: KubeContext) -> dict[str, Any]:
    plugin: dict[str, Any] = with_plugin_environment(context).user["exec"]
    name = f"The credential plugin {plugin['command']}"
    if plugin.get("apiVersion") not in PLUGIN_VERSIONS:
        problem = f"{name} needs the apiVersion {' or '.join(PLUGIN_VERSIONS)}."
        raise KubeconfigError(problem, "Update the plugin, and let it write the context again.")
    if plugin.get("interactiveMode") == "Always":
        raise KubeconfigError(f"{name} needs a terminal, which a service does not have.", _OTHER_CONTEXT)
    if not (os.path.isabs(plugin["command"]) and shutil.which(plugin["command"])):
        raise KubeconfigError(f"{name} was not found or is not executable.", "Install it, or add it to PATH.")
    extensions = context.cluster.get("extensions") or ()
    configs = [each.get("extension") for each in extensions if each.get("name") == "client.authentication.k8s.io/exec"]
    return plugin | {"config": configs[0]} if configs else plugin


def _proxy_url(context: KubeContext, network: NetworkSettings) -> str | None:
    """The context's proxy comes first, then the one that kubectl would take from this shell, then the home's."""
    try:
        host = urlsplit(server_of(context)).hostname or ""
    except ValueError:
        return None  # the settings explain what is wrong with the URL
    url = str(context.cluster.get("proxy-url") or "")
    try:
        if not url and (shell := environment_variable("HTTPS_PROXY") or environment_variable("https_proxy")):
            direct = re.findall(r"[^,\s]+", environment_variable("NO_PROXY") or environment_variable("no_proxy"))
            is_used = NetworkSettings(proxy=Proxy(url=""), no_proxy=(*LOOPBACK, *direct)).proxy_for(host)
            url = (shell if "://" in shell else f"http://{shell}") if is_used else ""
        elif not url and (proxy := network.proxy_for(host)):
            url = _with_login(proxy)
        if url:
            Proxy.parse(url)
    except ValueError as error:
        raise KubeconfigError(f"Cannot use the cluster's proxy: {error}.", "SOCKS is not supported.") from None
    return url or None


def _with_login(proxy: Proxy) -> str:
    login = ":".join(quote(each, safe="") for each in proxy.login or ())
    return proxy.url.replace("://", f"://{login}@", 1) if login else proxy.url
