"""A step run: a person's request to send added steps for an article as it is now.

It is a command with gates and no write. Once it has succeeded, it starts its steps as an article's command does after
its pivot, and its approval covers them in the same way. The runs of an article are the versions of one object.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from execution.core.command import Command, parse_params
from execution.core.identity import ARTICLE, workflow_id
from execution.core.plans.added_steps import AddedStep
from execution.core.root_kinds import Kind

RUN_KIND: Final = "article-steps"
REPLACED: Final = "a person has asked for a new run of it"


@dataclass(frozen=True, slots=True, kw_only=True)
class RunParams:
    """The frozen plan of a run.

    follows: the command that last wrote the article. replaces: the commands whose steps of the same names it ends.
    earlier_copies: a sentence for each step that was or may have been sent before.
    intents: a hash of each step's configuration. incarnation: the journal's, which a restore changes.
    """

    site: str
    article_id: str
    version: int
    post_id: str
    title: str
    follows: str
    added_steps: Mapping[str, Any]
    intents: Sequence[str]
    replaces: Sequence[str]
    earlier_copies: Sequence[str]
    incarnation: str

    @staticmethod
    def of(root: Command) -> RunParams:
        """Parse the plan of a run's root."""
        return RunParams(**parse_params(root.params)["plan"])


def kind_label(object_kind: str) -> str:
    """Return what pages call a kind of object. Only a run's stored kind is not a name that people know."""
    return "step run" if object_kind == RUN_KIND else object_kind


def article_workflow(root: Command) -> str:
    """Return the workflow of the article, given one of its commands or runs."""
    is_run = root.saga_kind is Kind.STEP_RUN
    return workflow_id(root.tenant, ARTICLE, root.site, root.object_id) if is_run else root.workflow_id


def runs_workflow(root: Command) -> str:
    """Return the workflow of the article's runs, given one of its commands or runs."""
    return workflow_id(root.tenant, RUN_KIND, root.site, root.object_id)


def chain_of(steps: Sequence[AddedStep], names: Collection[str]) -> list[AddedStep]:
    """Return the named steps and all that are linked to them by a result, in either direction."""
    chain = set(names)
    for _ in steps:  # each pass adds a step, until the chain is complete
        for step in steps:
            linked = {step.name, *step.needs}
            if linked & chain:
                chain |= linked
    return [step for step in steps if step.name in chain]
