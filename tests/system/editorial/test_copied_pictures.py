"""What becomes of a picture's metadata, and of a download that fails, when an article is copied."""

import io

import pytest
from PIL import Image, ImageOps, PngImagePlugin

from execution.articles.publishing.site import downloads
from execution.articles.text.copies.metadata import without_metadata
from tests.support.added_steps import states
from tests.support.pictures import png
from tests.support.wechat_articles import Article, picture
from tests.support.wechat_copies import chain as chain
from tests.support.wechat_copies import propose
from tests.testbeds.vendors.base import Vendor

PLACE = b"Longjing village"
ARRIVED = {"wechat_draft": "SUCCESS", "wechat": "SUCCESS"}


def photo(kind, **options):
    """It was taken with the camera turned, and names its place wherever its format can."""
    exif = Image.Exif()
    exif[0x0112] = 6
    exif.get_ifd(0x8825).update({1: "N", 2: (30.0, 13.0, 5.0), 18: PLACE.decode()})
    text = PngImagePlugin.PngInfo()
    text.add_text("Location", PLACE)
    return picture(kind, None, (30, 10), exif=exif, xmp=PLACE, comment=PLACE, pnginfo=text, **options) + PLACE


class ImageHost(Vendor):
    """Serves one file, after failing with each of the statuses."""

    def __init__(self, file, statuses=()):
        super().__init__()
        self._responses = [*((status, b"") for status in statuses), (200, file)]

    def respond(self, request):
        return self._responses[min(len(self.requests), len(self._responses)) - 1]


async def propose_with_logo(chain, host):
    chain.base = chain.base.replace("[site.blog]\n", f'[site.blog]\nimage_hosts = ["{host.url}"]\n')
    steps = chain.steps.replace("${article.html}", f"${{article.html}}<img src='{host.url}/logo.png'>")
    await chain.restart(chain.system, steps)
    return await propose(chain, Article("绿茶", "温杯。"))


async def losses(chain, proposed):
    return (await chain.shown(proposed))["subject"]["added_steps"]["steps"][0]["losses"]


def as_seen(content):
    image = ImageOps.exif_transpose(Image.open(io.BytesIO(content)))
    return image.size, image.convert("RGB").tobytes(), image.info.get("icc_profile")


@pytest.mark.parametrize(
    ("kind", "options"), [("jpeg", {}), ("jpeg", {"progressive": True}), ("png", {}), ("webp", {}), ("gif", {})]
)
def test_a_picture_looks_the_same_without_its_metadata(kind, options):
    original = photo(kind, icc_profile=b"colours", **options)
    stripped = without_metadata(original)
    assert (original.count(PLACE) > 1, PLACE in stripped) == (True, False)
    assert as_seen(stripped) == as_seen(original)
    plain = picture(kind, size=(8, 8), **options)
    assert without_metadata(plain) == plain


async def test_a_small_photo_reaches_wechat_without_its_position(chain):
    files = (photo("jpeg"), photo("png"))
    proposed = await propose(chain, Article("绿茶", "PICTURE\n\n茶\n\nPICTURE", files))
    page, _ = await chain.screens(proposed)
    assert states(await chain.run(proposed)) == ARRIVED
    sent = chain.account.pictures_in(*chain.account.published)
    assert [PLACE in each for each in sent] == [False, False]
    assert list(map(as_seen, sent)) == list(map(as_seen, files))
    assert "location" in page


async def test_a_png_with_much_xmp_data_or_a_huge_profile_is_not_called_damaged(chain):
    text = PngImagePlugin.PngInfo()
    text.add_itxt("XML:com.adobe.xmp", "<rdf:li/>" * 300_000, zip=True)
    file = picture("png", None, (900, 500), pnginfo=text, icc_profile=b"c" * 2_000_000)
    with ImageHost(file) as host:
        proposed = await propose_with_logo(chain, host)
    assert await losses(chain, proposed) == []
    assert states(await chain.run(proposed)) == ARRIVED
    (sent,) = chain.account.pictures_in(*chain.account.published)
    assert Image.open(io.BytesIO(sent)).size == (900, 500)


@pytest.mark.parametrize(("statuses", "requests"), [([503, 429], 3), ([503] * 9, 4), ([404], 1)])
async def test_a_download_is_tried_again_if_its_failure_may_be_temporary(chain, monkeypatch, statuses, requests):
    monkeypatch.setattr(downloads, "PAUSES_S", (0.1, 0.1, 0.1))
    with ImageHost(png(5), statuses) as host:
        proposed = await propose_with_logo(chain, host)
    lost = await losses(chain, proposed)
    assert len(host.requests) == requests
    assert [str(statuses[0]) in loss for loss in lost] == ([] if requests > len(statuses) else [True])
