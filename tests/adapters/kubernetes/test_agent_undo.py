"""One approval undoes an agent's changes to a cluster."""

from tests.adapters.kubernetes.shop import config_map, manifest
from tests.support.agent_work import changed_lines, reasons, values, working
from tests.support.wrapping.creations import SETTABLE


async def test_patches_and_a_new_object_are_undone_and_an_edited_field_stays(shop, tmp_path, limited_token):
    shop.create(config_map(a="1", b="1"))
    async with working(shop.home(tmp_path / "home", limited_token)) as bot:

        async def patch(name, **data):
            return await bot.does("prod_patch", {"kind": "cm", "name": name, "patch": {"data": data}})

        await bot.does("prod_apply", {"manifest": manifest("ConfigMap", "extra", data={"c": "1"})})
        await patch("extra", c="2")
        await patch("settings", a="2")
        edited = await patch("settings", b="2")
        await patch("settings", a="3")
        shop.patch("configmaps", "settings", {"data": {"b": "mine"}})
        work = await bot.operator.proposes()
        assert (reasons(work), values(work, edited)) == ({edited: "edited"}, [('"1"', '"2"', '"mine"')])
        assert changed_lines(work["diffs"][0]) == ['-data.a: "3"', '+data.a: "1"']
        assert (await bot.operator.approves(work))["stage"] == "done"
    assert shop.data() == {"a": "1", "b": "mine"}
    assert not shop.get("configmaps", "extra")


async def test_the_undo_of_a_creation_keeps_an_edit_of_any_name(shop, tmp_path, limited_token):
    names = {f"map-{number}": name for number, name in enumerate(SETTABLE)}
    async with working(shop.home(tmp_path / "home", limited_token)) as bot:
        for own_name in (*names, "unedited"):
            data = dict.fromkeys(SETTABLE, "1")
            await bot.does("prod_apply", {"manifest": manifest("ConfigMap", own_name, data=data)})
        for own_name, name in names.items():
            shop.patch("configmaps", own_name, {"data": {name: "2"}})
        await bot.operator.approves(await bot.operator.proposes())
    assert [each for each in (*names, "unedited") if not shop.get("configmaps", each)] == ["unedited"]
