"""Saga definitions. Adding one:

1. Say what you need of the world as a `Protocol` in `execution/ports/`: each write returns a `Prepared` request, each
   read a `Sighting`.
2. Declare the steps in a module of `execution/sagas/`: for each its effect class, its forward action, how to observe
   and verify it, and its compensation. A definition whose order could leave something that nothing can undo or
   finish, or that has nothing to say to one of the ten blocks of `remit card`, is refused when it is constructed.
3. Write its planner: the pure function from a proposal to frozen parameters (`freezing`).
4. Offer it in `server/intents/registry.py`'s catalog. Nothing in the engine changes.
5. Let somebody propose it: operators with a command (`server/admin/proposals.py`), agents with a tool of its own: its
   arguments (`server/agent_api/arguments.py`), what they ask for (`server/agent_api/request.py`), and its text
   (`server/agent_api/tools.py`).

`provision_service` is the shortest that has a step of every kind: begin with a copy of it, and of its tests
(`tests/integration/test_services.py`), which lose every answer once.

What the engine goes by:

- An intent, its definition's `intent`, the agent's tool and the action in `capabilities.details` have one name: a token
  is asked for it at every write. `Step.resource` spells the object as tokens do (`core.identity.resource_name`).
- `Intent.object_kind` keeps objects apart: an article and a service of one name have nothing in common.
- `Context.marker` is the step's own key on every try, and a compensation has that of the step that it undoes. What an
  earlier step gave back stands in `Context.receipts`.
- `observe` of a step also knows what a later step of the saga has made of the object.
- What an `ApprovalGate` shows has a `title`, and a `target` with `slug` (what the approver types) and `mode` (what it
  does); everything else is shown by its own name.

Changing one: A command finishes, and is undone, by the definition that it began with, whatever was released
meanwhile. So a definition that was released stays as it is: declare its next version beside it (`…_V2`, with the
steps that differ), make that the `definition` of its intent, and name the one before, with the same configured times,
in `older`. New proposals begin on the new one, and both are carried out until nothing is left on the old one; then
delete it. A parameter that comes later has a default, which means as before: frozen ones are read without it, and
keep the hash that people approved. A worker leaves what it has no definition for to others.
"""
