<?php
/**
 * The redirects that belong to no post. Each is one row of the options table, named after its location.
 *
 * The rows are not autoloaded and bypass the object cache, so a page that exists never reads them. An entry has:
 *   from      The path that redirects.
 *   to        The path that it leads to, or else
 *   term      the ID of the category or tag whose archive it leads to, wherever that is by then.
 *   archive   True if `from` was an archive, whose further pages and feeds redirect too.
 */

namespace Remit;

defined('ABSPATH') || exit;

const REDIRECT_OPTION = 'remit_redirect_';

// Remit asks for these before it takes a post down.
add_action('rest_api_init', fn() => register_rest_route('remit/v1', '/redirects-to', [
    'methods' => 'GET',
    'args' => ['url' => ['type' => 'string', 'required' => true]],
    'callback' => function ($request) {
        $target = location(path_of($request['url']));
        $rows = array_filter(list_redirects(''), fn($row) => location($row['to']) === $target);
        return ['paths' => array_column($rows, 'from')];
    },
    'permission_callback' => fn() => current_user_can('edit_posts'),
]));

function stored_redirect($location) {
    global $wpdb;
    $find = "SELECT option_value FROM $wpdb->options WHERE option_name = %s";
    return json_decode((string) $wpdb->get_var($wpdb->prepare($find, REDIRECT_OPTION . md5($location))), true);
}

/** Return the entry, or null, of each location. */
function stored_redirects_at($locations) {
    return array_combine($locations, array_map('Remit\stored_redirect', $locations));
}

/** Return the entries whose JSON contains this text, newest first. */
function stored_redirects($text = '') {
    global $wpdb;
    $find = "SELECT option_value FROM $wpdb->options WHERE option_name LIKE %s AND option_value LIKE %s ORDER BY option_id DESC";
    $values = $wpdb->get_col($wpdb->prepare($find, $wpdb->esc_like(REDIRECT_OPTION) . '%', '%' . $wpdb->esc_like($text) . '%'));
    return array_values(array_filter(array_map(fn($value) => json_decode($value, true), $values), fn($entry) => isset($entry['from'])));
}

/** Return the entries that lead to a term, by their location. */
function redirects_to_term($term_id) {
    $entries = stored_redirects('"term":' . (int) $term_id . ',');
    return array_combine(array_map('Remit\location', array_column($entries, 'from')), $entries);
}

/** `term` comes first, so that a comma follows it in the JSON. */
function redirect_to_term($from, $term_id) {
    return ['term' => (int) $term_id, 'from' => $from, 'archive' => true];
}

/** Store an entry, or remove it if it is null. */
function store_redirect($location, $entry) {
    global $wpdb;
    $name = REDIRECT_OPTION . md5($location);
    if ($entry === null) {
        $wpdb->delete($wpdb->options, ['option_name' => $name]);
        return;
    }
    $upsert = "INSERT INTO $wpdb->options (option_name, option_value, autoload) VALUES (%s, %s, 'no')
        ON DUPLICATE KEY UPDATE option_value = VALUES(option_value)";
    $wpdb->query($wpdb->prepare($upsert, $name, wp_json_encode($entry, JSON_UNESCAPED_SLASHES)));
}

/** Return the path that an entry leads to, or '' if there is no entry, or its term is gone or back at `from`. */
function destination($entry) {
    if (!isset($entry['term'])) {
        return $entry['to'] ?? '';
    }
    $path = archive_path(get_term($entry['term']));
    return $path === '' || location($path) === location($entry['from']) ? '' : $path;
}

function archive_path($term) {
    $link = $term instanceof \WP_Term ? get_term_link($term) : null;
    return is_string($link) ? path_of($link) : '';
}

function path_of($url) {
    $path = preg_replace('~^https?://[^/?#]+~i', '', $url);
    return substr($path, 0, 1) === '/' ? $path : "/$path";
}

/** Run a function, and return [before, after] for each of these locations, which is what an undo needs. */
function record_redirects($locations, $write) {
    $before = stored_redirects_at(array_values(array_unique($locations)));
    $write();
    $changed = [];
    foreach ($before as $location => $entry) {
        $changed[$location] = [$entry, stored_redirect($location)];
    }
    return $changed;
}

function restore_redirects($recorded) {
    foreach ($recorded as $location => [$before]) {
        store_redirect($location, $before);
    }
}

/** Return why the recorded redirects cannot be restored, or ''. */
function redirects_obstacle($recorded) {
    foreach ($recorded as $location => [$before, $after]) {
        $entry = stored_redirect($location);
        if ($entry != $after && $entry != $before) {
            return 'The redirect from ' . ($after ?? $before ?? $entry)['from'] . ' has changed since.';
        }
    }
    return '';
}

/** Return every redirect of the plugin that has this text in one of its URLs, as rows of from, to and kind. */
function list_redirects($search) {
    $rows = [];
    foreach (stored_redirects() as $entry) {
        $kind = empty($entry['archive']) ? 'added' : 'former archive';
        $rows[location($entry['from'])] = ['from' => $entry['from'], 'to' => destination($entry), 'kind' => $kind];
    }
    $rows += post_redirects();
    $matches = fn($row) => $search === '' || stripos(rawurldecode("$row[from] $row[to]"), rawurldecode($search)) !== false;
    return array_values(array_filter($rows, fn($row) => $row['to'] !== '' && $matches($row)));
}

/** Return the redirects of posts that were taken down and of pages that moved, by their location. */
function post_redirects() {
    global $wpdb;
    $find = "SELECT meta_value, post_id FROM $wpdb->postmeta WHERE meta_key IN (%s, %s) ORDER BY meta_id";
    $occupants = array_column($wpdb->get_results($wpdb->prepare($find, REDIRECT_SOURCE, FORMER_LOCATION)), 'post_id', 'meta_value');
    _prime_post_caches(array_map('intval', array_unique($occupants)), false);
    $rows = [];
    foreach (array_reverse($occupants, true) as $location => $post_id) {
        $target = read_text($post_id, REDIRECT_TARGET);
        $url = $target ?: present_url($post_id, $location);
        $kind = $target === '' ? 'moved page' : 'unpublished post';
        $rows[$location] = ['from' => rtrim($location, '?'), 'to' => $url === '' ? '' : path_of($url), 'kind' => $kind];
    }
    return $rows;
}
