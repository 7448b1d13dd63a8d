<?php
/**
 * The REST field remit_redirect: where the URL of a post leads while the post is taken down.
 *
 * The target is a URL of this site, or a path. An empty value removes the redirect, and so does publishing the post.
 *
 * The former URLs of a page and of the pages below it also redirect, whoever changed its slug or parent. WordPress does
 * that only for types without a hierarchy. The field remit_redirects_moves tells Remit so.
 *
 * This file also sends the redirects of redirect-store.php. Those come first, so a post that leaves a URL removes the
 * entry that is stored for it.
 */

namespace Remit;

defined('ABSPATH') || exit;

const REDIRECT_TARGET = '_remit_redirect';
const REDIRECT_SOURCE = '_remit_redirect_from';
const FORMER_LOCATION = '_remit_former_location';
const REDIRECT_HOPS_MAX = 10;

function register_redirect_field($type) {
    register_rest_field($type, 'remit_redirect', [
        'schema' => ['type' => 'string', 'context' => ['edit']],
        'get_callback' => function ($row) {
            $post_id = $row['id'] ?? get_the_ID();
            return current_user_can('edit_post', $post_id) ? read_text($post_id, REDIRECT_TARGET) : null;
        },
        'update_callback' => fn($target, $post) => write_redirect($post, $target),
    ]);
    if (is_post_type_hierarchical($type)) {
        register_rest_field($type, 'remit_redirects_moves', [
            'schema' => ['type' => 'boolean', 'context' => ['edit'], 'readonly' => true],
            'get_callback' => '__return_true',
        ]);
    }
    add_filter("rest_pre_insert_$type", function ($post, $request) use ($type) {
        $target = $request['remit_redirect'];
        if (is_wp_error($post) || $target === null || $target === read_text($post->ID ?? 0, REDIRECT_TARGET)) {
            return $post;
        }
        return require_editor($type, 'a redirect') ?? redirect_error($post, $target) ?? $post;
    }, 20, 2);
}

function redirect_error($changes, $target) {
    if ($target === '') {
        return null;
    }
    if (empty($changes->ID) || ($changes->post_status ?? get_post_status($changes->ID)) === 'publish') {
        $message = 'Only a post that is taken down can redirect.';
    } elseif (!is_on_site($target)) {
        $message = 'A redirect must lead to a URL of this site.';
    } elseif (loops(published_location(get_post($changes->ID)), $target)) {
        $message = 'The redirect would lead back to this post, or through too many other redirects.';
    } else {
        return null;
    }
    return new \WP_Error('remit_invalid_redirect', $message, ['status' => 400]);
}

function write_redirect($post, $target) {
    if ($post->post_status === 'publish') {
        $target = '';
    }
    if ($target !== read_text($post->ID, REDIRECT_TARGET)) {
        if ($target !== '') {
            store_redirect(published_location($post), null);
        }
        // The target comes last, so that whoever reads it knows that the redirect is complete.
        store($post->ID, REDIRECT_SOURCE, $target === '' ? '' : published_location($post));
        store($post->ID, REDIRECT_TARGET, $target);
    }
}

/** Browsers read "//" and backslashes as the start of another host, and dot segments would hide a loop. */
function is_on_site($url) {
    $origin = preg_replace('~^(https?://[^/]+).*~', '$1', home_url());
    $path = stripos("$url/", "$origin/") === 0 ? (substr($url, strlen($origin)) ?: '/') : $url;
    return preg_match('~^/(?!/)[^\x00-\x20\\\\<>"]*\z~', $path) && !preg_match('~/\.\.?([/?#]|$)~', rawurldecode($path));
}

/** Reduce a URL to what selects a post or an archive: its path, and the query arguments of plain permalinks. */
function location($url) {
    $url = wp_sanitize_redirect($url);
    wp_parse_str((string) wp_parse_url($url, PHP_URL_QUERY), $query);
    $names = ['p', 'page_id', ...array_filter(array_column(get_post_types([], 'objects'), 'query_var'))];
    $segments = array_filter(explode('/', rawurldecode((string) wp_parse_url($url, PHP_URL_PATH))), 'strlen');
    $path = implode('/', array_map('rawurlencode', $segments));
    $selectors = wp_array_slice_assoc($query, $names);
    if (!$selectors && in_array("/$path", home_paths(), true)) { // on another page, `tag` is often a tracking code
        $selectors = wp_array_slice_assoc($query, ['cat', 'tag']);
    }
    return strtolower("/$path?" . http_build_query($selectors));
}

function home_paths() {
    $home = trim((string) wp_parse_url(home_url(), PHP_URL_PATH), '/');
    return ["/$home", '/' . ltrim("$home/index.php", '/')];
}

/** Return the location that the post has when it is published. A draft's own permalink is only its ID. */
function published_location($post) {
    $published = clone $post;
    $published->post_status = 'publish';
    $published->post_name = read_text($post->ID, '_wp_desired_post_slug') ?: $post->post_name;
    $published->filter = 'sample'; // otherwise WordPress reads the stored post again
    return location(get_permalink($published));
}

/** Return the ID of the post that last left this location, by a move or with a redirect, or 0. */
function last_occupant($location) {
    global $wpdb;
    $find = "SELECT post_id FROM $wpdb->postmeta WHERE meta_key IN (%s, %s) AND meta_value = %s ORDER BY meta_id DESC LIMIT 1";
    return (int) $wpdb->get_var($wpdb->prepare($find, REDIRECT_SOURCE, FORMER_LOCATION, $location));
}

/** Return where this location leads because of a stored redirect, or because its post is taken down, or ''. */
function redirect_target($location) {
    return destination(stored_redirect($location)) ?: read_text(last_occupant($location), REDIRECT_TARGET);
}

/** Return the present URL of the public page that had this location, or ''. Several moves thus need one redirect. */
function moved_to($location) {
    return present_url(last_occupant($location), $location);
}

function present_url($post_id, $location) {
    if (!$post_id || get_post_status($post_id) !== 'publish') {
        return '';
    }
    $url = get_permalink($post_id);
    return location($url) === $location ? '' : $url;
}

function loops($source, $target) {
    for ($hops = 0; $hops < REDIRECT_HOPS_MAX && location($target) !== $source; $hops++) {
        if (isset(stored_redirect(location($target))['term'])) { // it ends at an archive, which exists
            return false;
        }
        $target = redirect_target(location($target));
        if ($target === '') {
            return false;
        }
    }
    return true;
}

/** $entries has the stored redirects that this request has already read, because scanners cause many 404s. */
function not_found_target($source, $entries) {
    $occupant = last_occupant($source);
    $entry = array_key_exists($source, $entries) ? $entries[$source] : stored_redirect($source);
    $target = destination($entry) ?: read_text($occupant, REDIRECT_TARGET);
    // Two simultaneous writes can form a loop that neither of them saw.
    return $target === '' || loops($source, $target) ? present_url($occupant, $source) : $target;
}

/** Tells this site from the others on its host. home_url() would not do, because it can contain the request's language. */
function site_folder() {
    return trailingslashit((string) wp_parse_url(get_option('home'), PHP_URL_PATH));
}

/** Pass on the request's query, except the arguments that selected the former page and those that the target has. */
function with_visitors_query($target, $uri, $used) {
    [$url, $fragment] = array_pad(explode('#', $target, 2), 2, null);
    wp_parse_str(explode('?', $url, 2)[1] ?? '', $own);
    wp_parse_str(explode('?', location($uri), 2)[1], $selectors);
    $dropped = $own + $selectors + array_flip([...$used, 'remit_at']);
    $pairs = [];
    foreach (explode('&', explode('?', $uri, 2)[1] ?? '') as $pair) { // add_query_arg() would rename "a.b" and merge repeats
        wp_parse_str($pair, $argument);
        if (array_diff_key($argument, $dropped)) {
            // WordPress removes other punctuation from a redirect.
            $pairs[] = preg_replace_callback('~[^\w%=+.,:/@\~\[\]-]~', fn($found) => rawurlencode($found[0]), $pair);
        }
    }
    if (!$pairs) {
        return $target;
    }
    return $url . (strpos($url, '?') === false ? '?' : '&') . implode('&', $pairs) . ($fragment === null ? '' : "#$fragment");
}

// This runs before WordPress guesses a similar URL. Browsers do not cache the redirect, so that it can be undone.
add_action('template_redirect', function () {
    $uri = wp_unslash($_SERVER['REQUEST_URI'] ?? '');
    $entries = [];
    $target = former_archive_target($uri, $entries);
    $used = $target === '' ? [] : ARCHIVE_ARGUMENTS;
    $target = $target ?: (is_404() ? not_found_target(location($uri), $entries) : '');
    if ($target === '') {
        $target = removed_term_target();
        $used = [...ARCHIVE_ARGUMENTS, ...array_keys(TERM_ARGUMENTS)];
    }
    if (isset($_GET['remit_at']) && ($target !== '' || is_404())) {
        // A 404 from the web server, or WordPress's redirect of a live page, lacks this. Another site sends its own folder.
        header('X-Remit-Can-Redirect: ' . site_folder());
    }
    if ($target !== '' && wp_validate_redirect($target)) {
        nocache_headers();
        wp_safe_redirect(with_visitors_query($target, $uri, $used), 301, 'Remit');
        exit;
    }
}, 0);

add_action('transition_post_status', function ($status, $previous, $post) {
    if ($status === 'publish') {
        write_redirect($post, '');
        delete_metadata('post', 0, FORMER_LOCATION, wp_slash(location(get_permalink($post))), true);
    }
}, 10, 3);

// This runs before the row is written, so that a crash cannot lose a URL. Only a URL that is not found redirects.
add_action('pre_post_update', function ($post_id, $row) {
    $page = get_post($post_id);
    if (!is_post_type_hierarchical($page->post_type) || !is_post_type_viewable($page->post_type)) {
        return;
    }
    if ($row['post_name'] === $page->post_name && (int) $row['post_parent'] === $page->post_parent) {
        return;
    }
    foreach (with_descendants($page) as $moved) {
        if ($moved->post_status === 'publish') {
            $location = wp_slash(location(get_permalink($moved)));
            store_redirect(wp_unslash($location), null);
            delete_post_meta($moved->ID, FORMER_LOCATION, $location);
            add_post_meta($moved->ID, FORMER_LOCATION, $location);
        }
    }
}, 10, 2);

/** A public page can be below a draft, and in another language than its parent, so no filter may narrow this. */
function with_descendants($page) {
    global $wpdb;
    $found = [];
    $level = [$page->ID];
    while ($level) {
        $found = array_merge($found, $level);
        $parents = implode(',', array_map('intval', $level));
        $find = "SELECT ID FROM $wpdb->posts WHERE post_type = %s AND post_parent IN ($parents)";
        $level = array_diff($wpdb->get_col($wpdb->prepare($find, $page->post_type)), $found);
    }
    _prime_post_caches($found, false, false);
    return array_map('get_post', $found);
}
