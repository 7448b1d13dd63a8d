"""`remit wrap NAME --kubernetes`: copies one context of the kubeconfig into the home."""

import asyncio
import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final

from pydantic import ValidationError

from adapters.http.network import DIRECT, Proxy
from adapters.kubernetes.connection.client import KubeClient
from adapters.kubernetes.connection.client_access import SAMPLE_KINDS, Access, NamespaceAccess, review_access
from adapters.kubernetes.connection.kubeconfig import Kubeconfig, KubeconfigError, KubeContext, server_of
from adapters.kubernetes.settings import ALL_NAMESPACES, NEW_WAIT_READY_S, Settings, normalized_url, target
from execution.intents.model import Rejected, Secret, Unavailable
from server.cli.output import Output
from server.cli.wrap.connector import confirm_setup, save_connector, saved_settings
from server.cli.wrap.draft import existing_config
from server.configuration.loader import Config, environment_variable, existing_home
from server.exits import CommandFailed
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping import kube_context

CONNECTOR: Final = "kubernetes"
_SECRETS: Final = ("credential", "proxy")


def wrap_kubernetes(
    name: str,
    *,
    kubeconfig: str | None,
    context_name: str | None,
    namespaces: Sequence[str],
    cluster_wide: bool | None,
    home: Path | None,
    output: Output,
    yes: bool,
) -> None:
    """Set up the connector. A later run renews the credential, and keeps whatever no option changes."""
    saved = saved_settings(name, CONNECTOR, home)
    config = existing_config(existing_home(home))
    files = kubeconfig or environment_variable("KUBECONFIG")
    try:
        is_chosen = context_name or kubeconfig or not saved
        context = Kubeconfig(files).context(context_name or "") if is_chosen else _same_context(files, saved)
        secrets = kube_context.secrets_of(context, config.network() if config else DIRECT) if context else {}
    except KubeconfigError as error:
        raise CommandFailed("kubeconfig_invalid", str(error), error.fix) from None
    keys: dict[str, Any] = {
        "namespaces": _namespaces(namespaces, saved, context),
        "cluster_wide": saved.get("cluster_wide", False) if cluster_wide is None else cluster_wide,
        "wait_ready_s": saved.get("wait_ready_s", NEW_WAIT_READY_S),
    }
    if not saved:
        keys["mask_credentials"] = True
    keys |= kube_context.settings_of(context) if context else {}
    settings = _validated(saved | keys, secrets or _saved_secrets(config, name, saved))
    confirm_setup(list(_summary(name, settings, context, saved)), f'Save it as "{name}"?', yes=yes)
    access = _checked_access(settings)
    details = {"server": settings.server, "context": settings.context, "access": asdict(access)}
    notes = list(_notes(name, settings, access))
    save_connector(name, CONNECTOR, keys, secrets, home=home, output=output, yes=yes, notes=notes, details=details)


def _same_context(files: str, saved: Mapping[str, Any]) -> KubeContext | None:
    """Many kubeconfigs call their context "default", so the name alone does not identify the cluster."""
    with suppress(KubeconfigError):
        context = Kubeconfig(files).context(saved.get("context", ""))
        if context.name == saved.get("context") and _is_same_server(server_of(context), saved.get("server")):
            return context
    return None


def _is_same_server(url: str, saved_url: object) -> bool:
    """Capitals in the host's name, the default port and a final slash make no other server."""
    try:
        return normalized_url(url) == normalized_url(str(saved_url))
    except ValueError:
        return False


def _namespaces(given: Sequence[str], saved: Mapping[str, Any], context: KubeContext | None) -> list[str]:
    names = [name.strip() for each in given for name in each.split(",")] or list(saved.get("namespaces", ()))
    named = [name for name in dict.fromkeys(names) if name != ALL_NAMESPACES]
    default = context.namespace if context else "default"
    return (named or [default]) + [ALL_NAMESPACES] * (ALL_NAMESPACES in names)


def _saved_secrets(config: Config | None, name: str, saved: Mapping[str, Any]) -> dict[str, str]:
    assert config is not None, "only a home has saved settings"
    sources = {key: (saved.get(f"{key}_file"), saved.get(f"{key}_env")) for key in _SECRETS}
    return {key: config.secret(f"intent.{name}", key, *each).value for key, each in sources.items() if any(each)}


def _validated(keys: Mapping[str, Any], secret_values: Mapping[str, str | None]) -> Settings:
    values = {key: value for key, value in keys.items() if key in Settings.model_fields and value is not None}
    try:
        return Settings.model_validate(values | {key: Secret(value) for key, value in secret_values.items() if value})
    except ValidationError as error:
        first = error.errors(include_input=False)[0]
        problem = f"Invalid {first['loc'][0]}: {first['msg'].removeprefix('Value error, ')}."
        if first["loc"][0] == "namespaces":
            raise usage_error(
                problem, "Name each with --namespace. For all, write --namespace '*' with quotes."
            ) from None
        raise CommandFailed("kubeconfig_invalid", problem, "Check it with `kubectl config view --minify`.") from None


def _plugin(settings: Settings) -> Mapping[str, Any] | None:
    with suppress(ValueError, AttributeError):  # a bare token is not JSON
        return dict(json.loads(settings.credential.get()).get("exec") or {}) or None
    return None


def _summary(name: str, settings: Settings, context: KubeContext | None, saved: Mapping[str, Any]) -> Iterator[str]:
    """Yield what the operator agrees to. Nothing has been run or sent yet."""
    yield f"Remit will connect to {target(settings)}."
    if saved and not _is_same_server(settings.server, saved.get("server")):
        yield f"Warning: until now, {name} was the cluster at {saved.get('server')}."
    default, *others = settings.namespaces
    also = "all other namespaces" if ALL_NAMESPACES in others else ", ".join(others)
    scope = f"the namespace {default}" + (f" (the default) and {also}" if others else "")
    yield f"Agents can use {scope}, {'and also' if settings.cluster_wide else 'but no'} cluster-wide objects."
    if settings.wait_ready_s:
        yield f"A plan waits up to {settings.wait_ready_s} seconds for a workload to become ready, or rolls back."
    if context:
        yield f"The context in {context.file} is copied, so switching contexts later changes nothing."
    else:
        yield "Your kubeconfig does not have this context, so the saved credential stays. --context replaces it."
    if plugin := _plugin(settings):
        yield "To sign in, Remit runs this program now and whenever its token expires:"
        yield f"  {kube_context.plugin_command(plugin)}"
    if settings.proxy:
        yield f"It connects through the proxy {Proxy.parse(settings.proxy.get()).url}."
    if settings.insecure_skip_tls_verify:
        yield "Warning: insecure-skip-tls-verify is set, so anyone on the network path can take the credential."


def _checked_access(settings: Settings) -> Access:
    async def review() -> Access:
        async with aclosing(KubeClient(settings, show_plugin_errors=True)) as client:
            return await review_access(client)

    try:
        access = asyncio.run(review())
    except (Rejected, Unavailable) as error:
        fix = "Nothing was written. Check that `kubectl auth whoami` works with this context."
        if _plugin(settings):
            fix += " If the plugin needs a variable, list it under exec.env in the kubeconfig."
        raise CommandFailed("cluster_unusable", error.message, fix) from None
    for each in access.namespaces:
        if each.is_missing and not settings.cluster_wide:
            raise usage_error(
                f'The cluster has no namespace "{each.name}".', "Correct --namespace, or create it first."
            )
    return access


def _notes(name: str, settings: Settings, access: Access) -> Iterator[str]:
    account = f"The account {access.user}".strip()
    if access.is_administrator:
        yield f"{account} is a cluster administrator. An account that RBAC limits to what agents need is safer."
    else:
        yield from (_describe_access(account, each) for each in access.namespaces)
    if hidden := [each.name for each in access.namespaces if each.reads and not each.sees_budgets]:
        yield (
            f"Warning: {account} may not list disruption budgets in {', '.join(hidden)}, so pages cannot say whether a "
            'deletion breaks one. Add this rule to its role: {apiGroups: ["policy"], resources: '
            '["poddisruptionbudgets"], verbs: ["list"]}'
        )
    for each in (each for each in access.namespaces if each.is_missing):
        yield f"The namespace {each.name} does not exist yet."
    yield f"Agents read with query_{name}_get and query_{name}_logs, and never see the values of Secrets."
    if settings.mask_credentials:
        yield "Other values that are named or shaped like passwords are masked."
    else:
        yield f"To mask passwords in other objects and in logs, set mask_credentials = true in [intent.{name}]."
    yield f"propose_{name}_apply, propose_{name}_patch and propose_{name}_delete need your approval."


def _describe_access(account: str, access: NamespaceAccess) -> str:
    where = "all namespaces" if access.name == ALL_NAMESPACES else access.name
    if not access.reads:
        return (
            f"Warning: {account} may read none of {', '.join(SAMPLE_KINDS)} in {where}. Check the name and its roles."
        )
    changes = (
        "change them" if access.changes == access.reads else f"change {', '.join(access.changes) or 'none of them'}"
    )
    return f"{account} may read {', '.join(access.reads)} in {where}, and {changes}."
