<?php
/** Gives a draft of Remit's the slug of its title when a person publishes it in WordPress. */

namespace Remit;

defined('ABSPATH') || exit;

add_filter('wp_insert_post_data', function ($row, $given) {
    $post_id = $given['ID'] ?? 0;
    $key = read_text($post_id, '_remit_key');
    // Without a key, the slug is how Remit finds the post after a lost response, so it must stay.
    if ($key === '' || strpos($row['post_name'], "remit-$key") !== 0 || get_post_status($post_id) === 'publish') {
        return $row;
    }
    if (in_array($row['post_status'], ['publish', 'future', 'private'], true)) {
        $slug = sanitize_title($row['post_title'], (string) $post_id);
        $row['post_name'] = wp_unique_post_slug($slug, $post_id, $row['post_status'], $row['post_type'], $row['post_parent']);
    }
    return $row;
}, 10, 2);
