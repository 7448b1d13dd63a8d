"""The admission check for taking over an existing post."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from execution.admission.history import history_of
from execution.proposal import IntakeRefused
from execution.store import registry
from execution.store.connection import Connection


def check_take_over(conn: Connection, tenant: str, plan: Mapping[str, Any]) -> None:
    """Refuse to take over another article's post, which would bypass that article's token scope and versions."""
    if not plan.get("take_over"):
        return
    slug = quote(plan["slug"].lower()).lower()  # as WordPress stores it
    for workflow in registry.workflows_with_slug(conn, tenant, plan["site"], slug):
        other = history_of(conn, tenant, workflow).previous
        same_place = other.slug == slug and other.plan.get("post_type", "post") == plan["post_type"]
        if same_place and other.post_id is not None and other.plan["article_id"] != plan["article_id"]:
            raise IntakeRefused("post_already_managed", field="take_over")
