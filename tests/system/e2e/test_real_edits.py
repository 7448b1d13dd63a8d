"""Lost responses, crashes and concurrent saves during edits on a real WordPress. Each edit must be applied once."""

import contextlib

import pytest

from tests.support.sampling import sampled
from tests.system.e2e.real import fresh_name, real_home, wait_until_taken, working
from tests.system.e2e.world import agent, answer
from tests.testbeds.fault_proxy import Armed, Fault, fault_proxy_before

pytestmark = [pytest.mark.services, pytest.mark.slow]
FAULTS = {
    "slug": ("request lost", "killed after", *sampled((), full=("response lost", "killed before"))),
    "plugin": ("response lost", "site crashed", "person saved"),
}
COUNT_WRITES = """<?php
add_action('post_updated', function ($id) {
    if (($_SERVER['HTTP_USER_AGENT'] ?? '') === 'remit') add_post_meta($id, 'written_by_remit', '1');
});
add_filter('rest_pre_insert_post', function ($post) {  // a person's save between Remit's lookup and its write
    global $wpdb;
    if (!empty($post->ID) && delete_post_meta($post->ID, 'save_first')) {
        $wpdb->update($wpdb->posts, ['post_excerpt' => 'By a person'], ['ID' => $post->ID]);
    }
    return $post;
}, 1);
"""


@pytest.mark.parametrize("strategy", FAULTS)
async def test_an_edit_is_applied_once(wordpress, smtp, tmp_path, strategy):
    content, counter = "<p>Start</p>", wordpress.directory / "site/wp-content/mu-plugins/count-writes.php"
    post = {"title": fresh_name(), "content": content, "status": "publish"}
    number, writes = wordpress.rest("POST", "/wp/v2/posts", post).body["id"], 0
    wordpress.rest("POST", f"/wp/v2/posts/{number}", {"excerpt": "Saved"})  # without a revision, Remit saves one first
    async with contextlib.AsyncExitStack() as stack:
        counter.write_text(COUNT_WRITES)
        stack.callback(counter.unlink)
        if strategy == "plugin":
            stack.enter_context(wordpress.key_plugin())
        proxy = stack.enter_context(fault_proxy_before(wordpress.url))
        home = real_home(tmp_path, wordpress, smtp, {"blog": proxy.url}, key_strategy=strategy)
        home.issue("--uses", "9")
        worker, writer = stack.enter_context(working(home)), await stack.enter_async_context(agent(home, "--no-worker"))
        for fault in FAULTS[strategy]:
            tag = wordpress.rest("POST", "/wp/v2/tags", {"name": fresh_name()}).body
            read = answer(await writer.call("query_command_status", post=str(number)))
            edit = read["edit"]["arguments"] | {"append": fault, "tags": [tag["name"]]}
            command = answer(await writer.call("propose_publish", **edit))["command_id"]
            waiting = await writer.settled(command)
            arm(fault, wordpress, proxy, number)
            with home.approving(command, waiting["approval"]["content_hash"]):
                if fault.startswith("killed"):
                    wait_until_taken(wordpress)
                    worker.restart()
            done = await writer.settled(command)
            assert (done["state"], done["live"], home.is_asking()) == ("SUCCESS", True, False), (fault, done)
            content += f"\n\n<p>{fault}</p>"
            stored = wordpress.rest("GET", f"/wp/v2/posts/{number}?context=edit").body
            assert (stored["content"]["raw"], stored["tags"]) == (content, [tag["id"]])
            writes += 2 if fault == "site crashed" else 1  # the second write adds the tag that the crash lost
            counted = f"SELECT meta_id FROM wp_postmeta WHERE post_id = {number} AND meta_key = 'written_by_remit'"
            assert len(wordpress.sql(counted)) == writes, fault
            if fault == "person saved":
                assert stored["excerpt"]["raw"] == "By a person"
            else:
                assert "OUTCOME_LOST" in {event["type"] for event in home.events(command)}, fault


def arm(fault, wordpress, proxy, number):
    if fault.endswith("lost"):
        kind = Fault.DROP_AFTER if fault == "response lost" else Fault.RESET_BEFORE
        proxy.arm(Armed(fault=kind, match=f"POST /wp-json/wp/v2/posts/{number}"))
    elif fault == "site crashed":
        wordpress.arm_next_write(die="fatal")
    elif fault == "person saved":
        wordpress.sql(f"INSERT INTO wp_postmeta (post_id, meta_key, meta_value) VALUES ({number}, 'save_first', '1')")
    elif fault == "killed before":
        wordpress.arm_next_write(before_s=3.0)
    else:
        wordpress.arm_next_write(after_s=3.0)
