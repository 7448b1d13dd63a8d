<?php
/**
 * Plugin Name: Remit
 * Description: Lets Remit set search fields and look after comments, terms and redirects, unlists waiting pictures, and prevents duplicate and conflicting writes.
 * Version: 1.7
 * Requires at least: 5.7
 * Requires PHP: 7.4
 * License: Apache-2.0
 * Update URI: false
 *
 * The parts:
 *   remit-business-key.php   Business keys and If-Match. It also works alone, as a must-use plugin.
 *   seo-plugins.php          The known SEO plugins: their keys, defaults and caches.
 *   seo-storage.php          Reads and writes those keys.
 *   indexing.php             A post's noindex, beside its other robots settings.
 *   search-fields.php        The REST field remit_seo.
 *   head.php                 The tags that no SEO plugin prints.
 *   redirects.php            The REST field remit_redirect.
 *   primary-category.php     The REST field remit_primary_category.
 *   draft-slugs.php          A readable URL for a draft that a person publishes.
 *   waiting-pictures.php     Visitors cannot list an upload until something public uses it.
 *   picture-usage.php        Tells Remit whether anything uses an upload that it is about to delete.
 *   guarded-writes.php       The routes of the upkeep connector: checked versions, receipts and undo.
 *   transaction.php          The database transaction of such a write.
 *   held-mail.php            Mail that waits for its commit.
 *   comments.php             Lists, moderates and answers comments.
 *   redirect-store.php       The redirects that belong to no post.
 *   former-archives.php      Redirects the former archive of a category or tag.
 *   redirect-changes.php     Lists, adds and removes redirects.
 *   redirect-list.php        The page Tools > Redirects.
 *   terms.php                Lists, creates, renames and moves categories and tags.
 *   term-removal.php         Merges and deletes them.
 *   menu-links.php           The menus that link to a removed term.
 *   term-history.php         Tells Remit which merges and deletions changed a post.
 *   deactivation.php         Hands Remit's descriptions to the SEO plugin and unmarks pictures, on each site of a network.
 */

namespace Remit;

defined('ABSPATH') || exit;

// Must-use plugins load first, and PHP cannot declare their functions twice.
if (!function_exists('remit_lock')) {
    require __DIR__ . '/includes/remit-business-key.php';
}
if (!function_exists('remit_keep_one_description')) {
    add_action('admin_notices', function () {
        echo '<div class="notice notice-error"><p>The Remit plugin cannot run beside the outdated file '
            . 'wp-content/mu-plugins/remit-business-key.php. Delete that file; no data is lost.</p></div>';
    });
    return;
}

require __DIR__ . '/includes/seo-plugins.php';
require __DIR__ . '/includes/seo-storage.php';
require __DIR__ . '/includes/indexing.php';
require __DIR__ . '/includes/search-fields.php';
require __DIR__ . '/includes/head.php';
require __DIR__ . '/includes/redirects.php';
require __DIR__ . '/includes/primary-category.php';
require __DIR__ . '/includes/draft-slugs.php';
require __DIR__ . '/includes/waiting-pictures.php';
require __DIR__ . '/includes/picture-usage.php';
require __DIR__ . '/includes/guarded-writes.php';
require __DIR__ . '/includes/transaction.php';
require __DIR__ . '/includes/held-mail.php';
require __DIR__ . '/includes/comments.php';
require __DIR__ . '/includes/redirect-store.php';
require __DIR__ . '/includes/former-archives.php';
require __DIR__ . '/includes/redirect-changes.php';
require __DIR__ . '/includes/redirect-list.php';
require __DIR__ . '/includes/terms.php';
require __DIR__ . '/includes/term-removal.php';
require __DIR__ . '/includes/menu-links.php';
require __DIR__ . '/includes/term-history.php';
require __DIR__ . '/includes/deactivation.php';

register_deactivation_hook(__FILE__, 'Remit\on_deactivation');

// This runs after remit-business-key.php has registered the same route, and replaces it.
add_action('rest_api_init', function () {
    register_rest_route('remit/v1', '/plugin', [
        'methods' => 'GET',
        'callback' => fn() => [
            'version' => 1,
            'revision' => 7,
            'seo_plugin' => seo_plugin(),
            'seo_plugin_version' => seo_plugin_version(),
            'search_fields' => search_field_names(),
            'seo_plugin_allows_indexing' => seo_plugin_allows_indexing(),
            'public' => is_open_to_search_engines(),
        ],
        'permission_callback' => fn() => current_user_can('edit_posts'),
    ], true);

    foreach (array_filter(get_post_types(['show_in_rest' => true]), 'is_post_type_viewable') as $type) {
        if ($type !== 'attachment') {
            register_search_fields($type);
            register_redirect_field($type);
        }
    }
}, 20);

/** Return an error unless the user is an Editor of this post type. */
function require_editor($type, $field) {
    if (current_user_can(get_post_type_object($type)->cap->edit_others_posts)) {
        return null;
    }
    return new \WP_Error('remit_forbidden', "Only an Editor can change $field.", ['status' => 403]);
}

function read_text($post_id, $key) {
    $value = get_post_meta($post_id, $key, true);
    return is_string($value) ? $value : '';
}

/** Store a meta value. An empty one has no row, which is what SEO plugins mean by "not set". */
function store($post_id, $key, $value) {
    if ($value === '' || $value === []) {
        delete_post_meta($post_id, $key);
    } else {
        update_post_meta($post_id, $key, wp_slash($value));
    }
}
