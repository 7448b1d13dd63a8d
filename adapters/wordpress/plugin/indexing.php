<?php
/** Whether search engines may list a post: true, false, or null if the post follows the site's default. */

namespace Remit;

defined('ABSPATH') || exit;

/** Holds the requested setting where the SEO plugin can store only its effect. */
const REQUESTED_INDEX = '_remit_requested_index';
const INDEX_WORDS = ['index' => true, 'noindex' => false, 'default' => null];
const INDEX_CODES = [
    'yoast' => ['1' => false, '2' => true],
    'seopress' => ['yes' => false],
    'seo-framework' => ['1' => false, '-1' => true],
    'slim-seo' => ['1' => false],
];
const AIOSEO_FLAGS = ['nofollow', 'noarchive', 'nosnippet', 'noimageindex', 'noodp', 'notranslate'];

function read_index($post_id) {
    $stored = stored_index($post_id);
    $word = read_text($post_id, REQUESTED_INDEX);
    if (!array_key_exists($word, INDEX_WORDS)) {
        return $stored;
    }
    // A person may have changed the setting since.
    $default = default_index($post_id);
    return ($stored ?? $default) === (INDEX_WORDS[$word] ?? $default) ? INDEX_WORDS[$word] : $stored;
}

function write_index($post_id, $index) {
    if (seo_plugin() === 'aioseo') {
        write_aioseo_index($post_id, $index);
    } elseif (isset(INDEX_CODES[seo_plugin()])) {
        $code = array_search($index, INDEX_CODES[seo_plugin()], true);
        write_stored($post_id, [storage_keys()['index'] => $code === false ? '' : $code]);
    } else {
        write_robots_flags($post_id, $index);
    }
    store($post_id, REQUESTED_INDEX, stored_index($post_id) === $index ? '' : array_search($index, INDEX_WORDS, true));
}

function default_index($post_id) {
    return site_defaults(get_post_type($post_id))['index'];
}

function stored_index($post_id) {
    if (seo_plugin() === 'aioseo') {
        $row = aioseo_row($post_id);
        return ($row->robots_default ?? true) ? null : empty($row->robots_noindex);
    }
    if (isset(INDEX_CODES[seo_plugin()])) {
        return INDEX_CODES[seo_plugin()][read_stored($post_id, storage_keys()['index'])] ?? null;
    }
    $flags = robots_flags($post_id);
    if (in_array('noindex', $flags, true)) {
        return false;
    }
    // A post with any flag of its own inherits none, not even noindex.
    return in_array('index', $flags, true) || ($flags && !default_index($post_id)) ? true : null;
}

function robots_flags($post_id) {
    $flags = get_post_meta($post_id, storage_keys()['index'], true);
    return is_array($flags) ? array_values($flags) : [];
}

/** A post's own list replaces the inherited one, so it must repeat flags such as nofollow. They keep their places. */
function write_robots_flags($post_id, $index) {
    $others = fn($flags) => array_values(array_diff($flags, ['index', 'noindex']));
    $inherited = seo_plugin() === 'rank-math' ? rank_math_robots(get_post_type($post_id)) : [];
    $before = robots_flags($post_id) ?: $inherited;
    $flags = $others($before);
    if ($index === null && !array_diff($flags, $inherited) && !array_diff($others($inherited), $flags)) {
        store($post_id, storage_keys()['index'], []);
        return;
    }
    $position = array_key_first(array_intersect($before, ['index', 'noindex'])) ?? 0;
    array_splice($flags, $position, 0, ($index ?? default_index($post_id)) ? 'index' : 'noindex');
    store($post_id, storage_keys()['index'], $flags);
}

/** As in Rank Math, a post either inherits all robots settings or none. */
function write_aioseo_index($post_id, $index) {
    $robots = aioseo_robots(get_post_type($post_id));
    $inherited = [
        'robots_max_snippet' => $robots['maxSnippet'] ?? null,
        'robots_max_videopreview' => $robots['maxVideoPreview'] ?? null,
        'robots_max_imagepreview' => $robots['maxImagePreview'] ?? 'large',
    ];
    foreach (AIOSEO_FLAGS as $flag) {
        $inherited["robots_$flag"] = !empty($robots[$flag]);
    }
    change_aioseo_row($post_id, function ($row) use ($post_id, $index, $inherited) {
        $has_own_settings = false;
        foreach ($inherited as $column => $value) {
            if ($row->robots_default ?? true) {
                $row->$column = $value;
            }
            $has_own_settings = $has_own_settings || $row->$column != $value;
        }
        $row->robots_default = $index === null && !$has_own_settings;
        $row->robots_noindex = !$row->robots_default && !($index ?? default_index($post_id));
    });
}
