<?php
/** Prints a post's search appearance where no SEO plugin does. */

namespace Remit;

defined('ABSPATH') || exit;

const DESCRIPTION_YIELDS = '_remit_description_yields'; // descriptions from earlier versions of this plugin lack it
const DESCRIPTION_IS_HIDDEN = '_remit_description_is_hidden';
const SAMPLES_MAX = 50;
/** The hooks that print or change a tag, and those from which a plugin adds such a hook. */
const HEAD_HOOKS = [
    'wp', 'template_redirect', 'template_include', 'get_header', 'wp_head',
    'pre_get_document_title', 'document_title_parts', 'document_title', 'wp_robots', 'get_canonical_url',
];

/** Return the ID of the post or page that is being shown, or 0 on an archive. */
function shown_post_id() {
    $shown = get_queried_object();
    return $shown instanceof \WP_Post && !is_404() ? $shown->ID : 0;
}

/** Whether Remit's description gives way to one that the theme or an unknown plugin prints. */
function description_yields($post_id) {
    return seo_plugin() === '' && read_text($post_id, DESCRIPTION_YIELDS) !== '';
}

// remit-business-key.php prints the description of posts and pages, and removes all others. It passes one argument.
add_filter('remit_print_description', function ($print, $can_yield = false) {
    $post_id = shown_post_id();
    return $print && is_own_description_used($post_id) && ($can_yield || !description_yields($post_id));
}, 10, 2);

// This covers a description that yields, custom types and the blog's page.
add_action('template_redirect', function () {
    $post_id = shown_post_id();
    $yields = description_yields($post_id);
    $description = is_singular(REMIT_POST_TYPES) && !$yields ? '' : read_text($post_id, OWN_DESCRIPTION);
    if ($description === '' || is_feed() || !apply_filters('remit_print_description', true, true)) {
        return;
    }
    $tag = '<meta name="description" content="' . htmlspecialchars($description, ENT_QUOTES, 'UTF-8') . '">';
    add_action('wp_head', fn() => print("$tag\n"), 1);
    ob_start(fn($page) => $yields ? without_second_description($page, $tag, $post_id) : remit_keep_one_description($page, $tag));
}, PHP_INT_MAX);

/** Remove Remit's tag if the page has another description, and note that for lists, which fetch no pages. */
function without_second_description($page, $tag, $post_id) {
    $position = strpos($page, $tag);
    if ($position === false) {
        return $page;
    }
    $without = substr_replace($page, '', $position, strlen($tag));
    $filled = preg_replace('~<meta\s[^>]*\bcontent\s*=\s*(["\'])\s*\1[^>]*>~i', '', $without) ?? $without;
    $has_other = remit_keep_one_description($filled, '') !== $filled;
    if ($has_other !== (read_text($post_id, DESCRIPTION_IS_HIDDEN) !== '')) {
        store($post_id, DESCRIPTION_IS_HIDDEN, $has_other ? '1' : '');
    }
    return $has_other ? $without : remit_keep_one_description($page, $tag);
}

/** Whether any code but WordPress and Remit takes part in a page's head. Only the page shows what it prints. */
function others_may_print_tags() {
    static $found;
    // A classic theme writes the head itself.
    return $found ??= !function_exists('wp_is_block_theme') || !wp_is_block_theme() || has_foreign_callback();
}

function has_foreign_callback() {
    global $wp_filter;
    foreach (HEAD_HOOKS as $hook) {
        foreach (array_merge([], ...($wp_filter[$hook]->callbacks ?? [])) as $callback) {
            if (!is_wordpress_or_remit($callback['function'])) {
                return true;
            }
        }
    }
    return false;
}

function is_wordpress_or_remit($callback) {
    if (!is_callable($callback)) {
        return false;
    }
    $file_of = fn($each) => (string) (new \ReflectionFunction(\Closure::fromCallable($each)))->getFileName();
    $file = $file_of($callback);
    $folders = [dirname($file_of('add_filter')), __DIR__];
    $is_inside = fn($folder) => strpos($file, $folder . DIRECTORY_SEPARATOR) === 0;
    return $file === $file_of('remit_lock') || array_filter($folders, $is_inside);
}

/** Return the URL of a recent post that shows what the site prints for a post without a description from Remit. */
function sample_url($type) {
    static $by_type = [];
    if (isset($by_type[$type])) {
        return $by_type[$type];
    }
    $by_type[$type] = '';
    foreach (get_posts(['post_type' => $type, 'numberposts' => SAMPLES_MAX, 'has_password' => false]) as $post) {
        if (read_text($post->ID, OWN_DESCRIPTION) === '' || read_text($post->ID, DESCRIPTION_IS_HIDDEN) !== '') {
            return $by_type[$type] = get_permalink($post);
        }
        if (description_yields($post->ID)) {
            break; // its page had no other description
        }
    }
    return '';
}

add_action('init', function () {
    if (seo_plugin() !== '') {
        return;
    }
    add_filter('pre_get_document_title', function ($title) {
        $own = read_text(shown_post_id(), OWN_KEYS['title']);
        return $own === '' ? $title : esc_html($own);
    }, 20);

    add_filter('get_canonical_url', fn($url, $post) => esc_url_raw(read_text($post->ID, OWN_KEYS['canonical'])) ?: $url, 20, 2);

    add_filter('wp_robots', fn($robots) => read_index(shown_post_id()) === false ? wp_robots_no_robots($robots) : $robots);

    add_filter('wp_sitemaps_posts_query_args', function ($query) {
        $query['meta_query'][] = [
            'relation' => 'OR',
            ['key' => OWN_KEYS['index'], 'compare' => 'NOT EXISTS'],
            ['key' => OWN_KEYS['index'], 'compare' => 'NOT LIKE', 'value' => 'noindex'],
        ];
        return $query;
    });
});
