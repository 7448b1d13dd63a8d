"""Builders for the steps that follow the pivot of a publication or a withdrawal."""

from collections.abc import Callable, Mapping
from typing import Any

from execution.articles.publishing.params import article_resource
from execution.core.definition import Action, Forward, LookupContract, Observe, OnRefused, StepDefinition
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import Ports


def finishing_step(
    *,
    name: str,
    action: Action[Ports],
    requires: tuple[str, ...],
    when: Callable[[Mapping[str, Any]], bool],
    receipt_columns: tuple[str, ...],
    summary: str,
    manual: str,
) -> StepDefinition[Ports]:
    """Build a step that needs no new authority. The pivot cannot be undone, so a failure opens a review."""
    return StepDefinition(
        name=name,
        effect=EffectClass.RETRYABLE,
        action=action,
        resource=article_resource,
        requires=requires,
        when=when,
        on_refused=OnRefused.REVIEW,
        on_exhausted=OnRefused.REVIEW,
        finish_only=True,
        receipt_columns=receipt_columns,
        summary=summary,
        manual=manual,
    )


def keyed_write(
    system: str,
    operation: str,
    forward: Forward[Ports],
    observe: Observe[Ports],
    lookup: LookupContract,
    *,
    shared: bool = False,
) -> Action[Ports]:
    """Build a write that the system deduplicates by its key, so that it can be repeated."""
    return Action(
        system=system,
        operation=operation,
        forward=forward,
        observe=observe,
        repeat=ResendPolicy.BY_KEY,
        retry=RetryPolicy(attempts_max=10, base_s=2.0),
        lookup=lookup,
        shared=shared,
    )
