"""A step that waits reads the post first, because people also edit and hide it directly in WordPress."""

import pytest

from server.console.app import console_app
from server.simulation.sandbox.faults import ArmedFault, FaultKind
from tests.server.console.visitor import Visitor, text
from tests.support.added_steps import COPY, chain_at, states
from tests.support.step_runs import asking_step, finish, new_run
from tests.support.wechat_articles import Article
from tests.support.wechat_copies import copying, propose
from tests.system.e2e.real import fresh_name

pytestmark = pytest.mark.slow
TITLE = '{ title = "${article.title}" }'
EVERYTHING = (
    '{ title = "${article.title} ${article.description}", html = "${article.html}", '
    'cover = "${article.picture_url}", draft = "${article.url}" }'
)
SECOND_REQUEST = '[[steps]]\nname = "release"\nrequest = "POST /release"\njson = { title = "${args.title}" }\n'


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with chain_at(home) as made:
        yield made


async def refused_article(chain, **values):
    """Publish an article whose step waits until an operator rules `continue`. Return its status and its post."""
    chain.social.fail_next(422)
    proposed = await chain.article(fresh_name(), **{"title": "Only 99", "content": "It costs 99."} | values)
    post = f"posts/{await chain.draft(proposed)}"
    return await chain.run(proposed), post


async def held(chain, article, code):
    """Return the article's status once its last step waits with that code, or has ended."""
    return await chain.until(article, lambda view: view.done or view.nested_sagas[-1].error_code == code)


async def cautions(chain, status):
    return str((await chain.shown(status))["cautions"])


@pytest.mark.services
async def test_wechat_gets_neither_a_post_that_was_taken_down_nor_its_uncorrected_text(tmp_path, wordpress):
    async with copying(tmp_path, wordpress) as chain:
        proposed = await propose(chain, Article("绿茶", "售价九十九元。"))
        post = f"posts/{await chain.draft(proposed)}"
        chain.account.refuse("freepublish/submit", 48001, "api unauthorized")
        article = await chain.run(proposed)
        await chain.until(article, lambda view: view.reviews)

        await chain.write(post, status="draft")
        await chain.submit_ruling(article, "continue")
        view = await held(chain, article, "article_hidden")
        assert (chain.account.published, view.done) == ([], False)

        other = await chain.run(await propose(chain, Article("红茶", "另一篇。")))
        assert (states(other)["wechat"], chain.account.published.pop()["title"]) == ("SUCCESS", "红茶")

        await chain.write(post, status="publish", content="<p>售价九百九十九元。</p>")
        step = await asking_step(chain, article)
        for screen in await chain.screens(step):
            assert "edited in WordPress" in screen
            assert "Approving sends the old text" in screen
        assert chain.account.published == []

        await finish(chain, await new_run(chain, article, "wechat"))
        assert ["九百九十九" in copy["content"] for copy in chain.account.published] == [True]


@pytest.mark.services
async def test_a_password_holds_a_step_on_wordpress_and_a_save_that_changes_nothing_sent_does_not(tmp_path, wordpress):
    async with chain_at(tmp_path, wordpress) as chain:
        await chain.restart(chain.copy("news", EVERYTHING))
        values = {"title": "Tea & cake", "excerpt": "Tea & cake", "meta_description": "Tea for 99"}
        image = str(await chain.image())
        article, post = await refused_article(chain, content="Tea & cake<br>cost 99.", featured_image=image, **values)
        await chain.write(post, comment_status="closed", password="tea")
        await chain.submit_ruling(article, "continue")
        await held(chain, article, "article_hidden")
        assert chain.social.posted == []
        await chain.write(post, password="")
        assert (await chain.until(article, lambda view: view.done)).nested_sagas[0].state == "SUCCESS"


async def test_each_value_that_is_edited_in_wordpress_is_named(chain):
    await chain.restart(chain.copy("news", EVERYTHING))
    article, post = await refused_article(chain, excerpt="Tea", featured_image=str(await chain.image()))
    await chain.write(post, title="Sold", content="Sold.", excerpt="Coffee", slug="coffee", featured_media=0)
    await chain.rule(article, "continue")
    step = await asking_step(chain, article)
    assert "old description and text and featured image and title and URL," in await cautions(chain, step)
    assert chain.social.posted == []


async def test_an_edit_of_something_that_the_step_does_not_send_holds_nothing(chain):
    await chain.restart(chain.copy("news", TITLE))
    article, post = await refused_article(chain)
    await chain.write(post, content="It costs 999.")
    assert states(await chain.rule(article, "continue")) == {"news": "SUCCESS"}


async def test_an_approval_of_the_old_text_covers_no_further_edit_and_no_hidden_post(chain):
    await chain.restart(chain.copy("news", TITLE))
    article, post = await refused_article(chain)
    await chain.write(post, title="Only 999")
    await chain.rule(article, "continue")
    step = await asking_step(chain, article)
    await chain.write(post, title="Sold out")
    await chain.sign(step)
    step = await asking_step(chain, article, replacing=step)

    await chain.write(post, status="private")
    await chain.sign(step)
    await held(chain, article, "article_hidden")
    assert chain.social.posted == []
    await chain.write(post, status="publish")
    await chain.until(article, lambda view: view.done)
    assert [body["title"] for _, body in chain.social.posted] == ["Only 99"]


@pytest.mark.parametrize("way", ["draft", "trash", "deletion"])
async def test_a_step_waits_while_readers_cannot_see_the_post(chain, way):
    await chain.restart(chain.copy("news", TITLE))
    article, post = await refused_article(chain)
    if way in ("trash", "deletion"):
        (await chain.room.person.delete(post, params={"force": way == "deletion"})).raise_for_status()
    else:
        await chain.write(post, status=way)
    await chain.submit_ruling(article, "continue")
    view = await held(chain, article, "article_hidden")
    assert (chain.social.posted, view.done, view.next_action) == ([], False, "tell_user")
    assert "hidden or deleted it in WordPress" in str(view.warnings)

    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    assert "unavailable" not in text(await visitor.get("/"))


async def test_a_step_waits_for_a_site_that_cannot_be_read(chain):
    await chain.restart(chain.copy("news", TITLE))
    article, _ = await refused_article(chain)
    chain.room.site.faults.arm(ArmedFault(match="GET /wp-json/", kind=FaultKind.STATUS_BEFORE, left=0))
    await chain.submit_ruling(article, "continue")
    view = await held(chain, article, "article_unreadable")
    assert (chain.social.posted, view.waiting_for.system) == ([], "wordpress/blog")
    chain.room.site.faults.clear()
    await chain.until(article, lambda view: view.done)
    assert len(chain.social.posted) == 1


async def test_the_second_request_of_a_step_needs_a_ruling_after_each_edit_in_wordpress(chain):
    await chain.restart(chain.copy("news", TITLE, COPY + SECOND_REQUEST))
    chain.social.fail_next(200, {"id": "draft-1"})
    article, post = await refused_article(chain)
    for title in ("Only 999", "Sold out"):
        await chain.write(post, title=title)
        assert (states(await chain.rule(article, "continue")), chain.social.posted) == ({"news": "NEEDS_REVIEW"}, [])
    await chain.rule(article, "continue")
    assert chain.social.posted == [("/release", {"title": "Only 99"})]


async def test_a_new_run_is_compared_with_the_post_that_it_read(chain):
    await chain.restart(chain.copy("news", TITLE))
    article, post = await refused_article(chain)
    await chain.write(post, title="Only 999")
    run = await new_run(chain, article)
    chain.social.fail_next(422)
    await finish(chain, run)
    await chain.write(post, title="Only 99")
    await chain.rule(run, "continue")
    assert "old title" in await cautions(chain, await asking_step(chain, run))
    assert chain.social.posted == []


async def test_a_step_after_an_edit_notices_a_correction_that_was_made_before_the_edit_was_written(chain):
    await chain.restart(chain.copy("news", '{ title = "Price", html = "${article.html}" }') + 'on = ["edit"]\n')
    post_id = await chain.post(content="It costs 99.")
    proposed = await chain.edit(post_id, title="Prices")
    await chain.write(f"posts/{post_id}", content="It costs 999.")
    await chain.sign(proposed)
    assert "old text" in await cautions(chain, await asking_step(chain, proposed))
    assert chain.social.posted == []


async def test_a_step_after_a_withdrawal_waits_while_the_post_is_public_again(chain):
    await chain.restart(chain.copy("news", TITLE) + 'on = ["withdrawal"]\n')
    post_id = await chain.post()
    chain.social.fail_next(422)
    withdrawal = await chain.run(await chain.edit(post_id, unpublish=True))
    await chain.write(f"posts/{post_id}", status="publish")
    await chain.submit_ruling(withdrawal, "continue")
    await held(chain, withdrawal, "article_public")
    assert chain.social.posted == []
    await chain.write(f"posts/{post_id}", status="draft")
    await chain.until(withdrawal, lambda view: view.done)
    assert len(chain.social.posted) == 1
