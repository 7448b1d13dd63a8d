<?php
/** Plugin Name: Tiny SEO (a plugin that Remit does not know, and that prints only what an editor has set) */

add_action('template_redirect', function () {
    if (!is_singular()) {
        return;
    }
    $post = get_queried_object();
    add_filter('pre_get_document_title', fn($title) => esc_html($post->tiny_title) ?: $title);
    add_filter('wp_robots', fn($robots) => $post->tiny_noindex ? wp_robots_no_robots($robots) : $robots);
    add_action('wp_head', function () use ($post) {
        $tags = [
            'name="description"' => $post->tiny_description,
            'property="og:title"' => $post->tiny_card_title ?: $post->post_title,
            'property="og:image"' => $post->tiny_card_image,
        ];
        foreach (array_filter($tags) as $name => $value) {
            printf("<meta %s content=\"%s\">\n", $name, esc_attr($value));
        }
    });
});
