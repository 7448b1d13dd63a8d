"""The admission check for taking over an existing post."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from execution.admission.history import load_object_history
from execution.proposal import IntakeRefused
from execution.store.commands import registry
from execution.store.connection import Connection


def check_take_over(conn: Connection, tenant: str, plan: Mapping[str, Any]) -> None:
    """Refuse to take over another article's post, which would bypass that article's token scope and versions."""
    if plan.get("edit") or plan.get("by_agent"):
        _check_owner(conn, tenant, plan)
    if not plan.get("take_over"):
        return
    slug = quote(plan["slug"].lower()).lower()  # as WordPress stores it
    for workflow in registry.workflows_with_slug(conn, tenant, plan["site"], slug):
        other = load_object_history(conn, tenant, workflow).previous
        same_place = other.slug == slug and other.plan.get("post_type", "post") == plan["post_type"]
        same_place = same_place and has_path(other.url or "", plan.get("path", ""))
        if same_place and other.post_id is not None and other.plan["article_id"] != plan["article_id"]:
            raise IntakeRefused("post_already_managed", field="take_over")


def has_path(url: str, path: str) -> bool:
    """Return whether a URL ends with these path segments. A URL of the form `?page_id=7` may have any path."""
    parts = urlsplit(url)
    return not path or bool(parts.query) or unquote(parts.path).rstrip("/").endswith(f"/{path}")


def _check_owner(conn: Connection, tenant: str, plan: Mapping[str, Any]) -> None:
    for workflow in registry.workflows_with_post(conn, tenant, plan["site"], plan["post_id"]):
        other = load_object_history(conn, tenant, workflow).previous
        if other.post_id == plan["post_id"] and other.plan.get("article_id", plan["article_id"]) != plan["article_id"]:
            detail = "This post has another article_id. Read the post again and use the arguments that are returned."
            raise IntakeRefused("post_already_managed", field="article_id", detail=detail)
