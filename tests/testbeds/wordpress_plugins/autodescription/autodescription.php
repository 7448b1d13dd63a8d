<?php
/**
 * Plugin Name: Imitation of The SEO Framework
 *
 * It has no variables, adds the site's name to every title but that of the share card, and caches its sitemap.
 */

require_once __DIR__ . '/../imitation.php';

const THE_SEO_FRAMEWORK_VERSION = '5.1.5';

class SeoFrameworkImitation {
    /** The real one groups its methods, as in tsf()->title()->add_branding(). */
    function __call($group, $arguments) {
        return $this;
    }

    function get_option($name) {
        return null;
    }

    function is_post_type_robots_set($flag, $type) {
        return false;
    }

    function use_branding($arguments) {
        return true;
    }

    function add_branding($title) {
        return "$title - " . get_bloginfo('name');
    }

    function refresh_sitemaps() {
        delete_option('tsf_imitation_sitemap');
    }
}

function tsf() {
    return new SeoFrameworkImitation();
}

imitation_sitemap('/sitemap.xml', fn($post) => $post->_genesis_noindex !== '1', 'tsf_imitation_sitemap');
imitation_print_head(fn($post) => imitation_head(
    tsf()->add_branding($post->_genesis_title ?: $post->post_title),
    $post->_genesis_description ?: imitation_render('%excerpt%', $post, '%'),
    $post->_genesis_noindex === '1' ? ['noindex'] : [],
    $post->_genesis_canonical_uri ?: get_permalink($post),
    $post->_social_image_url ?: get_the_post_thumbnail_url($post, 'full'),
    $post->_open_graph_title ?: $post->_genesis_title ?: $post->post_title,
    $post->_open_graph_description,
));
