<?php
/**
 * Plugin Name: Imitation of Rank Math
 *
 * It has no fields on a post's own route. A post without a description gets its excerpt, and one without robots flags
 * gets the site's. It caches only its sitemap, and a request to the REST API does not clear that.
 */

namespace RankMath;

require_once __DIR__ . '/../imitation.php';

define('RANK_MATH_VERSION', '1.0.273');

class Helper {
    static function is_invalid_registration() {
        return false;
    }

    static function get_settings($name) {
        if ($name === 'titles.robots_global') {
            return get_option('rank-math-options-titles')['robots_global'] ?? ['index'];
        }
        $by_last_word = ['title' => '%title% %sep% %sitename%', 'description' => '%excerpt%', 'separator' => '-'];
        return $by_last_word[substr(strrchr($name, '_'), 1)] ?? false;
    }
}

class SitemapCache {
    static function clear($types) {}

    static function clear_queued() {
        delete_option('rank_math_imitation_sitemap');
    }
}

class_alias(SitemapCache::class, 'RankMath\Sitemap\Cache_Watcher');
imitation_sitemap('/post-sitemap.xml', fn($post) => !in_array('noindex', $post->rank_math_robots ?: []), 'rank_math_imitation_sitemap');
imitation_namespace('rankmath/v1');
imitation_print_head(fn($post) => imitation_head(
    imitation_render($post->rank_math_title ?: Helper::get_settings('titles.pt_post_title'), $post, '%'),
    imitation_render($post->rank_math_description ?: Helper::get_settings('titles.pt_post_description'), $post, '%'),
    $post->rank_math_robots ?: Helper::get_settings('titles.robots_global'),
    $post->rank_math_canonical_url ?: get_permalink($post),
    $post->rank_math_facebook_image ?: get_the_post_thumbnail_url($post, 'full'),
    imitation_render($post->rank_math_facebook_title, $post, '%'),
    imitation_render($post->rank_math_facebook_description, $post, '%'),
));

// From WordPress 6.9 on, the real plugin offers this as an ability.
add_action('rest_api_init', fn() => register_rest_route('wp-abilities/v1', '/abilities/rank-math/get-post-seo-meta/run', [
    'permission_callback' => fn() => current_user_can('edit_posts'),
    'callback' => function ($request) {
        $post = get_post((int) $request['input']['post_id']);
        $text = fn($name) => imitation_render($post->{"rank_math_$name"} ?: Helper::get_settings("titles.pt_post_$name"), $post, '%');
        return [
            'title' => $text('title'),
            'description' => $text('description'),
            'focus_keyword' => $post->rank_math_focus_keyword,
            'robots' => $post->rank_math_robots ?: ['index'],
            'canonical' => $post->rank_math_canonical_url ?: get_permalink($post),
        ];
    },
]));
