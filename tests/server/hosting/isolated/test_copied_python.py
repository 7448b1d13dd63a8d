"""The isolated service gets a whole copy of a Python that others than root could change."""

import ssl
import sys

from server.hosting.isolated import checks, code


def test_the_copy_has_a_librarys_links_as_files_and_no_dangling_link(tmp_path, monkeypatch):
    libraries = tmp_path / "base/lib"
    libraries.mkdir(parents=True)
    (libraries / "libexpat.so.1.12").write_text("library")
    (libraries / "libexpat.so.1").symlink_to("libexpat.so.1.12")
    (libraries / "dangling").symlink_to("missing")
    monkeypatch.setattr(sys, "base_prefix", str(tmp_path / "base"))
    monkeypatch.setattr(code, "_only_root_changes", lambda _: False)

    code._interpreter(tmp_path / "copy")

    copied = {file.name: file.is_symlink() for file in (tmp_path / "copy/python/lib").iterdir()}
    assert copied == {"libexpat.so.1": False, "libexpat.so.1.12": False}


def test_openssl_settings_that_the_person_can_change_are_an_obstacle(tmp_path, monkeypatch):
    paths = ssl.get_default_verify_paths()._replace(openssl_cafile=str(tmp_path / "cacert.pem"))
    settings = tmp_path / "openssl.cnf"
    monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: paths)
    monkeypatch.setattr(checks, "_changeable_part", lambda path: path if path == settings else None)

    assert f"Python would use {settings}" in next(checks.obstacles(config=None))
