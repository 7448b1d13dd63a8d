<?php
/** Reads and writes a post's values where the site's SEO plugin keeps them. seo-plugins.php has the keys. */

namespace Remit;

defined('ABSPATH') || exit;

const SLIM_SEO_META = 'slim_seo';
const AIOSEO_OWN_IMAGE_SOURCES = ['custom_image', 'custom']; // the other sources follow the article
const AIOSEO_IMAGE_SOURCES = ['og_image_type', 'twitter_image_type'];
const AIOSEO_IMAGES = ['og_image_custom_url' => 'og_image_type', 'twitter_image_custom_url' => 'twitter_image_type'];

/** Return the text that is stored under a key, which is empty if the post has none. */
function read_stored($post_id, $key) {
    if (seo_plugin() === 'aioseo') {
        $value = read_aioseo(aioseo_row($post_id), $key);
    } elseif (seo_plugin() === 'slim-seo') {
        $value = slim_seo_values($post_id)[$key] ?? '';
    } else {
        $value = get_post_meta($post_id, $key, true);
    }
    return is_scalar($value) ? (string) $value : '';
}

/** Store texts by their keys. An empty one is removed. */
function write_stored($post_id, $values) {
    if (seo_plugin() === 'aioseo') {
        write_aioseo($post_id, $values);
    } elseif (seo_plugin() === 'slim-seo') {
        store($post_id, SLIM_SEO_META, array_filter($values + slim_seo_values($post_id), fn($value) => $value !== ''));
    } else {
        foreach ($values as $key => $value) {
            store($post_id, $key, $value);
        }
    }
}

function slim_seo_values($post_id) {
    $values = get_post_meta($post_id, SLIM_SEO_META, true);
    return is_array($values) ? $values : [];
}

/** All in One SEO decodes a row each time it is asked, and a list needs many values of each. */
function aioseo_row($post_id, $reload = false) {
    static $rows = [];
    if ($reload || !isset($rows[$post_id])) {
        $rows[$post_id] = (AIOSEO_POST)::getPost($post_id);
    }
    return $rows[$post_id];
}

function change_aioseo_row($post_id, $change) {
    $row = aioseo_row($post_id, true);
    $change($row);
    $row->save();
    aioseo_row($post_id, true);
}

function read_aioseo($row, $key) {
    if ($key === 'keyphrases') {
        return $row->keyphrases->focus->keyphrase ?? '';
    }
    if (in_array($key, AIOSEO_IMAGE_SOURCES, true)) {
        return in_array($row->$key, AIOSEO_OWN_IMAGE_SOURCES, true) ? $row->$key : '';
    }
    // The URL stays in the row when an editor chooses another source.
    if (isset(AIOSEO_IMAGES[$key]) && $row->{AIOSEO_IMAGES[$key]} !== 'custom_image') {
        return '';
    }
    return $row->$key ?? '';
}

function write_aioseo($post_id, $values) {
    change_aioseo_row($post_id, function ($row) use ($values) {
        foreach ($values as $key => $value) {
            if ($key === 'keyphrases') {
                $row->keyphrases = (AIOSEO_POST)::getKeyphrasesDefaults($row->keyphrases);
                $row->keyphrases->focus->keyphrase = $value;
            } elseif ($value !== '') {
                $row->$key = $value;
            } else {
                $row->$key = in_array($key, AIOSEO_IMAGE_SOURCES, true) ? 'default' : null;
            }
        }
    });
    // It keeps a copy of the texts in post meta, for translation plugins.
    if (is_callable([AIOSEO_POST, 'updatePostMeta'])) {
        (AIOSEO_POST)::updatePostMeta($post_id, wp_slash($values));
    }
}

/** Without the cached URLs, All in One SEO finds the images when it prints the page. */
function forget_aioseo_images($post_id) {
    $row = aioseo_row($post_id, true);
    if (empty($row->og_image_url) && empty($row->twitter_image_url)) {
        return;
    }
    change_aioseo_row($post_id, function ($row) {
        $row->og_image_url = null;
        $row->twitter_image_url = null;
    });
}

/** Return the post's own social fields that are set. */
function read_social($post_id) {
    $values = array_map(fn($key) => read_stored($post_id, $key), social_keys());
    return array_filter($values, fn($value) => $value !== '');
}

/** Replace all of the post's own social fields. */
function write_social($post_id, $social) {
    $stored = read_social($post_id);
    $changes = [];
    foreach (social_keys() as $name => $key) {
        if (($social[$name] ?? '') !== ($stored[$name] ?? '')) {
            $changes[$key] = one_line($social[$name] ?? '');
        }
    }
    write_stored($post_id, $changes);
}
