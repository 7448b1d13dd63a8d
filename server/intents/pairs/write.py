"""The last steps before a paired write is built: checking the object that it names, and adding its conditions."""

from collections.abc import Awaitable, Callable
from dataclasses import replace

from execution.core.outcomes import FailureClass, Unprepared
from execution.core.request import Prepared
from execution.intents.redaction import mask_secrets, secrets_of
from server.intents.declared.fields.labels import listed
from server.intents.declared.objects.watch import CHANGED
from server.intents.declared.operations import DeclaredContext
from server.intents.pairs.call import PairedCall, with_value
from server.intents.pairs.guard import WHOLE, changed_labels, digests_in_any_spelling
from server.intents.pairs.responses import NotShown
from server.intents.pairs.state import IDS_LABEL, LOCATION_LABEL, NAME_LABEL, ObjectState
from server.intents.pairs.watch import PairWatch, not_readable
from server.intents.pairs.wording import unsteady_read_advice

Prepare = Callable[[DeclaredContext], Awaitable[Prepared]]


async def prepare_write(watch: PairWatch, prepare: Prepare, ctx: DeclaredContext) -> Prepared:
    """Wraps the step's own `prepare`. Raises Unprepared."""
    call = watch.call_of(ctx)
    if call is None:
        return await prepare(ctx)
    is_only_named = call.pair.action == "parent" and bool(call.terms.digests)
    if is_only_named and not ctx.is_resend:  # a lost write may have changed the object
        await _require_same_object(watch, call, ctx)
    arguments = ctx.args.arguments
    for path, value in call.terms.conditions.items():
        arguments = with_value(arguments, tuple(path.split(".")), value)
    return await prepare(replace(ctx, args=ctx.args.model_copy(update={"arguments": arguments})))


async def _require_same_object(watch: PairWatch, call: PairedCall, ctx: DeclaredContext) -> None:
    try:
        state, _ = await watch.fetch_patiently(call, ctx)
    except NotShown as error:
        raise not_readable(error) from None
    present = digests_in_any_spelling(state.guarded_with_name)
    if state.item is None or not call.terms.digests <= present:
        raise changed_since_page(state, ctx)


def changed_since_page(state: ObjectState, ctx: DeclaredContext) -> Unprepared:
    """Return the error that stops a write, with a message that names what has changed."""
    message = mask_secrets(_describe_change(state), secrets_of(ctx.settings))
    return Unprepared(FailureClass.BUSINESS, CHANGED, message=message)


def _describe_change(state: ObjectState) -> str:
    noun = state.call.pair.noun
    if state.item is None:
        return f"The {noun} no longer exists."
    changed = changed_labels(state.guarded_with_name, state.call.terms.digests)
    has_no_fields = changed == [WHOLE] and state.call.terms.is_whole and not isinstance(state.item, dict)
    if state.call.is_read_private or has_no_fields or (state.call.pair.raw and changed == [WHOLE]):
        advice = unsteady_read_advice(state.call)
        if not isinstance(state.item, str):
            advice = f"If a field there changes by itself, add it to the pair's `ignore`. {advice}"
        return f"The response of `{state.call.pair.read}` has changed. {advice}"
    if LOCATION_LABEL in changed:
        return (
            f"The server's response has changed beside the {noun}, in {listed(state.location)}, so the call may now "
            f"reach another {noun}. If a value there changes by itself, add it to the pair's `ignore`."
        )
    if IDS_LABEL in changed:
        return f"This address now leads to another {noun}: {state.name}."
    if NAME_LABEL in changed:
        return f"The {noun} at this address is now called {state.name}, so it may be another one."
    if not changed:
        return f"A value was removed from the {noun}."
    named = f"What has changed: {listed(changed)}."
    if not state.call.terms.is_whole:
        return named
    if state.call.terms.is_unsteady:
        return f"{named} {unsteady_read_advice(state.call)}"
    return f"{named} If that changes by itself, the approver of a new proposal can choose not to guard it."
