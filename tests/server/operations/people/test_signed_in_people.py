"""The removal of a person who connected their own agent with OAuth."""

from tests.support.access.code_flow import desk as desk
from tests.support.access.code_flow import flow as flow


async def test_removal_ends_tokens_and_unused_codes_even_if_the_same_key_returns(flow):
    issued, unused = await flow.exchange(await flow.code()), await flow.code()
    before = flow.desk.settings.read_text()
    assert (await flow.desk.asks("people", "remove", "ann")).document["ended"]["agents"] == ["ann.claude-code"]
    await flow.assert_cut_off(issued)
    flow.desk.settings.write_text(before)
    await flow.assert_cut_off(issued)
    assert (await flow.exchange(unused))["error"] == "invalid_grant"
