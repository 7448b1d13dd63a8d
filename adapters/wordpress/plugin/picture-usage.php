<?php
/**
 * The route remit/v1/media/ID/usage, which tells Remit whether it may delete a picture that it has uploaded.
 *
 * An Editor cannot read options, widgets or most meta values through the REST API, so they are searched here. A file's
 * name counts wherever it is. An ID is only a number, so it counts where its context suggests a picture.
 */

namespace Remit;

defined('ABSPATH') || exit;

const PICTURE_WORD = '/attach|avatar|background|banner|cover|file|galler|hero|icon|image|img|logo|media|photo|picture|poster|slide|thumb/i';
const MEASURE_WORD = '/count|crop|height|size|width/i';
const OWN_POST_KEY = '/^_(?:edit|wp|remit)_/';

add_action('rest_api_init', function () {
    register_rest_route('remit/v1', '/media/(?P<id>\d+)/usage', [
        'methods' => 'GET',
        'callback' => fn($request) => picture_usage(get_post((int) $request['id'])),
        'permission_callback' => fn($request) => current_user_can('delete_post', (int) $request['id']),
    ]);
});

function picture_usage($picture) {
    try {
        $stem = file_stem((string) get_attached_file($picture->ID, true));
        $post_id = post_with_picture($picture, $stem) ?: post_with_picture_in_meta($picture, $stem);
        return ['used' => $post_id || is_in_settings($picture, $stem), 'post' => $post_id ? (wp_is_post_revision($post_id) ?: $post_id) : 0];
    } catch (\RuntimeException $error) {
        return new \WP_Error('remit_search_failed', $error->getMessage(), ['status' => 500]);
    }
}

/** Return the rows whose text has the file's name, or the ID as a whole number. A failed query proves nothing. */
function rows_that_may_name($picture, $stem, $select, $text) {
    global $wpdb;
    $rows = $wpdb->get_results($select . $wpdb->prepare(
        " AND ($text LIKE %s OR ($text LIKE %s AND $text REGEXP %s))",
        '%' . $wpdb->esc_like($stem) . '%',
        "%$picture->ID%",
        "(^|[^0-9])$picture->ID([^0-9]|$)"
    ));
    if ($wpdb->last_error) {
        throw new \RuntimeException('The database could not be searched.');
    }
    return $rows;
}

/** Return the condition for other posts outside the trash. Of their revisions, only an autosave is still in use. */
function other_live_posts($picture) {
    global $wpdb;
    return "p.ID <> $picture->ID AND p.post_status <> 'trash' AND (p.post_type <> 'revision' OR (p.post_name LIKE '%-autosave-%'"
        . " AND EXISTS (SELECT 1 FROM $wpdb->posts parent WHERE parent.ID = p.post_parent AND parent.post_status <> 'trash')))";
}

/** Return the ID of a post whose text has the picture, or 0. */
function post_with_picture($picture, $stem) {
    global $wpdb;
    $text = "CONCAT(p.post_content, ' ', p.post_excerpt)";
    $select = "SELECT p.ID, $text AS text FROM $wpdb->posts p WHERE " . other_live_posts($picture);
    foreach (rows_that_may_name($picture, $stem, $select, $text) as $row) {
        if (names_picture($picture->ID, $stem, $row->text)) {
            return (int) $row->ID;
        }
    }
    return 0;
}

/** In a post that was saved since the upload, a custom field of any name can hold the ID. */
function post_with_picture_in_meta($picture, $stem) {
    global $wpdb;
    $select = "SELECT p.ID, p.post_modified, m.meta_key, m.meta_value FROM $wpdb->postmeta m"
        . " JOIN $wpdb->posts p ON p.ID = m.post_id WHERE " . other_live_posts($picture);
    foreach (rows_that_may_name($picture, $stem, $select, 'm.meta_value') as $row) {
        $is_recent = $row->post_modified >= $picture->post_date && !preg_match(OWN_POST_KEY, $row->meta_key);
        $any_id = $is_recent || is_acf_picture(read_text($row->ID, "_$row->meta_key"));
        if (names_picture($picture->ID, $stem, $row->meta_value, $any_id ? 'picture' : $row->meta_key)) {
            return (int) $row->ID;
        }
    }
    return 0;
}

function is_in_settings($picture, $stem) {
    global $wpdb;
    $places = [
        [$wpdb->options, 'option_name', 'option_value', "option_name NOT REGEXP '^_(site_)?transient_'"],
        [$wpdb->termmeta, 'meta_key', 'meta_value', 'TRUE'],
        [$wpdb->usermeta, 'meta_key', 'meta_value', 'TRUE'],
        [$wpdb->term_taxonomy, "''", 'description', 'TRUE'],
        [$wpdb->comments, "''", 'comment_content', "comment_approved IN ('0', '1')"],
    ];
    foreach ($places as [$table, $name, $text, $condition]) {
        $select = "SELECT $name AS name, $text AS text FROM $table WHERE $condition";
        foreach (rows_that_may_name($picture, $stem, $select, $text) as $row) {
            if (names_picture($picture->ID, $stem, $row->text, $row->name)) {
                return true;
            }
        }
    }
    return false;
}

/** Whether a stored value refers to the picture. $key is the name under which the value is stored. */
function names_picture($id, $stem, $value, $key = '') {
    if (is_array($value) || is_object($value)) {
        foreach ((array) $value as $name => $member) {
            $is_list = is_int($name) || preg_match('/^(?:ids?|include|value)$/i', $name);
            if (names_picture($id, $stem, $member, $is_list ? $key : $name)) {
                return true;
            }
        }
        return false;
    }
    $text = is_bool($value) ? '' : (string) $value;
    if ($stem !== '' && strpos($text, $stem) !== false) {
        return true;
    }
    if (preg_match('/^[\d\s,]*+$/', $text)) {
        return preg_match(PICTURE_WORD, $key) && !preg_match(MEASURE_WORD, $key) && in_array($id, wp_parse_id_list($text), true);
    }
    $parts = is_serialized($text) ? @unserialize($text, ['allowed_classes' => false]) : json_decode($text, true);
    if (is_array($parts) || is_object($parts)) {
        return names_picture($id, $stem, $parts, $key);
    }
    return preg_match("/(?:wp-image-|wp-att-|attachment_id=)$id(?!\d)/", $text)
        || is_in_shortcodes($id, $stem, $text)
        || is_in_blocks($id, $stem, parse_blocks($text));
}

function is_in_shortcodes($id, $stem, $text) {
    preg_match_all('/\[[\w-]++(\s[^\[\]]*+)\]/', $text, $shortcodes);
    return names_picture($id, $stem, array_map('shortcode_parse_atts', $shortcodes[1]), 'picture');
}

function is_in_blocks($id, $stem, $blocks) {
    foreach ($blocks as $block) {
        // Posts, patterns and pictures share one sequence, so a block's own `id` or `ids` can only mean this picture.
        if (names_picture($id, $stem, $block['attrs'] ?? [], 'picture') || is_in_blocks($id, $stem, $block['innerBlocks'])) {
            return true;
        }
    }
    return false;
}
