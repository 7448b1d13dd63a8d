"""The columns that the API server prints for objects, as in `kubectl get -o wide`."""

from typing import Final

from adapters.kubernetes.objects.fields import Object, dig

AS_TABLE: Final = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"


def table_rows(table: Object, *, with_namespace: bool) -> list[Object]:
    """Return each object's filled cells by their columns, with its name and labels."""
    columns = [column["name"].lower() for column in table.get("columnDefinitions") or ()]
    rows = []
    for row in table.get("rows") or [{"cells": (), "object": item} for item in table.get("items") or ()]:
        metadata = dig(row, "object", "metadata") or {}
        named = ("name", "labels", "namespace") if with_namespace else ("name", "labels")
        cells = {name: cell for name, cell in zip(columns, row["cells"], strict=False) if cell not in ("", "<none>")}
        rows.append(cells | {key: metadata[key] for key in named if key in metadata})
    return rows
