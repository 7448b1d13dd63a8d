"""The definitions of the built-in sagas.

Write a new saga as a `remit.Intent` or a TOML file and enable it in remit.toml; `execution.intents.compiler` turns it
into the same `catalog.CatalogEntry` that these packages build by hand. They use the engine's types directly because
their stored formats are fixed, and because they write before the approval.

The engine assumes that:

- The intent, the definition's `intent`, the tool and the action in `capabilities.details` have the same name, which is
checked against the token at every write. `Step.resource` uses the token's spelling (`core.identity.resource_name`).
- Objects with the same name but a different `Intent.object_kind` are unrelated.
- `Context.marker` is the same on every attempt, and a compensation has the marker of the step it undoes. Results of
earlier steps are in `Context.receipts`.
- A step's `observe` recognises the object after later steps have changed it.
- An `ApprovalGate` subject has a `title`, and either a compiled intent's fields or a `target` with `slug` (which
the approver types) and `mode`. Other fields are shown under their own names.

To change a saga, add a version, because a command finishes or is compensated on the definition it started with. Make
the new version the intent's `definition` and list the previous one, with the same configured times, in `older` until no
command uses it. Give new parameters a default that keeps the old behaviour and the approved hash. A worker leaves
commands whose definition it lacks to other workers. Record the new version in `server/intents/registry.py` too, because
a home imports only the intents and adapters that it configures. For publishing, first move the current list from
`saga.py` to `earlier_versions.py`, and afterwards pin the new one with `python -m tests.upgrades.pinned_publishing`.
"""
