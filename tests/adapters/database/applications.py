"""Public applications from PyPI, each with an older release, a newer one and its own migration tool."""

import os

from psycopg.conninfo import conninfo_to_dict

from tests.support.pypi import installed, run


class Wagtail:
    """A content management system on PostgreSQL, with Django's migrations."""

    OLDER = ("wagtail==4.0.4", "psycopg2-binary")
    NEWER = ("wagtail==6.3.2", "psycopg2-binary")

    def __init__(self, bed, folder):
        self.folder = folder
        options = conninfo_to_dict(bed.owner_url)
        database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
        own = ("admin", "users", "documents", "images", "search", "embeds", "contrib.redirects", "contrib.forms")
        apps = ["wagtail", "taggit", *(f"wagtail.{name}" for name in own)]
        apps += [f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions")]
        settings = {"SECRET_KEY": "test", "STATIC_URL": "/static/", "USE_TZ": True, "INSTALLED_APPS": apps}
        settings["DATABASES"] = {"default": database}
        (folder / "site_settings.py").write_text("".join(f"{key} = {value!r}\n" for key, value in settings.items()))

    def install(self):
        self._manage(self.OLDER, "migrate", "--skip-checks")
        create = "from django.contrib.auth.models import User; User.objects.create_user('ann', password='test')"
        self._manage(self.OLDER, "shell", "--command", create)

    def upgrade(self):
        self._manage(self.NEWER, "migrate", "--skip-checks")

    def _manage(self, release, *words):
        run(installed(release), "-m", "django", *words, "--settings=site_settings", cwd=self.folder)


class JupyterHub:
    """A server for notebooks on MySQL, with Alembic's migrations. Issuing a token creates the missing tables."""

    OLDER = ("jupyterhub==3.0.0", "sqlalchemy<2", "alembic<1.14", "pymysql", "setuptools<80")
    NEWER = ("jupyterhub==5.2.1", "sqlalchemy<2.1", "pymysql")

    def __init__(self, bed, folder):
        self.folder = folder
        login = f"{bed.name}_hub"
        bed.sql(f"CREATE USER {login} IDENTIFIED BY 'test'; GRANT ALL ON {bed.name}.* TO {login}")
        url = bed.url.replace("mysql://", f"mysql+pymysql://{login}:test@")
        settings = f"c.JupyterHub.db_url = {url!r}\nc.JupyterHub.authenticator_class = 'dummy'\n"
        (folder / "jupyterhub_config.py").write_text(f"{settings}c.Authenticator.allowed_users = {{'ann'}}\n")

    def install(self):
        self._hub(self.OLDER, "token", "ann")

    def upgrade(self):
        self._hub(self.NEWER, "upgrade-db")
        self._hub(self.NEWER, "token", "ann")

    def _hub(self, release, *words):
        python = installed(release)
        variables = os.environ | {"PATH": f"{python.parent}{os.pathsep}{os.environ['PATH']}"}  # it runs `alembic`
        run(python, "-m", "jupyterhub", *words, cwd=self.folder, env=variables)
