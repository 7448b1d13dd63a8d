"""The list of operator actions distinguishes refused actions from applied ones."""

import shlex

from tests.server.console.visitor import forms, text


async def test_refused_actions_are_listed_with_their_error(world, office, olivia):
    published = await world.published()
    assert (await office.asks("freeze", "on", "--scope", "site:shop")).code == 0
    expected = {"freeze on": None}
    for verb, *arguments in (
        ("cancel", published),
        ("reject", published),
        ("resume", published),
        ("withdraw", "cmd_missing"),
        ("repeat", "cmd_missing"),
        ("keys retire", "missing"),
        ("reports add", "gone", "--about", "cmd_missing"),
        ("artifact erase", f"artifact://sha256/{'0' * 64}", "--yes"),
    ):
        expected[verb.replace("reports", "inbox")] = (await office.asks(*verb.split(), *arguments)).error
    listed = await office.asks("acts")
    assert listed.code == 0, "the signatures still verify"
    assert {act["verb"]: act["refused"] for act in listed.document["acts"]} == expected
    assert "cancel (refused: already ended)" in (await office.asks("acts", as_json=False)).stdout
    assert "cancel refused: already ended" in text(await olivia.get("/acts"))
    assert len(world.reality().live) == 1


async def test_the_command_suggested_by_a_refusal_includes_the_home(world, office):
    published = await world.published()
    suggested = (await office.asks("cancel", published, as_json=False)).stderr.split("`")[1]
    assert shlex.split(suggested) == ["remit", "why", published, "--home", str(office.home)]


async def test_an_action_that_succeeds_when_resubmitted_is_no_longer_marked(world, office, olivia):
    command_id = await world.until_approval()
    form = await olivia.get("/freezes")
    prepared = await olivia.post(
        "/acts", {**forms(form)[-1].fields, "verb": "unapprove", "subject": command_id, "reason": "wait"}
    )
    place = prepared.json()["go"]
    page = await olivia.get(place)
    assert (await olivia.submit(page, place)).json()["error"] == "not_approved"
    await world.approve(command_id)
    assert (await olivia.submit(page, place)).status_code == 200
    assert [act["refused"] for act in (await office.asks("acts")).document["acts"]] == [None]
