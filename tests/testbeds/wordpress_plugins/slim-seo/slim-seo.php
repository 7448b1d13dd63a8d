<?php
/**
 * Plugin Name: Imitation of Slim SEO
 *
 * All values of a post are in one meta value. Its share card can have its own picture, but no texts.
 */

require_once __DIR__ . '/../imitation.php';

const SLIM_SEO_VER = '4.9.9';

imitation_namespace('slim-seo');
imitation_sitemap('/sitemap-post-type-post.xml', fn($post) => empty($post->slim_seo['noindex']));
imitation_print_head(function ($post) {
    $values = $post->slim_seo ?: [];
    $names = ['{{ post.title }}' => '%title%', '{{ site.title }}' => '%sitename%', '{{ sep }}' => '%sep%'];
    $text = fn($template) => imitation_render(strtr($template, $names), $post, '%');
    return imitation_head(
        $text($values['title'] ?? '%title% %sep% %sitename%'),
        $text($values['description'] ?? '%excerpt%'),
        empty($values['noindex']) ? [] : ['noindex'],
        $values['canonical'] ?? get_permalink($post),
        $values['facebook_image'] ?? get_the_post_thumbnail_url($post, 'full'),
    );
});
