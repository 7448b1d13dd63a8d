"""Lost responses and killed workers unpublish a post on a real WordPress exactly once."""

from tests.support.services import wait_until
from tests.support.wordpress.hosting import hosted_with
from tests.system.e2e.real import fresh_name, page, real_home, statuses_of, wait_until_taken, working
from tests.system.e2e.world import agent, answer

COUNT_SAVES = "add_action('post_updated', fn($id) => add_post_meta($id, 'saved', 1));"
FAULTS = ({"die": "kill"}, {"before_s": 2.0}, {"after_s": 2.0})


async def test_post_is_unpublished_with_one_write_under_each_fault(wordpress, smtp, tmp_path):
    home = real_home(tmp_path, wordpress, smtp)
    home.issue("--unpublish", "--uses", "3", "--open", "3")
    async with agent(home, "--no-worker") as writer:
        with hosted_with(wordpress, COUNT_SAVES), working(home) as worker:
            for fault in FAULTS:
                name = fresh_name()
                post = wordpress.rest("POST", "/wp/v2/posts", {"title": name, "status": "publish"}).body
                edit = answer(await writer.call("query_command_status", post=post["link"]))["edit"]["arguments"]
                command_id = answer(await writer.call("propose_publish", **edit, unpublish=True))["command_id"]
                waiting = await writer.settled(command_id)
                wordpress.arm_next_write(**fault)
                with home.approving(command_id, waiting["approval"]["content_hash"]):
                    wait_until_taken(wordpress)
                    if "after_s" in fault:
                        wait_until(lambda name=name: statuses_of(wordpress, name) == ["draft"], timeout_s=30)
                    if "die" not in fault:
                        worker.restart()
                assert (await writer.settled(command_id))["state"] == "SUCCESS", fault
                assert "OUTCOME_LOST" in [event["type"] for event in home.events(command_id)], fault
                saves = wordpress.sql(f"SELECT 1 FROM wp_postmeta WHERE meta_key = 'saved' AND post_id = {post['id']}")
                assert (len(saves), statuses_of(wordpress, name), page(post["link"])[0]) == (1, ["draft"], 404), fault
    assert home.remit("verify").document["ok"] is True
