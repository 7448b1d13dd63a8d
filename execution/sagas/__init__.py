"""Saga definitions.

To add a saga:

1. Declare a `Protocol` in `execution/ports/`. Writes return a `Prepared` request and reads return a `Sighting`.
2. Declare each step's effect class, forward action, lookup and compensation. A definition is refused if its order could
leave an effect that cannot be compensated or finished, or if a section of `remit card` would be empty.
3. Write the planner, a pure function from a proposal to frozen parameters (`frozen_params`).
4. Register it in `server/intents/registry.py`. The engine does not change.
5. Add a command for operators (`server/admin/proposals.py`) or a tool for agents (`arguments.py`, `request.py` and
`tools.py` in `server/agent_api/`).

`provisioning` is the shortest saga with every kind of step. Start from it and `tests/integration/test_services.py`.

The engine assumes that:

- The intent, the definition's `intent`, the tool and the action in `capabilities.details` have the same name, which is
checked against the token at every write. `Step.resource` uses the token's spelling (`core.identity.resource_name`).
- Objects with the same name but a different `Intent.object_kind` are unrelated.
- `Context.marker` is the same on every attempt, and a compensation has the marker of the step it undoes. Results of
earlier steps are in `Context.receipts`.
- A step's `observe` recognises the object after later steps have changed it.
- An `ApprovalGate` subject has a `title` and a `target` with `slug` (which the approver types) and `mode`. Other fields
are shown under their own names.

To change a saga, add a version, because a command finishes or is compensated on the definition it started with. Make
the new version the intent's `definition` and list the previous one, with the same configured times, in `older` until no
command uses it. Give new parameters a default that keeps the old behaviour and the approved hash. A worker leaves
commands whose definition it lacks to other workers.
"""
