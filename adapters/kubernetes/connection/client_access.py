"""Asks a cluster who the configured account is and what it may do. Reviews store nothing, so they are reads."""

import asyncio
import json
from dataclasses import dataclass
from typing import Any, Final

from adapters.kubernetes.connection.client import KubeClient
from adapters.kubernetes.settings import ALL_NAMESPACES
from remit import ErrorCode, Rejected, UnreadableResponse, parse_object

SAMPLE_KINDS: Final = {
    "Deployments": {"group": "apps", "resource": "deployments"},
    "Services": {"resource": "services"},
    "ConfigMaps": {"resource": "configmaps"},
    "Secrets": {"resource": "secrets"},
}
_LIST_BUDGETS: Final = {"verb": "list", "group": "policy", "resource": "poddisruptionbudgets"}


@dataclass(frozen=True, kw_only=True)
class NamespaceAccess:
    """Which of `SAMPLE_KINDS` the account may read and change. `is_missing` is false if it may not even ask."""

    name: str
    is_missing: bool
    reads: list[str]
    changes: list[str]
    sees_budgets: bool


@dataclass(frozen=True, kw_only=True)
class Access:
    """`user` is empty before Kubernetes 1.28."""

    user: str
    is_administrator: bool
    namespaces: list[NamespaceAccess]


async def review_access(client: KubeClient) -> Access:
    """Raises Rejected or Unavailable if the cluster cannot be used."""
    is_administrator = await _is_allowed(client, {"verb": "*", "group": "*", "resource": "*"})
    _, review = await _review(client, "authentication.k8s.io", "SelfSubjectReview", {})
    status = review.get("status")
    return Access(
        user=status.get("userInfo", {}).get("username", "") if isinstance(status, dict) else "",
        is_administrator=is_administrator,
        namespaces=[await _namespace_access(client, name) for name in client.settings.namespaces],
    )


async def _namespace_access(client: KubeClient, name: str) -> NamespaceAccess:
    scope = {} if name == ALL_NAMESPACES else {"namespace": name}

    async def kinds(verb: str) -> list[str]:
        allowed = await asyncio.gather(
            *(_is_allowed(client, {"verb": verb} | scope | each) for each in SAMPLE_KINDS.values())
        )
        return [kind for kind, is_allowed in zip(SAMPLE_KINDS, allowed, strict=True) if is_allowed]

    is_missing = bool(scope) and (await client.request("GET", f"/api/v1/namespaces/{name}")).status == 404
    return NamespaceAccess(
        name=name,
        is_missing=is_missing,
        reads=await kinds("get"),
        changes=await kinds("patch"),
        sees_budgets=await _is_allowed(client, _LIST_BUDGETS | scope),
    )


async def _is_allowed(client: KubeClient, attributes: dict[str, str]) -> bool:
    spec = {"spec": {"resourceAttributes": attributes}}
    status, review = await _review(client, "authorization.k8s.io", "SelfSubjectAccessReview", spec)
    server = client.settings.server
    if status == 403:
        raise Rejected(ErrorCode.FORBIDDEN, f"{server} does not treat the context's user as signed in.")
    if review.get("kind") != "SelfSubjectAccessReview":
        raise Rejected("not_kubernetes", f"{server} did not respond like a Kubernetes API server (HTTP {status}).")
    return bool(review["status"].get("allowed"))


async def _review(client: KubeClient, group: str, kind: str, fields: dict[str, Any]) -> tuple[int, dict[str, Any]]:
    body = json.dumps({"apiVersion": f"{group}/v1", "kind": kind, **fields}).encode()
    response = await client.request("POST", f"/apis/{group}/v1/{kind.lower()}s", body=body)
    try:
        return response.status, parse_object(response.body)
    except UnreadableResponse:
        return response.status, {}
