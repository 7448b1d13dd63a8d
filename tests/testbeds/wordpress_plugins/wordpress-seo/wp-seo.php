<?php
/**
 * Plugin Name: Imitation of Yoast SEO
 *
 * The head comes from a cache. It is built when a post's row is saved, which is before its terms and image are, and at
 * the end of a request that changed one of Yoast's fields. Only posts have such fields in the REST API.
 */

require_once __DIR__ . '/../imitation.php';

const WPSEO_VERSION = '28.3';

class WPSEO_Options {
    static function get($name) {
        return str_starts_with($name, 'title-') ? '%%title%% %%page%% %%sep%% %%sitename%%' : '';
    }
}

class YoastImitation {
    function get($class) {
        return $this;
    }

    function build_indexable($id) {
        $cached = ['url' => get_permalink($id), 'image' => get_the_post_thumbnail_url($id, 'full')];
        $social = ['opengraph-title', 'opengraph-description', 'opengraph-image'];
        foreach (['title', 'metadesc', 'canonical', 'meta-robots-noindex', 'meta-robots-nofollow', ...$social] as $name) {
            $cached[$name] = get_post_meta($id, "_yoast_wpseo_$name", true);
        }
        update_option("yoast_imitation_$id", $cached, false);
        return $cached;
    }

    static function head($post) {
        $cached = get_option("yoast_imitation_$post->ID") ?: (new self())->build_indexable($post->ID);
        $flags = ['noindex' => $cached['meta-robots-noindex'] === '1', 'nofollow' => $cached['meta-robots-nofollow']];
        return imitation_head(
            wpseo_replace_vars($cached['title'] ?: WPSEO_Options::get("title-$post->post_type"), $post),
            wpseo_replace_vars($cached['metadesc'], $post),
            array_keys(array_filter($flags)),
            urldecode($cached['canonical'] ?: $cached['url']),
            $cached['opengraph-image'] ?: $cached['image'],
            wpseo_replace_vars($cached['opengraph-title'], $post),
            wpseo_replace_vars($cached['opengraph-description'], $post),
        );
    }
}

function YoastSEO() {
    return (object) ['classes' => new YoastImitation()];
}

function wpseo_replace_vars($template, $post) {
    return imitation_render($template, $post, '%%');
}

foreach (['title', 'metadesc', 'focuskw'] as $name) {
    $clean = fn($text) => wp_strip_all_tags(wp_pre_kses_less_than(preg_replace('/(?<=[^%])%[0-9a-f]{2}/i', '', $text)), true);
    register_meta('post', "_yoast_wpseo_$name", ['sanitize_callback' => $clean]);
    register_post_meta('post', "_yoast_wpseo_$name", [
        'single' => true,
        'show_in_rest' => ['schema' => ['context' => ['edit']]],
        'sanitize_callback' => $clean,
        'auth_callback' => '__return_true',
    ]);
}

register_meta('post', '_yoast_wpseo_canonical', ['sanitize_callback' => function ($url, $key) {
    $respelled = preg_replace_callback('/%[0-9A-F]{2}/', fn($found) => strtolower($found[0]), $url);
    return apply_filters("wpseo_sanitize_post_meta_$key", $respelled);
}]);

add_filter('update_post_metadata', function ($handled, $id, $key, $value) {
    if ($value !== '' || !str_starts_with($key, '_yoast_wpseo_')) {
        return $handled;
    }
    delete_post_meta($id, $key);
    return true;
}, 10, 4);

add_action('wp_insert_post', [new YoastImitation(), 'build_indexable'], PHP_INT_MAX);
foreach (['added', 'updated', 'deleted'] as $change) {
    add_action("{$change}_post_meta", function ($meta_id, $id, $key) {
        if (str_starts_with($key, '_yoast_wpseo_')) {
            register_shutdown_function([new YoastImitation(), 'build_indexable'], $id);
        }
    }, 10, 3);
}

add_action('rest_api_init', fn() => register_rest_field(get_post_types(['public' => true]), 'yoast_head_json', [
    'get_callback' => fn($row) => YoastImitation::head(get_post($row['id'])),
]));
imitation_namespace('yoast/v1');
imitation_sitemap('/post-sitemap.xml', fn($post) => $post->{'_yoast_wpseo_meta-robots-noindex'} !== '1');
imitation_print_head('YoastImitation::head');
