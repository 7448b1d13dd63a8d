"""Readers get the text that was written, or the agent and the approver get a note."""

# ruff: noqa: RUF001 - the samples contain CJK punctuation

from html import unescape

import pytest

from execution.articles.publishing.content.content import ContentRefused, parse_content, plain_text, render
from execution.articles.text.as_written.quotes import curl_plain_text
from execution.articles.text.reading.html_text import readable_lines

PROSE = (
    "春の野菜は霜が終わってから種をまきます。土が冷たいと芽が出ないので、昼の気温が十五度を超える日を待ちましょう。"
    "水やりは朝のうちに済ませて、葉が夜まで濡れたままにならないようにします。支柱は苗が小さいうちに立てておくと楽です。"
)
LONG = "第一次使用之前请先把茶具用热水烫一遍，然后再放入适量的茶叶"


def html(source, content_format="markdown"):
    return render(source.encode(), content_format).html


def notices(source):
    return render(source.encode(), "markdown").warnings


@pytest.mark.parametrize(
    "source",
    [
        "持ち物です。\n・筆記用具\n・身分証明書",
        f"（1）{LONG}\n（2）{LONG}。",
        "床前明月光，疑是地上霜。\n举头望明月，低头思故乡。",
        "轻轻的我走了，\n正如我轻轻的来；\n我轻轻的招手，\n作别西天的云彩。",
        "〒100-0005\n東京都千代田区丸の内1-1-1\n丸の内ビル5階。",
        f"{LONG}。\n{LONG}。",
        f"{LONG}\n{LONG}\n{LONG}",
        f"温杯\n洗茶\n{LONG}\n{LONG}。",
        f"{LONG}\n![茶](https://example.org/a.png)",
        "先执行下面两条命令。\nnpm install\nnpm start",
        "안녕하세요.\n반갑습니다.",
        "Termine:\n3. Mai ist die Lesung.\n17. Mai ist das Konzert.",
        "**public int start()**\n**public int end()**",
    ],
)
def test_lines_that_were_ended_on_purpose_stay_apart(source):
    assert html(source).count("<br>") == source.count("\n")


@pytest.mark.parametrize("chars", [16, 20, 28, 36, 40])
def test_cjk_prose_wrapped_at_any_width_is_joined(chars):
    assert f"<p>{PROSE}</p>" in html("\n".join(PROSE[at : at + chars] for at in range(0, len(PROSE), chars)))


def test_a_line_end_inside_code_does_not_join_the_other_lines():
    assert "<code>a b</code>。<br>完成。" in html("运行`a\nb`。\n完成。")


@pytest.mark.parametrize(
    "source",
    ["- The limit has been raised to\n  64", "- The upload limit now equals\n  64 MB", "It now runs on\nLinux"],
)
def test_a_wrapped_sentence_may_go_on_with_a_number_or_a_name(source):
    assert "<br>" not in html(source)


@pytest.mark.parametrize(
    ("source", "shown"),
    [
        ('他说"你好"。', "他说“你好”。"),
        ('## 今年"618"大促', "今年“618”大促"),
        ('|"甲"和"乙"|\n|-|', "“甲”和“乙”"),
        ("他说'你好'，it's ok", "他说‘你好’，it's ok"),
        ('他说"**你好**"和“再见"。', "他说“你好”和“再见”。"),
        ('27"显示器很"大"', '27"显示器很“大”'),
        ('第1"章"，24"和27"', '第1“章”，24"和27"'),
        ("**用户**'s name", "用户’s name"),
        ('用"，"分隔', "用“，”分隔"),
        ('用`"a"`和$f"x"$表示"值"', '用"a"和$f"x"$表示“值”'),
        ('设置type="text"即可', '设置type="text"即可'),
        ("**Ann**'s book and `x`'s type", "Ann’s book and x’s type"),
        ('Read "the **book**".', "Read “the book”."),
        ('The site curls "these" and Ann\'s.', 'The site curls "these" and Ann\'s.'),
    ],
)
def test_quotation_marks_that_the_site_would_turn_backwards_are_curled(source, shown):
    assert plain_text(html(source)) == shown


def test_quotation_marks_stay_in_code_shortcodes_and_stored_formats():
    for source in ('```\n他说"你好"\n```', '[note text="你好"]他说"你好"[/note]'):
        assert '他说"你好"' in unescape(html(source))
    for content_format in ("html", "blocks"):
        assert html('<p>他说"你好"</p>', content_format) == '<p>他说"你好"</p>'
    assert plain_text(html('他说"你好"', "text")) == curl_plain_text('他说"你好"') == "他说“你好”"


@pytest.mark.parametrize(
    "source",
    [
        "30*40*50",
        "尺寸10cm*20cm*30cm",
        "138****1234，139****5678",
        "尾号****1234或****5678",
        "2**10和2**20",
        "3~~5天或7~~9天",
        "支持*.jpg、*.png格式",
        "Delete *.tmp,*.bak and *.*",
        "COUNT(*)和SUM(*)",
        "[注]: 数据仅供参考。",
        "[Note]: Estimated",
        "[Date]: 2024/01/02",
        'Find {name: {$regex: "^a.+b$"}}',
        "Use $regex: /^abc$/ to match",
        "用$regex匹配以abc$结尾的名字",
    ],
)
def test_text_that_resembles_markup_is_shown_without_a_warning(source):
    assert (plain_text(html(source)), notices(source)) == (source, ())


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("**重量5kg**3件", "<strong>重量5kg</strong>3件"),
        ("*about 3*4 metres*", "<em>about 3*4 metres</em>"),
        ("*.NET* and *.NET Core*", "<em>.NET</em> and <em>.NET Core</em>"),
        ("3. Mai: Lesung\n17. Mai: Konzert", '<li value="17">Mai: Konzert'),
        ("3. Bronze\n2. Silver\n1. Gold", '<li value="1">Gold'),
        ("1. a\n1. b\n1. c", "<li>c</li>"),
        ("这是*重点*内容，~~错误~~正确，__really bold__", "<em>重点</em>"),
        ("[a]: page\n[b]: Unused\n[c]: /c\n\n[a] [c]", '<a href="page">a</a> <a href="/c">c</a>'),
    ],
)
def test_real_markup_still_works_without_a_note(source, expected):
    assert expected in html(source)
    assert [each for each in notices(source) if each.is_note] == []


def test_a_cited_remark_is_shown_and_an_unused_url_or_a_comment_is_not():
    source = "见[1]。\n\n[1]: 张三《茶经》\n[2]: https://example.org/a\n[//]: # (draft)"
    shown = parse_content(html(source))
    assert (shown.text, shown.links, notices(source)) == ("见[1]。 [1]: 张三《茶经》", (), ())


@pytest.mark.parametrize("before", ["", "So ", "So\n"])
def test_a_tex_environment_is_kept(before):
    formula = "\\begin{align*}\na_1 &= b * c \\\\\nd_1 &= \\{e\\} * f\n\\end{align*}"
    assert " ".join(formula.split()) in plain_text(html(before + formula))
    assert [each.code for each in notices(before + formula)] == ["math"]


def test_the_lines_of_a_tex_environment_start_no_list():
    assert "<li>" not in html("\\begin{equation}\na\n\n- b\n\\end{equation}")


def test_unclosed_tex_environments_cannot_take_quadratic_time():
    with pytest.raises(ContentRefused, match="too_complex"):
        html("\\begin{a}\n# b\n" * 400)


@pytest.mark.parametrize(
    ("source", "code", "quoted"),
    [
        ("获奖者：张*、李*。", "doubtful_emphasis", "张*、李*"),
        ("获奖者：张**，李**。", "doubtful_emphasis", "张**，李**"),
        ("获奖者是张*和李*", "doubtful_emphasis", "张*和李*"),
        ("开心~~~明天见~~~", "doubtful_strikethrough", "明天见"),
        (r"Open C:\Program Files\.cache", "lost_backslash", r"Files\.cache"),
        ("体积为长*宽*高", "doubtful_emphasis", "长*宽*高"),
        ("So a*b*c is the volume", "doubtful_emphasis", "a*b*c"),
        ("Edit __init__.py first", "doubtful_emphasis", "__init__.py"),
        ("好呀~~明天见~~", "doubtful_strikethrough", "好呀~~明天见~~"),
        (r"Open \\server\share now", "lost_backslash", r"\\server\share"),
        (r"Open C:\Users\ann\.ssh now", "lost_backslash", r"C:\Users\ann\.ssh"),
        ("包邮条件：\n>100元", "doubtful_quote", ">100元"),
        ("1. a\n2. b\n2. c\n4. d", "renumbered_list", "1. 2. 2. 4."),
        ("5. a\n5. b", "renumbered_list", "5. 5."),
        ("__重点。__后文", "leftover_markup", "__重点。__"),
        ("#标题", "leftover_markup", "#标题"),
        ("Text\n\n    <p>More</p>", "indented_as_code", "<p>More</p>"),
        ("    春天来了。", "indented_as_code", "春天来了。"),
        ("- 苹果\n- 香蕉\n以上是水果。", "joined_line", "以上是水果。"),
        ("- Apples\n- Pears\nThat is all for today.", "joined_line", "That is all"),
        ("|a|b|\n|-|-|\n|1|2|\nSource: us", "joined_line", "Source: us"),
        ("这是正文。\n---", "doubtful_heading", "这是正文。"),
        ("```运行结果\n1\n```", "fence_text", "运行结果"),
        ("https://example.com/a了解详情", "url_with_text", "a了解详情"),
        ("访问https://example.com/a/了解详情", "url_with_text", "了解详情"),
    ],
)
def test_a_doubtful_place_gets_a_note_that_quotes_it(source, code, quoted):
    (note,) = notices(source)
    assert (note.code, note.is_note, note.blocking) == (code, True, False)
    assert quoted in note.message


@pytest.mark.parametrize(
    "source",
    [
        r"获奖者：张\*、李\*。好呀\~\~明天见\~\~ `__init__.py` \_\_重点。\_\_后文",
        r"C:\Users\ann and \\\\server\\share and snake\_case",
        "\\>100元\n\n> 100 years ago",
        "- 苹果\n\n以上是水果。",
        "- A wrapped item\nthat goes on",
        "1. 苹果\n很甜。\n2. 香蕉\n很软。",
        "    make all",
        "见 https://zh.wikipedia.org/wiki/北京 和 https://example.com/a 了解详情",
        "调用__init__方法，姓名：____",
    ],
)
def test_text_that_follows_the_advice_or_is_usual_gets_no_note(source):
    assert notices(source) == ()


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        ("30<em>40</em>50", "30<em>40</em>50"),
        ("张<strong>、李</strong>。好呀<s>明天见</s>", "张<strong>、李</strong>。好呀<s>明天见</s>"),
        ("An <em>easy</em> 很<strong>重要</strong>的", "An *easy* 很**重要**的"),
        ('<ol start="3"><li value="3">Mai</li><li value="17">Mai</li></ol>', "3. Mai\n17. Mai"),
        ("type=&#034;text&#034; -&#045;force", 'type="text" --force'),
    ],
)
def test_the_terminal_shows_what_readers_get(stored, shown):
    assert "\n".join(readable_lines(stored)) == shown
