"""Files work however an editor, shell or secret volume saved them. Other files get an error that names the cause."""

import io
import json
import os

import pytest

from _remit.files import FileTooLarge, read_stream
from server.configuration.loader import ConfigError, load_config
from server.gateway.callers import read_token

ARGUMENTS = {"article_id": "a-1", "version": 1, "site": "blog", "title": "Café"}
FORMS = {
    "BOM": lambda text: text.encode("utf-8-sig"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "padded": lambda text: f"\n{text} \n\n".encode(),
    "PowerShell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
}
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can create files for other users")


def secrets(desk):
    return [read() for read in load_config(desk.home).secret_readers()]


@pytest.mark.parametrize("form", FORMS)
def test_input_files_are_read_in_every_encoding_and_line_ending(desk, tmp_path, form):
    token, plan, content = desk.home / "tokens" / "writer", tmp_path / "plan.json", tmp_path / "post.md"
    issue = ("token", "issue", "--agent", "writer", "--out", str(token))
    desk.remit(*issue)
    plan.write_text(json.dumps(ARGUMENTS, indent=2, ensure_ascii=False))
    content.write_text("# Café\n\nText.\n")
    before = secrets(desk), read_token(token), load_config(desk.home).settings
    kept = [
        file for folder in ("secrets", "keys", "operators", "checkpoints") for file in (desk.home / folder).iterdir()
    ]
    for file in (desk.settings, token, plan, content, *kept):
        file.write_bytes(FORMS[form](file.read_text()))
    assert (secrets(desk), read_token(token), load_config(desk.home).settings) == before
    assert desk.remit("preview", "publish", str(plan), "--content", str(content)).document["slug"] == "cafe"
    for command in (("artifact", "put", str(content)), ("checkpoint",), ("verify",), ("doctor", "--offline"), issue):
        done = desk.remit(*command)
        assert done.code == 0, done.stdout


@pytest.mark.parametrize(
    ("raw", "cause"),
    [
        (b'{\n "site": "blog",\n}', "line 2, column 16"),
        (b'{\n "title": "Caf\xe9"}', "invalid byte at line 2, column 15"),
        (b"PK\x03\x04\x00", "NUL byte at line 1, column 5"),
        (b"[" * 100_000, "nested too deeply"),
        (b"\xef\xbb\xbf\r\n", "plan.json is empty"),
        (json.dumps(ARGUMENTS | {"content": "x", "catgories": []}).encode(), "catgories"),
    ],
    ids=["trailing comma", "Latin-1", "binary", "deep", "empty", "unknown key"],
)
def test_an_unusable_plan_file_is_explained(desk, tmp_path, raw, cause):
    (tmp_path / "plan.json").write_bytes(raw)
    done = desk.remit("preview", "publish", str(tmp_path / "plan.json"))
    assert done.code == 2
    assert cause in done.stdout


@pytest.mark.parametrize(("size", "cause"), [(0, "is empty"), (2**31, "is larger than the limit")])
def test_empty_and_oversized_files_are_refused_by_name(desk, tmp_path, size, cause):
    plan, file = tmp_path / "plan.json", tmp_path / "input"
    plan.write_text(json.dumps(ARGUMENTS))
    file.touch()
    os.truncate(file, size)
    for done in (
        desk.remit("preview", "publish", str(file)),
        desk.remit("preview", "publish", str(plan), "--content", str(file)),
        desk.checks(file, desk.home / "checkpoints" / "journal.pub"),
    ):
        assert f"{file} {cause}" in done.document["error"]["message"]
    file.replace(desk.settings)
    assert cause in desk.remit("ls").document["error"]["message"]


def test_a_stream_of_unknown_size_is_read_only_up_to_the_limit():
    stream = io.BytesIO(bytes(1_000_000))
    with pytest.raises(FileTooLarge):
        read_stream(stream, "stdin", bytes_max=10)
    assert stream.tell() < 100_000


@pytest.mark.parametrize("text", ["hunter2\n# my token", "hunter2\u200b", "hunter2\u201d"])
def test_a_stray_character_in_a_secret_is_located_without_showing_the_secret(desk, text):
    (desk.home / "secrets" / "cloudflare.token").write_text(text)
    with pytest.raises(ConfigError, match=r"cloudflare\.token has .* line 1, column 8") as caught:
        secrets(desk)
    assert "hunter2" not in str(caught.value)


def mounted(desk):
    """Lay the password out as a Kubernetes secret volume does."""
    folder = desk.home / "secrets"
    (folder / "..v1").mkdir()
    (folder / "..data").symlink_to("..v1")
    link = folder / "blog.password"
    link.rename(folder / "..v1" / link.name)
    link.symlink_to(f"..data/{link.name}")
    return link


def test_a_mounted_secret_is_read_through_its_links(desk):
    before, link = secrets(desk), mounted(desk)
    assert secrets(desk) == before
    assert desk.remit("doctor", "--offline").code == 0
    link.chmod(0o444)
    with pytest.raises(ConfigError, match="open to others"):
        secrets(desk)
    link.resolve().unlink()
    with pytest.raises(ConfigError, match=r"blog\.password is a symbolic link to"):
        secrets(desk)


@as_root
def test_a_service_user_reads_a_secret_that_root_shares_with_its_group(desk, monkeypatch):
    mounted(desk).chmod(0o440)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert load_config(desk.home).site_password("blog").value == "sandbox-editor1"


@as_root
def test_a_link_that_another_user_owns_is_not_followed(desk):
    os.lchown(mounted(desk), 1000, 1000)
    with pytest.raises(ConfigError, match="link that belongs to another user"):
        secrets(desk)


@pytest.mark.parametrize(
    ("line", "fix"),
    [("```", "code fence"), ('level =\u00a0"info"', "invisible"), ("level = \u201cinfo\u201d", "curly quotes")],
)
def test_paste_artifacts_in_the_configuration_get_a_specific_fix(desk, line, fix):
    desk.rewrite('level = "info"', line)
    assert fix in desk.remit("ls").document["error"]["fix"]
