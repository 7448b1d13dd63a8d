<?php
/**
 * Keeps the pictures that Remit uploads out of everything that visitors can list, until something public uses them.
 *
 * The files are not moved, so their URLs work for anyone who knows them. A waiting picture has two meta rows: WAITING,
 * and one whose key is made of the file's name. Keys are indexed, so a save finds a picture by its URL without a scan.
 */

namespace Remit;

defined('ABSPATH') || exit;

const WAITING = '_remit_waiting';
const UPLOAD_SLUG = '/^remit-[a-z2-7]{16,52}-[0-9a-f]{16}/';
const SITE_PART_TYPES = ['wp_block', 'wp_navigation', 'wp_template', 'wp_template_part'];
const PICTURE_BLOCKS = ['core/cover', 'core/file', 'core/gallery', 'core/image', 'core/media-text'];
const PICTURE_ID_KEYS = ['_thumbnail_id', '_product_image_gallery'];

add_action('add_attachment', function ($id) {
    if (preg_match(UPLOAD_SLUG, get_post_field('post_name', $id))) {
        add_post_meta($id, WAITING, '1', true);
        add_post_meta($id, waiting_file_key((string) get_attached_file($id, true)), '1', true);
    }
}, 0);

add_action('rest_api_init', function () {
    register_rest_field('attachment', 'remit_waiting', [
        'get_callback' => fn($item) => is_waiting($item['id'] ?? 0),
        'schema' => ['type' => 'boolean', 'context' => ['edit'], 'readonly' => true],
    ]);
});

/** Return the part of a file's name that every size and format of the picture has. */
function file_stem($path) {
    return preg_replace('/(?:-\d+x\d+|-scaled|-rotated|-e\d{10,})*(?:\.\w+)+$/', '', wp_basename($path));
}

function waiting_file_key($path) {
    return WAITING . '_' . md5(file_stem($path));
}

function is_waiting($id) {
    return $id && get_post_type($id) === 'attachment' && get_post_meta($id, WAITING, true) !== '';
}

/** Backups and other jobs run without a user, and must find every file. */
function is_visitor() {
    return !current_user_can('edit_posts') && !wp_doing_cron() && PHP_SAPI !== 'cli';
}

function is_hidden_picture($id) {
    if (!is_waiting($id) || !is_visitor()) {
        return false;
    }
    // The request that publishes a post may not have reached its hooks yet, or may have been killed before them.
    if (is_public_cover($id)) {
        release_pictures([$id]);
        return false;
    }
    return true;
}

function is_public_cover($id) {
    global $wpdb;
    $find = "SELECT post_id FROM $wpdb->postmeta WHERE meta_key = '_thumbnail_id' AND meta_value = %s";
    return (bool) array_filter($wpdb->get_col($wpdb->prepare($find, $id)), 'Remit\is_shown_to_visitors');
}

// Hiding

function may_show_files_to_visitor($query) {
    $types = array_filter((array) $query->get('post_type'));
    $may_have_files = !$types || array_intersect($types, ['any', 'attachment']) || $query->is_singular();
    return $may_have_files && did_action('init') && is_visitor();
}

add_filter('posts_where', function ($where, $query) {
    global $wpdb;
    if (!may_show_files_to_visitor($query)) {
        return $where;
    }
    return "$where AND ($wpdb->posts.post_type <> 'attachment' OR NOT EXISTS (SELECT 1 FROM $wpdb->postmeta remit_mark"
        . " WHERE remit_mark.post_id = $wpdb->posts.ID AND remit_mark.meta_key = '" . WAITING . "'))";
}, 10, 2);

// get_posts() and get_children() skip that filter. A theme's links to the next and the previous image use them.
add_action('pre_get_posts', function ($query) {
    if ($query->get('suppress_filters') && may_show_files_to_visitor($query)) {
        $unmarked = ['key' => WAITING, 'compare' => 'NOT EXISTS'];
        $query->set('meta_query', array_values(array_filter([$query->get('meta_query'), $unmarked])));
    }
}, PHP_INT_MAX);

// Without a result, WordPress would still redirect to the picture that was asked for, or name it in a feed's title.
add_action('wp', function () {
    global $wp_query;
    if (is_admin() || $wp_query->posts) {
        return;
    }
    $ids = array_map('get_query_var', ['p', 'page_id', 'attachment_id']);
    if ($wp_query->queried_object instanceof \WP_Post) {
        $ids[] = $wp_query->queried_object->ID;
    }
    if (array_filter($ids, 'Remit\is_hidden_picture')) {
        $wp_query->init();
        $wp_query->parse_query(['error' => '404']);
        $wp_query->posts = [];
        remove_action('template_redirect', 'redirect_canonical');
        status_header(404);
        nocache_headers();
    }
}, 0);

add_filter('rest_request_before_callbacks', function ($response, $handler, $request) {
    $controller = is_array($handler['callback']) ? $handler['callback'][0] : null;
    if ($controller instanceof \WP_REST_Attachments_Controller && is_hidden_picture((int) $request['id'])) {
        return new \WP_Error('rest_post_invalid_id', __('Invalid post ID.'), ['status' => 404]);
    }
    return $response;
}, 10, 3);

add_filter('oembed_request_post_id', fn($id) => is_hidden_picture($id) ? 0 : $id);

// The response to a comment would redirect to the picture's page.
foreach (['comments_open', 'pings_open'] as $remit_hook) {
    add_filter($remit_hook, fn($is_open, $id) => $is_open && !is_hidden_picture($id), 10, 2);
}

add_filter('graphql_data_is_private', function ($is_private, $model, $data) {
    return $is_private || ($data instanceof \WP_Post && is_hidden_picture($data->ID));
}, 10, 3);

// Releasing

add_action('transition_post_status', fn($new, $old, $post) => release_pictures_of($post), 0, 3);
add_action('wp_after_insert_post', fn($id, $post) => release_pictures_of($post), 0, 2); // after the fields are saved

foreach (['added_post_meta', 'updated_post_meta'] as $remit_hook) {
    add_action($remit_hook, function ($meta_id, $post_id, $key, $value) {
        if (in_array($key, PICTURE_ID_KEYS, true) && is_shown_to_visitors($post_id)) {
            release_pictures(wp_parse_id_list($value));
        }
    }, 0, 4);
}

add_action('added_option', 'Remit\release_pictures_of_option', 10, 2);
add_action('updated_option', fn($name, $old, $value) => release_pictures_of_option($name, $value), 10, 3);

function is_shown_to_visitors($post) {
    if (in_array(get_post_type($post), SITE_PART_TYPES, true)) {
        return get_post_status($post) === 'publish';
    }
    return get_post_type($post) !== 'attachment' && is_post_publicly_viewable($post);
}

function release_pictures_of($post) {
    if (!is_shown_to_visitors($post)) {
        return;
    }
    $text = "$post->post_content $post->post_excerpt";
    $ids = array_merge(picture_ids_in_blocks(parse_blocks($post->post_content)), picture_ids_in_galleries($post));
    $meta = get_post_meta($post->ID);
    foreach ($meta as $key => $values) {
        $text .= ' ' . implode(' ', $values);
        if (in_array($key, PICTURE_ID_KEYS, true) || is_acf_picture($meta["_$key"][0] ?? '')) {
            $ids = array_merge($ids, wp_parse_id_list(maybe_unserialize($values[0])));
        }
    }
    release_pictures($ids, $text);
}

function release_pictures_of_option($name, $value) {
    if ($name === 'site_logo' || $name === 'site_icon') {
        release_pictures([$value]);
    } elseif (is_array($value) && preg_match('/^(?:theme_mods|widget)_/', $name)) {
        release_pictures([$value['custom_logo'] ?? 0], serialize($value));
    }
}

function is_acf_picture($field_key) {
    $field = strpos((string) $field_key, 'field_') === 0 && function_exists('acf_get_field') ? acf_get_field($field_key) : [];
    return in_array($field['type'] ?? '', ['file', 'gallery', 'image'], true);
}

function picture_ids_in_blocks($blocks) {
    $ids = [];
    foreach ($blocks as $block) {
        foreach (in_array($block['blockName'], PICTURE_BLOCKS, true) ? ['id', 'ids', 'mediaId'] : [] as $name) {
            $ids = array_merge($ids, (array) ($block['attrs'][$name] ?? []));
        }
        $ids = array_merge($ids, picture_ids_in_blocks($block['innerBlocks']));
    }
    return $ids;
}

/** A gallery without a list shows the pictures that are attached to a post. */
function picture_ids_in_galleries($post) {
    global $wpdb;
    $ids = [];
    preg_match_all('/' . get_shortcode_regex(['gallery']) . '/', $post->post_content, $galleries, PREG_SET_ORDER);
    foreach ($galleries as $gallery) {
        $settings = (array) shortcode_parse_atts($gallery[3]);
        $listed = wp_parse_id_list($settings['ids'] ?? $settings['include'] ?? '');
        $parent = (int) ($settings['id'] ?? $post->ID);
        if (!$listed && $parent) {
            $listed = $wpdb->get_col("SELECT ID FROM $wpdb->posts WHERE post_parent = $parent AND post_type = 'attachment'");
        }
        $ids = array_merge($ids, $listed);
    }
    return $ids;
}

/** Remove the marks of these pictures, and of those that the text names by their class or their file. */
function release_pictures($ids, $text = '') {
    global $wpdb;
    preg_match_all('/\bwp-image-(\d+)/', $text, $classes);
    preg_match_all('~/([\w-]++\.(?:png|jpe?g|gif|webp|avif))\b~i', $text, $files);
    $ids = array_filter(wp_parse_id_list(array_merge(array_filter($ids, 'is_scalar'), $classes[1])));
    if ($files[1]) {
        $keys = "'" . implode("','", array_map('Remit\waiting_file_key', array_unique($files[1]))) . "'";
        $ids = array_merge($ids, $wpdb->get_col("SELECT post_id FROM $wpdb->postmeta WHERE meta_key IN ($keys)"));
    }
    if ($ids) {
        $condition = 'post_id IN (' . implode(',', array_map('intval', $ids)) . ')';
        $marked = $wpdb->get_col("SELECT post_id FROM $wpdb->postmeta WHERE $condition AND meta_key = '" . WAITING . "'");
        array_map('Remit\make_picture_public', $marked);
        delete_waiting_marks($condition);
    }
}

/** Remit also hides a picture by WordPress's own means: it is private, or attached to the waiting draft. */
function make_picture_public($id) {
    global $wpdb;
    $picture = get_post($id);
    if (!$picture) {
        return;
    }
    $changes = $picture->post_status === 'private' ? ['post_status' => 'inherit'] : [];
    if ($picture->post_parent && !is_shown_to_visitors($picture->post_parent)) {
        $changes['post_parent'] = 0;
    }
    if ($changes) {
        $wpdb->update($wpdb->posts, $changes, ['ID' => $picture->ID]);
        clean_post_cache($picture);
    }
}

function delete_waiting_marks($condition = 'TRUE') {
    global $wpdb;
    $find = "SELECT meta_id FROM $wpdb->postmeta WHERE $condition AND meta_key LIKE %s";
    foreach ($wpdb->get_col($wpdb->prepare($find, $wpdb->esc_like(WAITING) . '%')) as $meta_id) {
        delete_metadata_by_mid('post', $meta_id);
    }
}
