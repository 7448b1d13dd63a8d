"""Tests labels against a label selector."""

from adapters.kubernetes.objects.fields import Object, dig


def selects(selector: Object | None, labels: Object | None) -> bool:
    """Whether the labels meet every term. An empty selector has no terms."""
    labels = labels or {}
    has_labels = (dig(selector, "matchLabels") or {}).items() <= labels.items()
    return has_labels and all(_meets(each, labels) for each in dig(selector, "matchExpressions") or ())


def _meets(expression: Object, labels: Object) -> bool:
    operator = expression.get("operator")
    key = expression["key"]
    if operator in ("In", "NotIn"):
        return bool((labels.get(key) in (expression.get("values") or ())) == (operator == "In"))
    return bool((key in labels) == (operator == "Exists"))
