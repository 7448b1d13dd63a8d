"""Deactivating Remit's plugin for a whole network, whose second site alone has an SEO plugin."""

import shutil
import subprocess
from urllib.parse import urlsplit

import httpx
import pytest

from tests.support.services import REST_MAX_S
from tests.support.wordpress.plugins import SEO_FILES, head_of, with_plugins

pytestmark = pytest.mark.services
INSTALL = """
require_once ABSPATH . 'wp-admin/includes/upgrade.php';
wp_install('Network', 'admin', 'admin@example.test', true, '', 'admin-pw');
foreach ($wpdb->tables('ms_global') as $name => $table) $wpdb->$name = $table;
install_network();
populate_network(1, $_SERVER['HTTP_HOST'], 'admin@example.test', 'Network', '/network/');
"""
ADD_SITE = """
$site_id = wp_insert_site(['domain' => '{host}', 'path' => '/network/', 'title' => 'Second']);
update_site_option('active_sitewide_plugins', ['remit/remit.php' => 1]);
switch_to_blog($site_id);
update_option('permalink_structure', '');
update_option('active_plugins', ['{seo}']);
update_post_meta(1, '_remit_description', 'Plums.');
"""
DEACTIVATE = """
require_once ABSPATH . 'wp-admin/includes/plugin.php';
deactivate_plugins('remit/remit.php', false, true);
echo count(get_site_option('active_sitewide_plugins'));
"""


@pytest.fixture
def network(wordpress):
    """A second installation in a folder of the site, with tables of its own."""
    with with_plugins(wordpress):  # unpacks the plugin
        site, folder = wordpress.directory / "site", wordpress.directory / "site/network"
    shutil.copytree(site, folder, symlinks=True, ignore=shutil.ignore_patterns("network", "uploads", "*.js", "*.css"))
    config = (site / "wp-config.php").read_text().replace("'wp_'", "'network_'").replace("PHP_SAPI !== 'cli'", "false")
    (folder / "wp-config.php").write_text(config)
    yield folder
    shutil.rmtree(folder)
    if tables := [name for (name,) in wordpress.sql(r"SHOW TABLES LIKE 'network\_%'")]:
        wordpress.sql(f"DROP TABLE {', '.join(tables)}")


def run_php(folder, host, code, before=""):
    request = f"$_SERVER['HTTP_HOST'] = '{host}'; $_SERVER['REQUEST_URI'] = '/network/';"
    no_mail = "function wp_mail() { return true; }"
    script = f"{request} {no_mail} {before} require '{folder}/wp-load.php'; {code}"
    done = subprocess.run(["php8.2", "-r", script], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done
    return done.stdout


def test_each_site_keeps_its_descriptions(wordpress, network):
    main = urlsplit(wordpress.url).netloc
    second = main.replace("127.0.0.1", "localhost")
    run_php(network, main, INSTALL, before="define('WP_INSTALLING', true);")
    config = network / "wp-config.php"
    config.write_text(config.read_text().replace("<?php", "<?php define('MULTISITE', true);"))
    run_php(network, main, ADD_SITE.format(host=second, seo=SEO_FILES["yoast"]))

    unasked = {"action": "remit_hand_over", "token": ""}
    url = f"http://{second}/network/wp-admin/admin-post.php"
    assert httpx.post(url, data=unasked, timeout=REST_MAX_S, trust_env=False).status_code == 403
    assert run_php(network, main, DEACTIVATE) == "0"
    assert head_of(f"http://{second}/network/?p=1").descriptions == ["Plums."]
