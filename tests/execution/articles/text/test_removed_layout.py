"""Only a removal that is known to change nothing but the layout goes without a warning."""

import pytest

from execution.articles.publishing.content.content import render
from execution.articles.text.sanitizer import inert_preview_html

PICTURE = '<img src="https://example.org/a.png" alt="Beans"'


def rendered(source):
    content = render(f"Sow in May.\n\n{source}".encode(), "markdown")
    return content, "html_removed" in [each.code for each in content.warnings]


@pytest.mark.parametrize(
    "source",
    [
        '<p align="center">Beans</p>',
        "<!-- check the date -->",
        "<center>Beans</center>",
        f'{PICTURE} style="vertical-align: top; display: block">',
        '<table><tr><td style="vertical-align: top">Beans</td></tr></table>',
        f'{PICTURE} style="max-width: 60%; height: auto; margin: 2em auto" loading="lazy">',
        f'<picture><source media="(min-width: 40em)" srcset="https://example.org/b.png">{PICTURE}></picture>',
        '<div style="text-align:center; color:#666; font-size:0.85rem; margin-top:-15px">Beans</div>',
        '<table border="1" width="100%"><tr><td style="width: 20em" valign="top">Beans</td></tr></table>',
        '<a href="https://example.org" target="_blank" rel="noopener">Beans</a>',
    ],
)
def test_removed_layout_gets_no_warning(source):
    content, is_warned = rendered(source)
    assert content.removed_layout == content.removed != ()
    assert not is_warned


@pytest.mark.parametrize(
    "source",
    [
        "<p hidden>Beans</p>",
        "<center hidden>Beans</center>",
        '<p align="center" onclick="go()">Beans</p>',
        '<p style="text-align: center">Peas</p><p style="text-align: center; DISPLAY: none">Beans</p>',
        '<table><tr><td style="display:none">Beans</td></tr></table>',
        '<span style="text-decoration: line-through">5 EUR</span>',
        *(f'<p style="{style}">Beans</p>' for style in ("font-size:0", "font-size:1px", "font-size:10%", "height:0")),
        *(f'<p style="{style}">Beans</p>' for style in ("margin-left:-9999px", "color:#fff", "background:#000")),
        '<font color="white">Beans</font>',
        '10<span style="vertical-align:top; font-size:smaller">3</span>',
        '10<sup style="vertical-align:baseline">3</sup>',
        '<span style="display:block">10</span><span style="display:block">3</span>',
        '<a href="https://example.org" rel="sponsored">Beans</a>',
        '<picture><source srcset="https://example.org/b.png"></picture>',
        "<!-- wp:latest-posts /-->",
        "<!--nextpage-->",
        "<?php echo 1 ?>",
        "<div><template>Beans</template></div>",
    ],
)
def test_any_other_removal_gets_a_warning(source):
    content, is_warned = rendered(source)
    assert content.removed_content
    assert is_warned


@pytest.mark.parametrize(
    ("source", "stored"),
    [
        ('10<span style="vertical-align:super">3</span> litres', "10<sup>3</sup> litres"),
        ('H<span style="font-size:0.6em; Vertical-Align: SUB !important">2</span>O', "H<sub>2</sub>O"),
        ('m<b style="font-variant-position:super">2</b>', "m<b><sup>2</sup></b>"),
        ('2<span style="vertical-align:super"><span>n</span>+1</span>.', "2<sup><span>n</span>+1</sup>."),
        ('10<sup style="vertical-align:super">3</sup>', "10<sup>3</sup>"),
    ],
)
def test_raised_and_lowered_text_stays_so(source, stored):
    content, is_warned = rendered(source)
    assert f"<p>{stored}</p>" in content.html
    assert not is_warned
    assert stored in inert_preview_html(source)
