<?php
/**
 * Plugin Name: Imitation of All in One SEO
 *
 * A post's values are in a row of its own, not in post meta. It inherits either all robots settings or none.
 */

namespace AIOSEO\Plugin\Common\Models {
    #[\AllowDynamicProperties]
    class Post {
        const COLUMNS = [
            'title', 'description', 'keyphrases', 'canonical_url', 'og_title', 'og_description', 'og_image_custom_url',
            'twitter_title', 'twitter_description', 'twitter_image_custom_url', 'robots_noindex', 'robots_nofollow',
            'robots_noarchive', 'robots_noimageindex',
        ];

        static function getPost($id) {
            $row = new self();
            $defaults = ['post_id' => $id, 'robots_default' => true, 'og_image_type' => 'default', 'twitter_image_type' => 'default'];
            foreach (get_option("aioseo_imitation_$id", []) + $defaults + array_fill_keys(self::COLUMNS, null) as $name => $value) {
                $row->$name = $value;
            }
            return $row;
        }

        /** What its form calls. */
        static function savePost($id, $data) {
            $row = self::getPost($id);
            $columns = ['default' => 'robots_default', 'noindex' => 'robots_noindex'];
            foreach (apply_filters('aioseo_save_post', $data, $row) as $name => $value) {
                $row->{$columns[$name] ?? $name} = $value;
            }
            $row->save();
        }

        static function getKeyphrasesDefaults($keyphrases) {
            return $keyphrases ?: (object) ['focus' => (object) ['keyphrase' => '']];
        }

        function save() {
            update_option("aioseo_imitation_$this->post_id", get_object_vars($this), false);
        }
    }
}

namespace {
    use AIOSEO\Plugin\Common\Models\Post;

    require_once __DIR__ . '/../imitation.php';

    const AIOSEO_VERSION = '4.9.9';
    const AIOSEO_TITLE = '#post_title #separator_sa #site_title';

    class AioseoOptions {
        function __construct(private $values) {}

        function noConflict() {
            return (object) ['searchAppearance' => $this];
        }

        function all() {
            return $this->values;
        }
    }

    function aioseo() {
        $site = json_decode(get_option('aioseo_options', '{}'), true)['searchAppearance'] ?? [];
        $types = array_fill_keys(['post', 'page', 'recipe'], ['title' => AIOSEO_TITLE, 'metaDescription' => '#post_excerpt']);
        return (object) ['options' => new AioseoOptions($site), 'dynamicOptions' => new AioseoOptions(['postTypes' => $types])];
    }

    function aioseo_flags($post) {
        $row = Post::getPost($post->ID);
        $inherited = aioseo()->options->all()['advanced']['globalRobotsMeta'] ?? [];
        $is_set = fn($flag) => $row->robots_default ? !empty($inherited[$flag]) : $row->{"robots_$flag"};
        return array_filter(['noindex', 'nofollow', 'noarchive', 'noimageindex'], $is_set);
    }

    imitation_namespace('aioseo/v1');
    imitation_sitemap('/post-sitemap.xml', fn($post) => !in_array('noindex', aioseo_flags($post)));
    imitation_print_head(function ($post) {
        $row = Post::getPost($post->ID);
        $names = ['#post_title' => '%title%', '#separator_sa' => '%sep%', '#site_title' => '%sitename%', '#post_excerpt' => '%excerpt%'];
        $text = fn($template) => strip_tags(html_entity_decode(imitation_render(strtr($template ?? '', $names), $post, '%')));
        return imitation_head(
            $text($row->title ?: AIOSEO_TITLE),
            $text($row->description ?: '#post_excerpt'),
            aioseo_flags($post),
            $row->canonical_url ?: get_permalink($post),
            $row->og_image_type === 'custom_image' ? $row->og_image_custom_url : '',
            $text($row->og_title),
            $text($row->og_description),
        );
    });
}
