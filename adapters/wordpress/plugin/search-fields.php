<?php
/**
 * The REST field remit_seo: a post's SEO title, description, keyphrase, canonical URL, indexing and social fields.
 *
 * The values are the SEO plugin's own, with their variables, so that writing back what was read restores the post.
 * A field that the site cannot store is absent. A write can name any of the others. It ignores the members `site`,
 * which holds the defaults, and `page`, which says what else decides this post's tags.
 */

namespace Remit;

defined('ABSPATH') || exit;

const EDITOR_FIELDS = ['canonical', 'index']; // SEO plugins hide these from Authors too
const READ_ONLY_MEMBERS = ['site' => true, 'page' => true];

function register_search_fields($type) {
    $had_description = false;
    register_rest_field($type, 'remit_seo', [
        'schema' => [
            'type' => 'object',
            'context' => ['edit'],
            'additionalProperties' => false,
            'properties' => [
                'title' => ['type' => 'string'],
                'description' => ['type' => 'string'],
                'keyphrase' => ['type' => 'string'],
                'canonical' => ['type' => 'string'],
                'index' => ['type' => ['boolean', 'null']],
                'social' => ['type' => 'object', 'additionalProperties' => ['type' => 'string']],
                'site' => ['type' => 'object'],
                'page' => ['type' => 'object'],
            ],
        ],
        'get_callback' => function ($row) use ($type) {
            $post_id = $row['id'] ?? get_the_ID();
            if (!current_user_can('edit_post', $post_id)) {
                return null;
            }
            return read_search_fields($post_id) + ['site' => site_facts($type), 'page' => page_facts($post_id)];
        },
        'update_callback' => function ($values, $post, $name, $request) use (&$had_description) {
            if (isset($values['description'])) {
                mark_own_description($post->ID, $values['description'], $had_description);
            }
            write_search_fields($post, $values, $request);
        },
    ]);
    // An error from update_callback would come after the post has been saved, and so after its meta has changed.
    add_filter("rest_pre_insert_$type", function ($post, $request) use ($type, &$had_description) {
        if (is_wp_error($post) || !isset($request['remit_seo'])) {
            return $post;
        }
        $had_description = read_text($post->ID ?? 0, OWN_DESCRIPTION) !== '';
        return search_fields_error($type, changed_search_fields($post->ID ?? 0, $request['remit_seo'])) ?? $post;
    }, 20, 2);
    add_action("rest_after_insert_$type", 'Remit\refresh_seo_cache', PHP_INT_MAX);
}

/** Return the names of the fields that this site can store. */
function search_field_names() {
    return array_merge(array_keys(storage_keys()), social_keys() ? ['social'] : []);
}

function read_search_fields($post_id) {
    $values = [];
    foreach (search_field_names() as $field) {
        $values[$field] = read_search_field($post_id, $field);
    }
    return $values;
}

function read_search_field($post_id, $field) {
    switch ($field) {
        case 'description':
            return is_own_description_used($post_id) ? own_description($post_id) : plugin_description($post_id);
        case 'index':
            return read_index($post_id);
        case 'social':
            return read_social($post_id);
        default:
            return read_stored($post_id, storage_keys()[$field]);
    }
}

function site_facts($type) {
    $others = !is_known_seo_plugin() && others_may_print_tags();
    return site_defaults($type) + ['others_may_print' => $others, 'sample_url' => $others ? sample_url($type) : ''];
}

function page_facts($post_id) {
    return [
        'title_frame' => title_frame($post_id),
        'covered_description' => is_own_description_used($post_id) ? plugin_description($post_id) : '',
        'description_is_hidden' => read_text($post_id, DESCRIPTION_IS_HIDDEN) !== '',
    ];
}

function plugin_description($post_id) {
    return is_known_seo_plugin() ? read_stored($post_id, storage_keys()['description']) : '';
}

/** Earlier versions of this plugin printed their copy beside all SEO plugins but two, and those pages keep it. */
function is_own_description_used($post_id) {
    if (read_text($post_id, OWN_DESCRIPTION) === '') {
        return false;
    }
    return !in_array(seo_plugin(), ['yoast', 'rank-math'], true) || plugin_description($post_id) === '';
}

/** Return Remit's own description as HTML. Yoast would remove anything that resembles a percent-encoded byte. */
function own_description($post_id) {
    $html = htmlspecialchars(read_text($post_id, OWN_DESCRIPTION), ENT_NOQUOTES, 'UTF-8');
    return seo_plugin() === 'yoast' ? preg_replace('/(?<!%)%(?=[0-9a-f]{2})/i', '&#037;', $html) : $html;
}

/** A field that the site cannot store counts as changed, so that it is refused. */
function changed_search_fields($post_id, $values) {
    $stored = read_search_fields($post_id);
    $differs = fn($value, $field) => !array_key_exists($field, $stored) || $value !== $stored[$field];
    return array_filter(array_diff_key($values, READ_ONLY_MEMBERS), $differs, ARRAY_FILTER_USE_BOTH);
}

function search_fields_error($type, $changes) {
    $fields = array_keys($changes);
    $social = $changes['social'] ?? [];
    $unsupported = array_merge(array_diff($fields, search_field_names()), array_keys(array_diff_key($social, social_keys())));
    if ($unsupported) {
        $message = "With this site's SEO plugin, Remit cannot set " . implode(' or ', $unsupported) . '.';
        return new \WP_Error('remit_seo_unsupported', $message, ['status' => 400]);
    }
    foreach ($social as $name => $value) {
        if (strpos($name, 'image') !== false && preg_match('~[\x00-\x1f<>"]~', $value)) {
            return new \WP_Error('remit_seo_unsupported', "The social field $name is not valid.", ['status' => 400]);
        }
    }
    $canonical = $changes['canonical'] ?? '';
    if ($canonical !== '' && !preg_match('~^(https?:/)?/[^\x00-\x20<>"]*\z~i', $canonical)) {
        return new \WP_Error('remit_invalid_canonical', 'The canonical URL is not a valid HTTP URL.', ['status' => 400]);
    }
    $restricted = array_intersect($fields, EDITOR_FIELDS);
    return $restricted ? require_editor($type, implode(' and ', $restricted)) : null;
}

function write_search_fields($post, $values, $request) {
    foreach (changed_search_fields($post->ID, $values) as $field => $value) {
        if ($field === 'index') {
            write_index($post->ID, $value);
        } elseif ($field === 'social') {
            write_social($post->ID, $value);
        } elseif ($field === 'description') {
            write_description($post, one_line($value), isset($request['meta'][OWN_DESCRIPTION]));
        } elseif ($field === 'canonical') {
            write_canonical($post->ID, $value);
        } else {
            write_stored($post->ID, [storage_keys()[$field] => one_line($value)]);
        }
    }
}

/** The URL has been validated. Yoast would respell its percent-encoding, and so store another than the approved one. */
function write_canonical($post_id, $url) {
    $key = storage_keys()['canonical'];
    $keep = fn() => $url;
    add_filter("wpseo_sanitize_post_meta_$key", $keep);
    write_stored($post_id, [$key => $url]);
    remove_filter("wpseo_sanitize_post_meta_$key", $keep);
}

/** A new description yields to one that someone else prints. One that replaces Remit's earlier text keeps its rank. */
function mark_own_description($post_id, $description, $had_description) {
    if ($description === '' || seo_plugin() !== '') {
        store($post_id, DESCRIPTION_YIELDS, '');
        store($post_id, DESCRIPTION_IS_HIDDEN, '');
    } elseif (!$had_description) {
        store($post_id, DESCRIPTION_YIELDS, '1');
    }
}

function write_description($post, $html, $keep_own) {
    if (!is_known_seo_plugin()) {
        store($post->ID, OWN_DESCRIPTION, decode($html));
        return;
    }
    $key = storage_keys()['description'];
    // remit-business-key.php adds this sanitizer, which would cut "%da" out of the variable %%date%%.
    remove_filter("sanitize_post_meta_{$key}_for_$post->post_type", 'sanitize_text_field');
    write_stored($post->ID, [$key => $html]);
    if (!$keep_own) {
        delete_post_meta($post->ID, OWN_DESCRIPTION);
    }
}

/** Remove tags and line breaks. Unlike sanitize_text_field, this keeps variables and percent-encoded URLs. */
function one_line($html) {
    return preg_replace('/[\r\n\t]+/', ' ', strip_tags(wp_pre_kses_less_than($html)));
}

/** Give the SEO plugin the descriptions that only Remit has, so that pages keep them without this plugin. */
function hand_over_descriptions() {
    global $wpdb;
    if (!is_known_seo_plugin()) {
        return;
    }
    $find = "SELECT post_id FROM $wpdb->postmeta WHERE meta_key = %s AND meta_value <> ''";
    foreach ($wpdb->get_col($wpdb->prepare($find, OWN_DESCRIPTION)) as $post_id) {
        if (plugin_description($post_id) === '') {
            write_stored($post_id, [storage_keys()['description'] => own_description($post_id)]);
        }
    }
}

/** When a person changes or removes the description in the SEO plugin, Remit's copy must not stay in its place. */
function before_description_is_saved($post_id, $new) {
    if (!remit_is_caller() && (string) $new !== plugin_description($post_id)) {
        delete_post_meta($post_id, OWN_DESCRIPTION);
    }
}

function before_meta_is_saved($post_id, $key, $value) {
    $in_meta = array_diff_key(SEO_PLUGINS, ['aioseo' => true, 'slim-seo' => true]);
    if ($key === SLIM_SEO_META && seo_plugin() === 'slim-seo') {
        before_description_is_saved($post_id, $value['description'] ?? '');
    } elseif (is_scalar($value) && $key === ($in_meta[seo_plugin()]['keys']['description'] ?? null)) {
        before_description_is_saved($post_id, $value);
    }
}

add_action('add_post_meta', 'Remit\before_meta_is_saved', 10, 3);
add_action('update_post_meta', fn($meta_id, $post_id, $key, $value) => before_meta_is_saved($post_id, $key, $value), 10, 4);
add_action('delete_post_meta', fn($meta_ids, $post_id, $key) => before_meta_is_saved($post_id, $key, ''), 10, 3);
add_filter('aioseo_save_post', function ($data, $row) {
    if (seo_plugin() === 'aioseo' && array_key_exists('description', $data)) {
        // Its form sends the post type's template for a post that has no description.
        $is_template = $data['description'] === site_defaults(get_post_type($row->post_id))['description_template'];
        before_description_is_saved($row->post_id, $is_template ? '' : $data['description']);
    }
    return $data;
}, 10, 2);
