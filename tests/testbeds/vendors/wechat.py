"""A mock of the WeChat Official Account API, written from its documentation: tokens, pictures, drafts and publishing.

Each rule names its source. The pages are below https://developers.weixin.qq.com/doc/:

- [add] subscription/api/draftbox/draftmanage/api_draft_add.html
- [get] subscription/api/draftbox/draftmanage/api_getdraft.html
- [assets] offiaccount/Asset_Management/Adding_Permanent_Assets.html, as SDKs quote it
- [reported] is not documented, but users of the API describe it.

Most error codes, and the order of the list of drafts, were not checked against the documentation.
Every error comes with HTTP 200. A JSON escape in a draft is stored as it was sent, as users of the API report.
"""

import json
import re
import time
from email.parser import BytesParser

from tests.testbeds.vendors.base import Vendor

APP_ID = "wx0123456789abcdef"
APP_SECRET = "7c1e9b54d2a84f60b3e5a7d19c48f2e6"
TOKEN_PREFIX = "84_Vt3Kq9Xw"
TOKEN_S = 7_200
PUBLISHED, PUBLISHING, REFUSED_BY_MODERATION = 0, 1, 4
_OUTSIDE_PICTURE = re.compile(r"<img\b(?![^>]*src=.https?://(?:mmbiz|mmecoa)\.qpic\.cn/)[^>]*>")
_SIGNATURES = {".png": b"\x89PNG", ".jpg": b"\xff\xd8", ".jpeg": b"\xff\xd8", ".gif": b"GIF8", ".bmp": b"BM"}


def error(code, message):
    return {"errcode": code, "errmsg": f"{message} rid: 6591a0c2-1f3b7d4e-58c2a9b1"}


class WeChat(Vendor):
    """`pictures` and `drafts` are keyed by media ID, and `jobs` by publish ID. `published` lists the articles.

    A job ends with `verdict` at the read after `polls` reads. `lose` drops one response of the path that it names.
    """

    def __init__(self):
        super().__init__()
        self.pictures, self.drafts, self.jobs, self.published = {}, {}, {}, []
        self.tokens, self.is_ip_allowed = [], True
        self.polls, self.verdict = 1, PUBLISHED
        self._ids, self._valid_token = 0, None
        self._lost, self._errors = [], {}
        self.limits = {"title": 32, "author": 16, "digest": 120, "content": 19_999}  # [add]
        self.updated_at = {}

    def pictures_in(self, article):
        """Return the files that a reader of the article gets, in their order."""
        return [self.pictures[each] for each in re.findall(r'<img[^>]*src="[^"]*/(picture-\d+)/', article["content"])]

    def expire_token(self):
        self._valid_token = None

    def lose(self, path):
        self._lost.append(f"/cgi-bin/{path}")

    def refuse(self, path, code, message):
        """Refuse the next request for that path."""
        self._errors[f"/cgi-bin/{path}"] = error(code, message)

    def sent(self, path):
        return [request for request in self.requests if request.path == f"/cgi-bin/{path}"]

    def add_draft(self, title, content="<p>Text</p>", **fields):
        article = {"title": title, "author": "", "digest": "", "content_source_url": "", "thumb_media_id": "other"}
        media_id = self._new_id("draft")
        self.drafts[media_id] = [{**article, "content": content, **fields}]
        self.updated_at[media_id] = int(time.time())
        return media_id

    def respond(self, request):
        body = self._errors.pop(request.path, None) or self._route(request)
        if request.path in self._lost:
            self._lost.remove(request.path)
            return None
        return 200, json.dumps(body, ensure_ascii=False).encode()  # WeChat calls its JSON text/plain

    def _route(self, request):
        line = f"{request.method} {request.path.removeprefix('/cgi-bin/')}"
        if line == "POST stable_token":
            return self._issue_token(request.json)
        token = request.query.get("access_token")
        if token is None:
            return error(41001, "access_token missing")
        if token not in self.tokens:
            return error(40001, "invalid credential, access_token is invalid or not latest")
        if token != self._valid_token:
            return error(42001, "access_token expired")
        handler = {
            "POST material/add_material": self._add_material,
            "POST media/uploadimg": self._add_inline_picture,
            "POST draft/add": self._add_draft,
            "POST draft/get": self._get_draft,
            "POST draft/batchget": self._list_drafts,
            "GET draft/count": lambda _: {"total_count": len(self.drafts)},
            "POST freepublish/submit": self._submit,
            "POST freepublish/get": self._get_job,
        }.get(line)
        return handler(request) if handler else error(40066, "invalid url")

    def _new_id(self, kind):
        self._ids += 1
        return f"{kind}-{self._ids}"

    def _issue_token(self, login):
        if login.get("grant_type") != "client_credential":
            return error(40002, "invalid grant_type")
        if login.get("appid") != APP_ID:
            return error(40013, "invalid appid")
        if login.get("secret") != APP_SECRET:
            return error(40125, "invalid appsecret")
        if not self.is_ip_allowed:
            return error(40164, "invalid ip 203.0.113.7, not in whitelist")
        if self._valid_token is None:
            self._valid_token = f"{TOKEN_PREFIX}{len(self.tokens)}-Zr5Lm8Nc2Hb"
            self.tokens.append(self._valid_token)
        return {"access_token": self._valid_token, "expires_in": TOKEN_S}

    def _store_picture(self, request, extensions, bytes_max):
        head = f"Content-Type: {request.headers['content-type']}\r\n\r\n".encode()
        parts = BytesParser().parsebytes(head + request.body).walk()
        file = next((each for each in parts if each.get_param("name", header="content-disposition") == "media"), None)
        if file is None or not file.get_filename():
            return error(41005, "media data missing")
        if not file.get_filename().endswith(extensions):
            return error(40005, "invalid file type")
        if len(content := file.get_payload(decode=True)) > bytes_max:
            return error(40009, "invalid image size")
        if not content.startswith(tuple(_SIGNATURES[each] for each in extensions)):
            return error(40005, "invalid file type")
        media_id = self._new_id("picture")
        self.pictures[media_id] = content
        # [reported] Real URLs have about 160 characters.
        return {"media_id": media_id, "url": f"http://mmbiz.qpic.cn/mmbiz_png/{media_id}/{'ib5Xq' * 22}/0?from=appmsg"}

    def _add_material(self, request):
        if request.query.get("type") != "image":
            return error(40004, "invalid media type")
        return self._store_picture(request, (".bmp", ".png", ".jpeg", ".jpg", ".gif"), 10 * 2**20)  # [assets]

    def _add_inline_picture(self, request):
        stored = self._store_picture(request, (".png", ".jpg"), 2**20 - 1)  # [assets]
        return {name: value for name, value in stored.items() if name != "media_id"}

    def _add_draft(self, request):
        (article,) = json.loads(re.sub(rb"\\u(?!00[01])", rb"\\\\u", request.body))["articles"]
        if article.get("thumb_media_id") not in self.pictures:  # [add]
            return error(40007, "invalid media_id")
        for name, code in (("title", 45003), ("author", 45110), ("digest", 45004), ("content", 45002)):
            if len(article.get(name, "")) > self.limits[name]:
                return error(code, f"{name} size out of limit")
        if re.search(r"<a\b[^>]*href=.#", article["content"]):  # [reported]
            return error(45166, "invalid content")
        content = _OUTSIDE_PICTURE.sub("", article["content"])  # [get]
        content = re.sub(r"(?s)<script\b.*?</script>", "", content)  # [get]
        content = re.sub(r'(?s)<a href="(?!https?://mp\.weixin\.qq\.com/)[^>]*>(.*?)</a>', r"\1", content)  # [reported]
        content = re.sub(r"(<img\b[^>]*?\s)src=", r"\1data-src=", content)  # [reported]
        return {"media_id": self.add_draft(**article | {"content": content})}

    def _get_draft(self, request):
        articles = self.drafts.get(request.json.get("media_id"))
        if articles is None:
            return error(40007, "invalid media_id")
        preview = f"https://mp.weixin.qq.com/s?tempkey={len(self.requests)}"
        return {"news_item": [{**each, "url": preview} for each in articles]}

    def _list_drafts(self, request):
        offset, count = request.json["offset"], request.json["count"]
        if not 1 <= count <= 20:
            return error(40114, "invalid count")
        blank = {"content": ""} if request.json.get("no_content") else {}
        items = [
            {
                "media_id": media_id,
                "content": {"news_item": [each | blank for each in articles]},
                "update_time": self.updated_at[media_id],
            }
            for media_id, articles in list(reversed(self.drafts.items()))[offset : offset + count]
        ]
        return {"total_count": len(self.drafts), "item_count": len(items), "item": items}

    def _submit(self, request):
        media_id = request.json.get("media_id")
        if media_id not in self.drafts:
            return error(40007, "invalid media_id")
        publish_id = 2_247_483_000 + len(self.jobs)
        self.jobs[str(publish_id)] = {"polls": self.polls, "verdict": self.verdict}
        if self.verdict == PUBLISHED:
            self.published += self.drafts.pop(media_id)
        return {"errcode": 0, "errmsg": "ok", "publish_id": publish_id, "msg_data_id": publish_id}

    def _get_job(self, request):
        publish_id = request.json.get("publish_id")
        job = self.jobs.get(str(publish_id))
        if job is None:
            return error(53600, "invalid publish_id")
        job["polls"] -= 1
        status = PUBLISHING if job["polls"] >= 0 else job["verdict"]
        state = {"publish_id": publish_id, "publish_status": status, "fail_idx": [1] if status in (2, 4) else []}
        if status != PUBLISHED:
            return state
        link = {"idx": 1, "article_url": f"https://mp.weixin.qq.com/s/{publish_id}"}
        return state | {"article_id": f"article-{publish_id}", "article_detail": {"count": 1, "item": [link]}}
