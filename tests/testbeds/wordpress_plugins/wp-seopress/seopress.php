<?php
/**
 * Plugin Name: Imitation of SEOPress
 *
 * The title and description are on a post's own route. A post can have noindex, but cannot override that of its type.
 */

require_once __DIR__ . '/../imitation.php';

const SEOPRESS_VERSION = '9.7.4';

function seopress_get_toggle_option($feature) {
    return '1';
}

function seopress_has_noindex($post) {
    $of_type = get_option('seopress_titles_option_name')['seopress_titles_single_titles'][$post->post_type] ?? [];
    return $post->_seopress_robots_index === 'yes' || !empty($of_type['noindex']);
}

add_filter('default_option_seopress_titles_option_name', fn() => [
    'seopress_titles_single_titles' => array_fill_keys(['post', 'page'], ['title' => '%%post_title%% %%sep%% %%sitetitle%%']),
]);

foreach (['_seopress_titles_title', '_seopress_titles_desc'] as $key) {
    register_post_meta('', $key, ['single' => true, 'show_in_rest' => true, 'auth_callback' => '__return_true']);
}

imitation_namespace('seopress/v1');
imitation_sitemap('/post-sitemap1.xml', fn($post) => !seopress_has_noindex($post));
imitation_print_head(function ($post) {
    $text = fn($template) => imitation_render(strtr($template, ['%post_' => '%', 'sitetitle' => 'sitename']), $post, '%%');
    return imitation_head(
        $text($post->_seopress_titles_title ?: '%%post_title%% %%sep%% %%sitetitle%%'),
        $text($post->_seopress_titles_desc ?: '%%post_excerpt%%'),
        seopress_has_noindex($post) ? ['noindex'] : [],
        $post->_seopress_robots_canonical ?: get_permalink($post),
        $post->_seopress_social_fb_img ?: get_the_post_thumbnail_url($post, 'full'),
        $text($post->_seopress_social_fb_title),
        $text($post->_seopress_social_fb_desc),
    );
});
