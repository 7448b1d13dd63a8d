"""Gives a real WordPress categories, tags and redirects, and looks at them as a visitor and in its tables."""

import contextlib

import pytest

import remit
from tests.adapters.upkeep.site import php, rows
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.visitors import visit

_OWNED = {
    "posts": "ID",
    "postmeta": "meta_id",
    "terms": "term_id",
    "term_taxonomy": "term_taxonomy_id",
    "termmeta": "meta_id",
}
_REDIRECTS = "FROM wp_options WHERE option_name LIKE 'remit_redirect_%'"
_FORGET = f"DELETE {_REDIRECTS} OR option_name = 'category_children'"
_SET_ASIDE = f"""UPDATE wp_term_taxonomy SET taxonomy = CONCAT('aside_', taxonomy)
WHERE taxonomy IN ('category', 'post_tag') AND term_id > 1; {_FORGET}"""
"""Other tests leave terms on the site, which could have the same names."""
_HOSTING = """add_filter('pre_option_posts_per_page', fn() => 1);
add_action('init', fn() => register_taxonomy_for_object_type('category', 'recipe'), 20);
add_filter('wp_navigation_should_create_fallback', '__return_false');"""
"""Every archive has a second page, and a visit writes nothing."""
_FURNISH = """
kses_remove_filters();
remove_filter('pre_term_description', 'wp_filter_kses');
$term = fn($name, $taxonomy, $more = []) => wp_insert_term($name, $taxonomy, $more)['term_id'];
$ids = ['drinks' => $term('Drinks', 'category'), 'beans' => $term('Beans', 'category')];
$ids['brews'] = $term('Brews', 'category', ['parent' => $ids['drinks'], 'description' => '<h2>Hot</h2> é \\\\\\\\ x']);
$ids['mocha'] = $term('Mocha', 'category', ['parent' => $ids['brews']]);
$ids['expresso'] = $term('Expresso', 'post_tag');
$ids['espresso'] = $term('Espresso', 'post_tag');
$post = fn($slug, $categories, $tags, $more = []) => wp_insert_post($more + [
    'post_title' => $slug, 'post_status' => 'publish', 'post_author' => 1,
    'post_category' => array_map(fn($name) => $ids[$name], $categories), 'tags_input' => $tags,
]);
$ids['one'] = $post('cup-one', ['brews'], ['Expresso']);
$ids['both'] = $post('cup-both', ['brews', 'beans'], ['Expresso', 'Espresso']);
$ids['draft'] = $post('cup-draft', ['brews'], ['Expresso'], ['post_status' => 'draft']);
$ids['recipe'] = $post('cup-recipe', ['brews'], [], ['post_type' => 'recipe']);
$ids['other'] = $post('cup-other', ['mocha'], ['Espresso']);
add_post_meta($ids['one'], '_yoast_wpseo_primary_category', $ids['brews']);
$menu = wp_create_nav_menu('Cups');
foreach (['brews' => 'category', 'expresso' => 'post_tag'] as $name => $taxonomy) {
    add_term_meta($ids[$name], 'colour', ['shade' => 'brown']);
    $ids["$name item"] = wp_update_nav_menu_item($menu, 0, [
        'menu-item-type' => 'taxonomy', 'menu-item-object' => $taxonomy, 'menu-item-object-id' => $ids[$name],
        'menu-item-status' => 'publish',
    ]);
}
wp_update_term_count_now([1], 'category');
return $ids;"""


@contextlib.contextmanager
def furnished(site):
    """Yield the IDs of some terms, posts and menu items, and afterwards remove all that has been added to the site."""
    maxima = ", ".join(f"(SELECT COALESCE(MAX({key}), 0) FROM wp_{table})" for table, key in _OWNED.items())
    last = dict(zip(_OWNED, site.sql(f"SELECT {maxima}")[0], strict=True))
    site.sql(_SET_ASIDE)
    try:
        with hosted_with(site, _HOSTING):
            yield php(site, _FURNISH)
    finally:
        statements = [f"DELETE FROM wp_{table} WHERE {key} > {last[table]}" for table, key in _OWNED.items()]
        statements += [
            f"DELETE FROM wp_term_relationships WHERE object_id > {last['posts']}",
            "UPDATE wp_term_taxonomy SET taxonomy = TRIM(LEADING 'aside_' FROM taxonomy)",
            _FORGET,
        ]
        site.sql(";".join(statements))
        php(site, "return wp_update_term_count_now([get_option('default_category')], 'category');")


def tables(site):
    return {
        **rows(site, *_OWNED, "term_relationships"),
        "redirects": sorted(site.sql(f"SELECT option_name, option_value, autoload {_REDIRECTS}")),
    }


def answer(site, path):
    """Return the path to which a visitor is redirected permanently, or else the status."""
    response = visit(site, path)
    return response.headers["location"].removeprefix(site.url) if response.status_code == 301 else response.status_code


def shown(step):
    return {each.name: (each.before, each.after) for each in step.preview.changes.changes}


async def refusal(awaitable):
    with pytest.raises(remit.Rejected) as raised:
        await awaitable
    return raised.value.code


@contextlib.contextmanager
def counted_queries(site, hook):
    """Yield a list that afterwards has, for each request, the number of its queries up to this hook."""
    log = site.directory / "site/wp-content/uploads/queries"
    count = f"function ($value) {{ error_log(get_num_queries() . ' ', 3, '{log}'); return $value; }}"
    counts = []
    with hosted_with(site, f"add_filter('{hook}', {count}, PHP_INT_MAX);"):
        yield counts
    counts += map(int, log.read_text().split())
    log.unlink()
