<?php
/**
 * The REST field remit_primary_category: the ID of the category that stands for a post, in its URL above all, or 0.
 *
 * It is stored where the site's SEO plugin keeps it, so that an editor sees it there and can change it. Remit's own copy
 * makes the URL follow it on a site whose plugins do not. GET /remit/v1/primary-category names any other plugin that
 * chooses the URL's category. Remit cannot reach that plugin's setting, and so sets none.
 */

namespace Remit;

defined('ABSPATH') || exit;

const OWN_PRIMARY = '_remit_primary_category';
const PRIMARY_KEYS = [
    'WPSEO_VERSION' => '_yoast_wpseo_primary_category',
    'RANK_MATH_VERSION' => 'rank_math_primary_category',
    'SEOPRESS_VERSION' => '_seopress_robots_primary_cat',
    'THE_SEO_FRAMEWORK_VERSION' => '_primary_term_category',
];
const KNOWN_URL_FILTERS = '~^(Remit|Yoast|RankMath|The_SEO_Framework|AIOSEO)\\\\|^seopress_~';

add_action('rest_api_init', function () {
    register_rest_route('remit/v1', '/primary-category', [
        'methods' => 'GET',
        'callback' => fn() => ['chosen_by' => other_chooser_of_category()],
        'permission_callback' => fn() => current_user_can('edit_posts'),
    ]);
    if (other_chooser_of_category() !== '') {
        return;
    }
    register_rest_field(get_taxonomy('category')->object_type, 'remit_primary_category', [
        'schema' => ['type' => 'integer', 'minimum' => 0, 'context' => ['edit']],
        'get_callback' => fn($row) => read_primary($row['id'] ?? get_the_ID()),
        // WordPress calls this after it has set the request's categories.
        'update_callback' => fn($term_id, $post) => write_primary($post->ID, $term_id),
    ]);
}, 20);

/** Return the meta keys of the active SEO plugins. */
function primary_keys() {
    return array_values(array_filter(PRIMARY_KEYS, 'defined', ARRAY_FILTER_USE_KEY));
}

function read_primary($post_id) {
    $term_id = seo_plugins_primary($post_id) ?: (int) get_post_meta($post_id, OWN_PRIMARY, true);
    return is_category_of($post_id, $term_id) ? $term_id : 0;
}

function seo_plugins_primary($post_id) {
    foreach (primary_keys() as $key) {
        if ($term_id = (int) get_post_meta($post_id, $key, true)) {
            return $term_id;
        }
    }
    // Only the paid edition of All in One SEO uses the value, and so only that one returns it.
    $chooser = function_exists('aioseo') ? (aioseo()->standalone->primaryTerm ?? null) : null;
    $term = is_callable([$chooser, 'getPrimaryTerm']) ? $chooser->getPrimaryTerm($post_id, 'category') : null;
    return (int) ($term->term_id ?? 0);
}

/** SEOPress would use a category that the post does not have, so such a one is not stored. */
function write_primary($post_id, $term_id) {
    $term_id = is_category_of($post_id, $term_id) ? $term_id : 0;
    foreach ([...primary_keys(), OWN_PRIMARY] as $key) {
        store($post_id, $key, $term_id ? (string) $term_id : '');
    }
    write_aioseo_primary($post_id, $term_id);
}

function write_aioseo_primary($post_id, $term_id) {
    $model = 'AIOSEO\Plugin\Common\Models\Post';
    if (!is_callable([$model, 'getPost'])) {
        return;
    }
    $row = $model::getPost($post_id);
    $by_taxonomy = array_filter(['category' => $term_id] + (array) ($row->primary_term ?? []));
    $row->primary_term = $by_taxonomy ? (object) $by_taxonomy : null;
    $row->save();
}

function is_category_of($post_id, $term_id) {
    return in_array($term_id, wp_list_pluck(get_the_category($post_id), 'term_id'), true);
}

/** Return the folder of a plugin or theme that chooses the category in URLs and is not known here, or ''. */
function other_chooser_of_category() {
    foreach ($GLOBALS['wp_filter']['post_link_category']->callbacks ?? [] as $filters) {
        foreach (array_column($filters, 'function') as $filter) {
            is_callable($filter, true, $name);
            if (!preg_match(KNOWN_URL_FILTERS, ltrim($name, '\\'))) {
                return owner_of($filter);
            }
        }
    }
    return '';
}

function owner_of($callback) {
    $file = is_callable($callback) ? (new \ReflectionFunction(\Closure::fromCallable($callback)))->getFileName() : '';
    return preg_match('~/(?:plugins|mu-plugins|themes)/([^/]+)~', wp_normalize_path($file), $found) ? $found[1] : 'unknown';
}

/** Only a choice made through Remit counts here, so that installing this plugin changes no URL. */
function category_in_url($category, $categories, $post) {
    $own = (int) get_post_meta($post->ID, OWN_PRIMARY, true);
    return $own && $own === read_primary($post->ID) ? get_category($own) : $category;
}

// This runs before other plugins, which then have the last word.
add_filter('post_link_category', 'Remit\category_in_url', 5, 3);

// When a person changes or removes the choice in the SEO plugin, Remit's copy must not take its place.
foreach (['added_post_meta', 'updated_post_meta', 'deleted_post_meta'] as $remit_hook) {
    add_action($remit_hook, function ($meta_ids, $post_id, $key) {
        if (!in_array($key, primary_keys(), true)) {
            return;
        }
        if (get_post_meta($post_id, $key, true) !== get_post_meta($post_id, OWN_PRIMARY, true)) {
            delete_post_meta($post_id, OWN_PRIMARY);
        }
    }, 10, 3);
}
