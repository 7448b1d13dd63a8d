"""Finds kubeconfig contexts with which an agent in this account could reach a cluster without Remit."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from execution.ports import Severity, Symptom
from server.configuration.loader import Config, environment_variable

KUBECONFIG_READABLE: Final = "kubeconfig_readable"
_FIX: Final = "Remit has its own copy. Keep that context where agents cannot read it, or give it a read-only account."


def check_kubeconfigs(config: Config) -> Iterator[Symptom]:
    """Report the contexts that lead to a cluster of the Kubernetes connector."""
    servers = {
        str(getattr(place, "server", "")).rstrip("/"): name
        for name, section in config.settings.intent.items()
        if getattr(section, "connector", None) == "kubernetes"
        for place in section.places().values()
    }
    for server, label in _usable_contexts().items() if servers else ():
        if server in servers:
            detail = f"this account can reach {servers[server]} without approval, through {label}"
            yield Symptom(code=KUBECONFIG_READABLE, severity=Severity.WARNING, detail=detail, fix=_FIX)


def check_own_kubeconfigs() -> Iterator[Symptom]:
    """Report all contexts, for an account that cannot read the settings of its isolated service."""
    for server, label in _usable_contexts().items():
        detail = f"this account can reach {server} without approval, through {label}"
        fix = "If Remit guards that cluster, keep the context where agents cannot read it."
        yield Symptom(code=KUBECONFIG_READABLE, severity=Severity.NOTE, detail=detail, fix=fix)


def _usable_contexts() -> dict[str, str]:
    """Describe the contexts that have a credential, by their server. No plugin is run."""
    from adapters.kubernetes.connection.kubeconfig import Kubeconfig, KubeconfigError, server_of

    found: dict[str, dict[str, None]] = {}
    for variable in (environment_variable("KUBECONFIG"), ""):
        with suppress(KubeconfigError):
            kubeconfig = Kubeconfig(variable)
            for name in kubeconfig.context_names:
                with suppress(KubeconfigError):
                    if (context := kubeconfig.context(name)).user:
                        found.setdefault(server_of(context), {})[f"the context {name} in {context.file}"] = None
    return {server: ", ".join(labels) for server, labels in found.items()}
