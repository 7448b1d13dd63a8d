<?php
/** The SEO plugins that Remit knows: where each stores a post's values, its defaults, and its caches. */

namespace Remit;

defined('ABSPATH') || exit;

const OWN_DESCRIPTION = '_remit_description'; // plain text, whereas all other texts are stored as HTML
const OWN_KEYS = [
    'title' => '_remit_title',
    'description' => OWN_DESCRIPTION,
    'keyphrase' => '_remit_keyphrase',
    'canonical' => '_remit_canonical',
    'index' => '_remit_robots',
];

/**
 * A key is a meta key, except in All in One SEO (a column of its table) and Slim SEO (a member of one meta value).
 * `social` has the fields that give a post its own share card. A plugin cannot store a field that is not listed.
 */
const SEO_PLUGINS = [
    'yoast' => [
        'version' => 'WPSEO_VERSION',
        'keys' => [
            'title' => '_yoast_wpseo_title',
            'description' => '_yoast_wpseo_metadesc',
            'keyphrase' => '_yoast_wpseo_focuskw',
            'canonical' => '_yoast_wpseo_canonical',
            'index' => '_yoast_wpseo_meta-robots-noindex',
        ],
        'social' => [
            'title' => '_yoast_wpseo_opengraph-title',
            'description' => '_yoast_wpseo_opengraph-description',
            'image' => '_yoast_wpseo_opengraph-image',
            'image_id' => '_yoast_wpseo_opengraph-image-id',
            'x_title' => '_yoast_wpseo_twitter-title',
            'x_description' => '_yoast_wpseo_twitter-description',
            'x_image' => '_yoast_wpseo_twitter-image',
            'x_image_id' => '_yoast_wpseo_twitter-image-id',
        ],
    ],
    'rank-math' => [
        'version' => 'RANK_MATH_VERSION',
        'keys' => [
            'title' => 'rank_math_title',
            'description' => 'rank_math_description',
            'keyphrase' => 'rank_math_focus_keyword',
            'canonical' => 'rank_math_canonical_url',
            'index' => 'rank_math_robots',
        ],
        'social' => [
            'title' => 'rank_math_facebook_title',
            'description' => 'rank_math_facebook_description',
            'image' => 'rank_math_facebook_image',
            'image_id' => 'rank_math_facebook_image_id',
            'x_title' => 'rank_math_twitter_title',
            'x_description' => 'rank_math_twitter_description',
            'x_image' => 'rank_math_twitter_image',
            'x_image_id' => 'rank_math_twitter_image_id',
        ],
    ],
    'aioseo' => [
        'version' => 'AIOSEO_VERSION',
        'keys' => [
            'title' => 'title',
            'description' => 'description',
            'keyphrase' => 'keyphrases',
            'canonical' => 'canonical_url',
            'index' => 'robots_noindex',
        ],
        'social' => [
            'title' => 'og_title',
            'description' => 'og_description',
            'image' => 'og_image_custom_url',
            'image_source' => 'og_image_type',
            'x_title' => 'twitter_title',
            'x_description' => 'twitter_description',
            'x_image' => 'twitter_image_custom_url',
            'x_image_source' => 'twitter_image_type',
        ],
    ],
    'seopress' => [
        'version' => 'SEOPRESS_VERSION',
        'keys' => [
            'title' => '_seopress_titles_title',
            'description' => '_seopress_titles_desc',
            'keyphrase' => '_seopress_analysis_target_kw',
            'canonical' => '_seopress_robots_canonical',
            'index' => '_seopress_robots_index',
        ],
        'social' => [
            'title' => '_seopress_social_fb_title',
            'description' => '_seopress_social_fb_desc',
            'image' => '_seopress_social_fb_img',
            'image_id' => '_seopress_social_fb_img_attachment_id',
            'image_width' => '_seopress_social_fb_img_width',
            'image_height' => '_seopress_social_fb_img_height',
            'x_title' => '_seopress_social_twitter_title',
            'x_description' => '_seopress_social_twitter_desc',
            'x_image' => '_seopress_social_twitter_img',
            'x_image_id' => '_seopress_social_twitter_img_attachment_id',
            'x_image_width' => '_seopress_social_twitter_img_width',
            'x_image_height' => '_seopress_social_twitter_img_height',
        ],
    ],
    'seo-framework' => [
        'version' => 'THE_SEO_FRAMEWORK_VERSION',
        'keys' => [
            'title' => '_genesis_title',
            'description' => '_genesis_description',
            'canonical' => '_genesis_canonical_uri',
            'index' => '_genesis_noindex',
        ],
        'social' => [
            'title' => '_open_graph_title',
            'description' => '_open_graph_description',
            'image' => '_social_image_url',
            'image_id' => '_social_image_id',
            'x_title' => '_twitter_title',
            'x_description' => '_twitter_description',
        ],
    ],
    'slim-seo' => [
        'version' => 'SLIM_SEO_VER',
        'keys' => ['title' => 'title', 'description' => 'description', 'canonical' => 'canonical', 'index' => 'noindex'],
        'social' => ['image' => 'facebook_image', 'x_image' => 'twitter_image'],
    ],
];
const YOAST_WATCHER = 'Yoast\WP\SEO\Integrations\Watchers\Indexable_Post_Watcher';
const AIOSEO_POST = 'AIOSEO\Plugin\Common\Models\Post';

/** Return the plugin that prints the site's head: a key of SEO_PLUGINS, 'other' for too old a version, or '' for none. */
function seo_plugin() {
    if (defined('WPSEO_VERSION') && function_exists('YoastSEO')) {
        return 'yoast';
    }
    // Rank Math prints nothing until its account setup has been completed or skipped.
    if (is_callable('RankMath\Helper::is_invalid_registration') && !\RankMath\Helper::is_invalid_registration()) {
        return 'rank-math';
    }
    if (defined('AIOSEO_VERSION')) {
        return is_callable([AIOSEO_POST, 'getPost']) ? 'aioseo' : 'other';
    }
    if (function_exists('seopress_get_toggle_option') && seopress_get_toggle_option('titles') == '1') {
        return 'seopress';
    }
    if (defined('THE_SEO_FRAMEWORK_VERSION')) {
        return version_compare(THE_SEO_FRAMEWORK_VERSION, '5', '>=') ? 'seo-framework' : 'other';
    }
    return defined('SLIM_SEO_VER') ? 'slim-seo' : '';
}

function is_known_seo_plugin() {
    return isset(SEO_PLUGINS[seo_plugin()]);
}

function seo_plugin_version() {
    $name = SEO_PLUGINS[seo_plugin()]['version'] ?? '';
    return defined($name) ? (string) constant($name) : '';
}

/** Return the key of each field that this site can store. */
function storage_keys() {
    if (seo_plugin() === 'other') {
        return ['description' => OWN_DESCRIPTION];
    }
    return SEO_PLUGINS[seo_plugin()]['keys'] ?? OWN_KEYS;
}

function social_keys() {
    return SEO_PLUGINS[seo_plugin()]['social'] ?? [];
}

function is_open_to_search_engines() {
    return (int) get_option('blog_public') > 0;
}

/** Whether the SEO plugin's own form lets this user set a post's indexing. */
function seo_plugin_allows_indexing() {
    return seo_plugin() !== 'rank-math' || current_user_can('rank_math_onpage_advanced');
}

/** Return what applies to a post of this type that has no values of its own. */
function site_defaults($type) {
    static $by_type = [];
    return $by_type[$type] ??= plugin_defaults($type) + [
        'plugin' => seo_plugin(),
        'public' => is_open_to_search_engines(),
        'index' => true,
        'can_force_index' => true,
        'name' => decode(get_bloginfo('name')),
        'tagline' => decode(get_bloginfo('description')),
        'separator' => decode(wptexturize(apply_filters('document_title_separator', '-'))),
        'title_template' => '',
        'description_template' => '',
    ];
}

function plugin_defaults($type) {
    switch (seo_plugin()) {
        case 'yoast':
            return yoast_defaults($type);
        case 'rank-math':
            return rank_math_defaults($type);
        case 'aioseo':
            return aioseo_defaults($type);
        case 'seopress':
            return seopress_defaults($type);
        case 'seo-framework':
            return ['index' => !tsf()->robots()->is_post_type_robots_set('noindex', $type) && !tsf()->get_option('site_noindex')];
        case 'slim-seo':
            return slim_seo_defaults($type);
        default:
            return [];
    }
}

function yoast_defaults($type) {
    return [
        'index' => !\WPSEO_Options::get("noindex-$type"),
        'separator' => decode(wpseo_replace_vars('%%sep%%', [])),
        'title_template' => \WPSEO_Options::get("title-$type") ?: '%%title%% %%page%% %%sep%% %%sitename%%',
        'description_template' => (string) \WPSEO_Options::get("metadesc-$type"),
    ];
}

function rank_math_defaults($type) {
    return [
        'index' => !in_array('noindex', rank_math_robots($type), true),
        'separator' => decode((string) rank_math_setting('title_separator')),
        'title_template' => rank_math_setting("pt_{$type}_title") ?: '%title% %sep% %sitename%',
        'description_template' => (string) rank_math_setting("pt_{$type}_description"),
    ];
}

/** Return the flags, such as nofollow, that a post of this type inherits. */
function rank_math_robots($type) {
    $name = rank_math_setting("pt_{$type}_custom_robots") ? "pt_{$type}_robots" : 'robots_global';
    return array_values(array_filter((array) rank_math_setting($name)));
}

function rank_math_setting($name) {
    return \RankMath\Helper::get_settings("titles.$name");
}

function aioseo_defaults($type) {
    [$site, $of_type] = aioseo_settings($type);
    return [
        'index' => ($of_type['show'] ?? true) && empty(aioseo_robots($type)['noindex']),
        'separator' => decode($site['global']['separator'] ?? '-'),
        'title_template' => $of_type['title'] ?? '',
        'description_template' => $of_type['metaDescription'] ?? '',
    ];
}

/** Return the robots settings that a post of this type inherits. They are empty if the site has not changed them. */
function aioseo_robots($type) {
    [$site, $of_type] = aioseo_settings($type);
    foreach ([$of_type['advanced']['robotsMeta'] ?? [], $site['advanced']['globalRobotsMeta'] ?? []] as $robots) {
        if (!($robots['default'] ?? true)) {
            return $robots;
        }
    }
    return [];
}

function aioseo_settings($type) {
    static $site, $dynamic;
    $site ??= aioseo()->options->noConflict(true)->searchAppearance->all();
    $dynamic ??= aioseo()->dynamicOptions->noConflict(true)->searchAppearance->all();
    return [$site, $dynamic['postTypes'][$type] ?? []];
}

function seopress_defaults($type) {
    $site = (array) get_option('seopress_titles_option_name');
    $of_type = $site['seopress_titles_single_titles'][$type] ?? [];
    return [
        'index' => empty($of_type['noindex']) && empty($site['seopress_titles_noindex']),
        'can_force_index' => false,
        'separator' => decode($site['seopress_titles_sep'] ?? '') ?: '-',
        'title_template' => $of_type['title'] ?? '',
        'description_template' => $of_type['description'] ?? '',
    ];
}

function slim_seo_defaults($type) {
    $of_type = get_option('slim_seo')[$type] ?? [];
    return [
        'index' => empty($of_type['noindex']),
        'can_force_index' => false,
        'title_template' => $of_type['title'] ?? '',
        'description_template' => $of_type['description'] ?? '',
    ];
}

/** Return what the SEO plugin puts before and after the title of this post, also if the post has its own. */
function title_frame($post_id) {
    if (seo_plugin() !== 'seo-framework' || !tsf()->title()->conditions()->use_branding(['id' => $post_id])) {
        return ['', ''];
    }
    return explode('{title}', decode(tsf()->title()->add_branding('{title}', ['id' => $post_id])), 2);
}

/** Yoast and All in One SEO cache a post's image and URL, and miss those that the REST API sets after the row. */
function refresh_seo_cache($post) {
    without_failing("the SEO plugin's cache of post $post->ID", function () use ($post) {
        if (seo_plugin() === 'yoast') {
            YoastSEO()->classes->get(YOAST_WATCHER)->build_indexable($post->ID);
        } elseif (seo_plugin() === 'aioseo') {
            forget_aioseo_images($post->ID);
        }
    });
}

/** These plugins clear their cached sitemaps only in wp-admin and cron, or after some hours. */
function refresh_sitemaps($type) {
    global $wpdb;
    if (seo_plugin() === 'rank-math') {
        \RankMath\Sitemap\Cache_Watcher::clear([$type, 'author', ...get_object_taxonomies($type)]);
        \RankMath\Sitemap\Cache_Watcher::clear_queued();
    } elseif (seo_plugin() === 'seo-framework') {
        tsf()->sitemap()->registry()->refresh_sitemaps();
    } elseif (seo_plugin() === 'seopress') {
        $prefix = $wpdb->esc_like("_transient_seopress_sitemap_lastmod_all_{$type}_");
        foreach ($wpdb->get_col($wpdb->prepare("SELECT option_name FROM $wpdb->options WHERE option_name LIKE %s", "$prefix%")) as $name) {
            delete_transient(substr($name, strlen('_transient_')));
        }
    }
}

// Every save passes here. The sitemaps are refreshed after the whole request, which stores the search fields last.
add_action('transition_post_status', function ($new_status, $old_status, $post) {
    if ($new_status !== 'publish' && $old_status !== 'publish') {
        return;
    }
    add_filter('rest_request_after_callbacks', function ($response) use ($post) {
        without_failing('the sitemaps', fn() => refresh_sitemaps($post->post_type));
        return $response;
    });
}, 10, 3);

/** The post is saved by now, so a change in an SEO plugin's classes must not fail the request. */
function without_failing($what, $refresh) {
    try {
        $refresh();
    } catch (\Throwable $error) {
        error_log("Remit could not refresh $what: " . $error->getMessage());
    }
}

function decode($html) {
    return html_entity_decode($html, ENT_QUOTES | ENT_HTML5, 'UTF-8');
}
