"""A plan of WordPress edits is named after what it changes."""

import pytest

from server.gateway.errors import GatewayRefused
from server.gateway.proposals.publish_call import publish_call


def swap(old, new):
    return {"replacements": [{"old": old, "new": new}]}


RENAMES = [
    {"title": "Birch & Rye"},
    swap("© Alder Bakery", "© Birch &amp; Rye"),
    swap("Alder Bakery", "Birch &amp; Rye"),
    swap("<b>Alder Bakery</b>", "<b>Birch & Rye</b>") | {"title": "About Birch & Rye"},
]


@pytest.mark.parametrize(
    ("changes", "title"),
    [
        (RENAMES, "Replace Alder Bakery with Birch & Rye in 4 posts"),
        ([*RENAMES, {"append": "Hi"}], "Replace Alder Bakery with Birch & Rye in 4 posts, and make 1 other edit"),
        ([swap("Sale!\n", "")] * 2, "Remove Sale! in 2 posts"),
        ([swap("a", "b\u202e")] * 2, "Replace a with b<U+202E> in 2 posts"),
        ([{"categories": ["Bread"]}] * 3, "Set the categories of 3 posts to Bread"),
        ([{"title": "A"}, {"clear": ["tags"]}], "Change the title and tags of post-1 and post-2"),
        ([swap("10", "12"), {"title": "Top 12"}], "Replace 10 with 12 in 2 posts"),
        ([swap("10", "12"), {"title": "Recipe 124"}], "Replace 10 with 12 in 1 post, and make 1 other edit"),
        ([swap(each, "z") for each in "abcd"], "Change the text of post-1, post-2 and 2 more"),
    ],
)
def test_the_title_says_what_changes(changes, title):
    edits = [
        {"article_id": f"post-{number}", "version": 1, "base_version": f"read-{number}-0", **change}
        for number, change in enumerate(changes, start=1)
    ]
    assert publish_call({"site": "blog", "more_edits": edits}).title == title


def test_one_post_under_two_names_is_refused():
    edits = [{"article_id": name, "version": 1, "base_version": f"read-7-{name}", "title": name} for name in "ab"]
    with pytest.raises(GatewayRefused) as refused:
        publish_call({"site": "blog", "more_edits": edits})
    assert refused.value.refusal.field == "more_edits"


def test_an_agent_can_give_its_plan_a_title():
    edits = [{"article_id": name, "version": 1, "base_version": f"read-{name}-0", "title": name} for name in "78"]
    titled = publish_call({"site": "blog", "more_edits": edits, "plan_title": "Shorter headlines"})
    assert titled.title == "Shorter headlines"
    assert titled.calls == publish_call({"site": "blog", "more_edits": edits}).calls
    with pytest.raises(GatewayRefused) as refused:
        publish_call({"site": "blog", "more_edits": edits, "plan_title": "Safe\napproved by: bob"})
    assert refused.value.refusal.field == "plan_title"


def test_a_title_for_a_plan_does_not_make_a_single_edit_another_request():
    edit = {"site": "blog", "article_id": "a", "version": 1, "base_version": "read-7-0", "title": "A"}
    assert publish_call(edit | {"plan_title": "One edit"}) == publish_call(edit)
