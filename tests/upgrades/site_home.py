"""Lets a release set up a home for the real WordPress."""

from tests.support.releases import ReleasedHome

SITE = '[site.blog]\nurl = "{url}"\nuser = "{user}"\npassword_file = "secrets/site.password"\n'


def home_for(release, folder, wordpress):
    old = ReleasedHome(folder / "home", release)
    assert old.remit("init", "--operator", "olivia").code == 0
    editor = wordpress.users["editor"]
    settings = old.path / "remit.toml"
    general = settings.read_text().partition("[site.blog]")[0]
    settings.write_text(general + SITE.format(url=wordpress.url, user=editor.login))
    (old.path / "secrets/site.password").touch(mode=0o600)
    (old.path / "secrets/site.password").write_text(editor.application_password)
    old.issue("--site", "blog", "--uses", "20", "--open", "20")
    return old
