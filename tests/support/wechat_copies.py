"""A site whose articles are copied to a WeChat mock."""

import contextlib
import io

import pytest
from PIL import Image

from tests.support.added_steps import chain_at, guide_block
from tests.support.pictures import png
from tests.support.wechat_articles import Article, picture
from tests.system.e2e.real import fresh_name
from tests.testbeds.vendors import wechat

ILLUSTRATED = Article("绿茶", "温杯。\n\nPICTURE\n\n注水。\n\nPICTURE", (png(2), png(3)))


@contextlib.asynccontextmanager
async def copying(home, wordpress=None):
    with wechat.WeChat() as account:
        async with chain_at(home, wordpress) as chain:
            account.polls = 0
            chain.account = account
            settings = {"url": account.url, "app_id": wechat.APP_ID, "label": "Tea news"}
            chain.system = chain.shipped("wechat", settings, app_secret=wechat.APP_SECRET)
            chain.steps = guide_block("steps.wechat_draft")
            await chain.restart(chain.system, chain.steps)
            yield chain


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with copying(home) as made:
        yield made


async def add_to_library(chain, content):
    kind = Image.open(io.BytesIO(content)).format.lower()
    headers = {"Content-Disposition": f"attachment; filename={fresh_name()}.{kind}", "Content-Type": f"image/{kind}"}
    return (await chain.room.person.post("media", content=content, headers=headers)).json()


async def propose(chain, article):
    content = article.content
    for file in article.pictures:
        item = await add_to_library(chain, file)
        content = content.replace("PICTURE", f"![示意图](media:{item['id']})", 1)
    cover = await add_to_library(chain, picture(article.cover, size=(90, 40)))
    return await chain.article(fresh_name(), title=article.title, content=content, featured_image=str(cover["id"]))
