"""On a network whose sites are folders of one host, upkeep changes only the site that it was set up for."""

import contextlib
import json
import subprocess
from urllib.parse import urlsplit

import pytest

import remit
from adapters.upkeep.client import SiteClient
from tests.adapters.upkeep.filing import answer, refusal
from tests.adapters.upkeep.site import Tools, php

pytestmark = pytest.mark.services
INSTALL = """require_once ABSPATH . 'wp-admin/includes/upgrade.php';
wp_install('Network', 'admin', 'admin@example.test', true, '', 'admin-pw');
foreach ($wpdb->tables('ms_global') as $name => $table) $wpdb->$name = $table;
install_network();
populate_network(1, $_SERVER['HTTP_HOST'], 'admin@example.test', 'Network', '/');"""
FURNISH = """$editor = wp_create_user('erin', wp_generate_password(), 'erin@example.test');
update_site_option('active_sitewide_plugins', ['remit/remit.php' => 1]);
foreach ([1, wp_insert_site(['domain' => $_SERVER['HTTP_HOST'], 'path' => '/shop/', 'title' => 'Shop'])] as $site_id) {
    switch_to_blog($site_id);
    add_user_to_blog($site_id, $editor, 'editor');
    update_option('permalink_structure', $site_id === 1 ? '/blog/%postname%/' : '/%postname%/');
    delete_option('rewrite_rules');
    wp_set_post_tags(1, ['Expresso', 'Espresso']);
    wp_set_comment_status(1, 'hold');
    restore_current_blog();
}
echo json_encode(WP_Application_Passwords::create_new_application_password($editor, ['name' => 'Remit'])[0]);"""


def run_php(site, code, before=""):
    request = f"$_SERVER['HTTP_HOST'] = '{urlsplit(site.url).netloc}'; $_SERVER['REQUEST_URI'] = '/';"
    no_mail = "function wp_mail() { return true; }"
    script = f"{request} {no_mail} {before} require '{site.directory}/site/wp-load.php'; {code}"
    return subprocess.run(["php8.2", "-r", script], capture_output=True, text=True, timeout=120, check=True).stdout


def configure(site, text):
    file = site.directory / "site/wp-config.php"
    file.write_text(text)
    php(site, f"return function_exists('opcache_invalidate') && opcache_invalidate('{file}', true);")


@pytest.fixture
def password(site):
    """Turn the site into a network with tables of its own, and yield the application password of its Editor."""
    file = site.directory / "site/wp-config.php"
    single = file.read_text()
    network = single.replace("'wp_'", "'folders_'").replace("PHP_SAPI !== 'cli'", "false")
    try:
        file.write_text(network)
        run_php(site, INSTALL, before="define('WP_INSTALLING', true);")
        configure(
            site, network.replace("<?php", "<?php define('MULTISITE', true); define('SUBDOMAIN_INSTALL', false);")
        )
        yield json.loads(run_php(site, FURNISH))
    finally:
        configure(site, single)
        if tables := [name for (name,) in site.sql(r"SHOW TABLES LIKE 'folders\_%'")]:
            site.sql(f"DROP TABLE {', '.join(tables)}")


@contextlib.asynccontextmanager
async def tools_of(url, password):
    settings = remit.SiteSettings(site="blog", url=url, user="erin", password=remit.Secret(password))
    async with contextlib.aclosing(SiteClient(settings)) as client:
        yield Tools(settings, client)


def redirect(source, target):
    return [{"from_url": source, "to_url": target}]


def comment_statuses(site):
    return [site.sql(f"SELECT comment_approved FROM folders_{each}comments")[0][0] for each in ("", "2_")]


async def test_each_site_keeps_its_own_redirects_terms_and_comments(site, password):
    async with tools_of(site.url, password) as main, tools_of(f"{site.url}/shop", password) as shop:
        assert await refusal(main.preview("add_redirects", redirects=redirect("/shop/dead/", "/"))) == "not_on_site"
        assert await refusal(shop.preview("add_redirects", redirects=redirect("/dead/", "/shop/"))) == "not_on_site"
        await main.run("add_redirects", redirects=redirect("/shopping/", "/shop/"))
        assert answer(site, "/shopping/") == "/shop/"

        done = [
            await shop.run("add_redirects", redirects=redirect("/shop/dead/", "/shop/hello-world/")),
            await shop.run("merge_terms", kind="tag", term="Expresso", into="Espresso"),
            await shop.run("moderate_comments", approve=[1]),
        ]
        assert answer(site, "/shop/dead/?utm_source=x") == "/shop/hello-world/?utm_source=x"
        assert answer(site, "/shop/tag/expresso/") == "/shop/tag/espresso/"
        assert answer(site, "/shop/?tag=expresso") == "/shop/tag/espresso/"
        assert answer(site, "/dead/") == 404
        assert answer(site, "/blog/tag/expresso/") == 200
        assert comment_statuses(site) == ["0", "1"]
        assert (await main.read("redirects"))["total"] == 1

        for step in done:
            await shop.undo(step)
        assert answer(site, "/shop/dead/") == 404
        assert answer(site, "/shop/tag/expresso/") == 200
        assert comment_statuses(site) == ["0", "0"]
