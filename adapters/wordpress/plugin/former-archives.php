<?php
/**
 * The former archive of a category or tag redirects, with its pages and feeds, whoever changed its slug or parent.
 * The REST field remit_redirects_moves tells Remit so.
 */

namespace Remit;

defined('ABSPATH') || exit;

const TERM_KINDS = ['category' => 'category', 'post_tag' => 'tag'];
const TERM_ARGUMENTS = ['category_name' => 'category', 'tag' => 'post_tag'];
const ARCHIVE_ARGUMENTS = ['paged', 'feed'];

add_action('rest_api_init', function () {
    register_rest_field(array_values(TERM_KINDS), 'remit_redirects_moves', [
        'schema' => ['type' => 'boolean', 'context' => ['view', 'edit'], 'readonly' => true],
        'get_callback' => fn() => current_user_can('edit_posts') ?: null,
    ]);
});

// This runs before the row is written, so that a crash cannot lose a URL.
add_filter('wp_update_term_data', 'Remit\remember_former_archives', PHP_INT_MAX, 4);

function remember_former_archives($data, $term_id, $taxonomy, $args) {
    $term = isset(TERM_KINDS[$taxonomy]) ? get_term($term_id, $taxonomy) : null;
    if (!$term instanceof \WP_Term || ($data['slug'] === $term->slug && (int) $args['parent'] === $term->parent)) {
        return $data;
    }
    foreach ([$term_id, ...descendant_ids($term_id, $taxonomy)] as $moved_id) {
        $path = archive_path(get_term($moved_id, $taxonomy));
        if ($path !== '' && !preg_match('~[?&]cat=~', $path)) { // a plain permalink has only the ID
            store_redirect(location($path), redirect_to_term($path, $moved_id));
        }
    }
    return $data;
}

add_action('delete_term', function ($term_id, $tt_id, $taxonomy) {
    foreach (isset(TERM_KINDS[$taxonomy]) ? redirects_to_term($term_id) : [] as $location => $entry) {
        store_redirect($location, null);
    }
}, 10, 3);

function descendant_ids($term_id, $taxonomy) {
    global $wpdb;
    $found = [];
    $level = is_taxonomy_hierarchical($taxonomy) ? [(int) $term_id] : [];
    while ($level) {
        $find = "SELECT term_id FROM $wpdb->term_taxonomy WHERE taxonomy = %s AND parent IN (" . id_list($level) . ') ORDER BY term_id';
        $level = array_diff(array_map('intval', $wpdb->get_col($wpdb->prepare($find, $taxonomy))), $found, [$term_id]);
        $found = array_merge($found, $level);
    }
    return $found;
}

/** Return IDs for SQL's IN, which takes no empty list. */
function id_list($ids) {
    return $ids ? implode(',', array_map('intval', $ids)) : 'NULL';
}

/**
 * Return where this request leads because it is for a former archive, or ''.
 *
 * Not all of them are a 404. WordPress finds a category under any parent, and serves a feed for a term that is gone.
 * $entries gets what is stored for each location that was looked up.
 */
function former_archive_target($uri, &$entries) {
    global $wp_rewrite;
    if (!is_404() && !is_category() && !is_tag()) {
        return '';
    }
    $feeds = implode('|', array_map('preg_quote', $wp_rewrite->feeds));
    $suffix = '~/(?:' . preg_quote($wp_rewrite->pagination_base) . "/(?<page>\d+)|(?:feed/)?(?<feed>$feeds))/?(?=\?|$)~";
    $term = requested_term();
    $own = $term ? location(archive_path($term)) : '';
    $locations = array_unique([location($uri), location(preg_replace($suffix, '/', $uri, 1))]);
    if (in_array($own, $locations, true)) {
        return '';
    }
    foreach ($locations as $index => $location) {
        $entry = stored_redirect($location);
        $entries[$location] = $entry;
        $target = empty($entry['archive']) ? '' : destination($entry);
        if ($target !== '' && isset($entry['term'])) {
            $parts = $index > 0 && preg_match($suffix, $uri, $found) ? $found : [];
            $page = (int) (($parts['page'] ?? '') ?: request_text($_GET, 'paged'));
            return archive_part(get_term($entry['term']), $page, ($parts['feed'] ?? '') ?: sanitize_key(request_text($_GET, 'feed')));
        }
        if ($target !== '') {
            return loops($location, $target) ? '' : $target;
        }
    }
    return '';
}

/**
 * Return where this request leads because it asks for the archive of a slug that no term has any more, or ''.
 *
 * An archive has more URLs than its link: without its parents, as ?category_name=, and without its base if the links of
 * posts begin with their category. WordPress has already reduced each of them to the same query.
 */
function removed_term_target() {
    if ((!is_404() && !is_category() && !is_tag()) || requested_term()) {
        return '';
    }
    $asked = new \WP_Query();
    $asked->parse_query($GLOBALS['wp']->query_vars);
    $name = $asked->is_category ? 'category_name' : 'tag';
    $slug = $asked->is_category || $asked->is_tag ? $GLOBALS['wp']->query_vars[$name] ?? '' : '';
    $entry = is_string($slug) && $slug !== '' ? former_archive_of(wp_basename($slug), TERM_ARGUMENTS[$name]) : null;
    $target = destination($entry);
    if ($target !== '' && isset($entry['term'])) {
        return archive_part(get_term($entry['term']), (int) $asked->get('paged'), sanitize_key($asked->get('feed')));
    }
    if (isset($_GET[$name]) && strpos($target, "$name=") === false) { // the redirect drops that argument, so it cannot loop
        return $target;
    }
    return $target === '' || loops(location(wp_unslash($_SERVER['REQUEST_URI'])), $target) ? '' : $target;
}

/** Return the newest entry for an archive that had this slug, under any parent, or null. */
function former_archive_of($slug, $taxonomy) {
    $structure = $GLOBALS['wp_rewrite']->get_extra_permastruct($taxonomy);
    $slug = sanitize_title_for_query($slug);
    if (!$structure || $slug === '') {
        return null;
    }
    $base = path_of(home_url(strstr($structure, "%$taxonomy%", true)));
    foreach (stored_redirects("/$slug") as $entry) {
        if (!empty($entry['archive']) && strpos($entry['from'], $base) === 0 && wp_basename($entry['from']) === $slug) {
            return $entry;
        }
    }
    return null;
}

/** After a 404, such as for a page past the last one, WordPress no longer says which term was asked for. */
function requested_term() {
    if (!is_404()) {
        $term = get_queried_object();
        return $term instanceof \WP_Term ? $term : null;
    }
    foreach (TERM_ARGUMENTS as $name => $taxonomy) {
        $slug = $GLOBALS['wp']->query_vars[$name] ?? '';
        if (is_string($slug) && $slug !== '') {
            return get_term_by('slug', wp_basename($slug), $taxonomy) ?: null;
        }
    }
    return null;
}

function archive_part($term, $page, $feed) {
    global $wp_rewrite;
    if ($feed !== '') {
        return htmlspecialchars_decode(get_term_feed_link($term->term_id, $term->taxonomy, $feed === 'feed' ? '' : $feed));
    }
    $link = get_term_link($term);
    if ($page < 2) {
        return $link;
    }
    if (strpos($link, '?') !== false) {
        return add_query_arg('paged', $page, $link);
    }
    return trailingslashit($link) . user_trailingslashit("$wp_rewrite->pagination_base/$page", 'paged');
}
