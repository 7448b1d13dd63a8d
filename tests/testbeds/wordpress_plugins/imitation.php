<?php // What the imitations of the SEO plugins share.

/** Fill in the variables between two $marks. Unknown ones disappear. */
function imitation_render($template, $post, $mark) {
    $values = ['sep' => '-', 'sitename' => get_bloginfo('name'), 'currentyear' => gmdate('Y')];
    if ($post) {
        $values += [
            'title' => $post->post_title,
            'date' => get_the_date('', $post),
            'excerpt' => wp_html_excerpt($post->post_excerpt ?: $post->post_content, 156),
            'category' => get_the_category($post->ID)[0]->name ?? '',
        ];
    }
    $text = preg_replace_callback("/$mark([a-z_]+)$mark/", fn($found) => $values[$found[1]] ?? '', $template);
    return wp_strip_all_tags(stripslashes($text), true);
}

/** Replace WordPress's own tags on the page of a post with what $head_of returns for it. */
function imitation_print_head($head_of) {
    add_action('template_redirect', function () use ($head_of) {
        if (!is_singular()) {
            return;
        }
        $head = $head_of(get_queried_object());
        remove_action('wp_head', 'rel_canonical');
        remove_action('wp_head', 'wp_robots', 1);
        add_filter('pre_get_document_title', fn() => esc_html($head['title']), 15);
        add_action('wp_head', function () use ($head) {
            $tags = [
                '<meta name="description" content="%s" />' => $head['description'] ?? '',
                '<meta name="robots" content="%s" />' => implode(', ', $head['robots']),
                '<link rel="canonical" href="%s" />' => $head['canonical'] ?? '',
                '<meta property="og:title" content="%s" />' => $head['og_title'] ?? '',
                '<meta property="og:description" content="%s" />' => $head['og_description'] ?? '',
                '<meta property="og:url" content="%s" />' => $head['og_url'],
                '<meta property="og:image" content="%s" />' => $head['og_image'][0]['url'] ?? '',
            ];
            foreach (array_filter($tags) as $tag => $value) {
                printf("$tag\n", esc_attr($value));
            }
            $graph = ['@context' => 'https://schema.org', '@graph' => [['@type' => 'WebPage', 'url' => $head['og_url']]]];
            echo '<script type="application/ld+json" class="schema-graph">' . wp_json_encode($graph) . "</script>\n";
        }, 1);
    });
}

/** The plugins leave out empty values, and the canonical URL of a page that is not indexed. */
function imitation_head($title, $description, $flags, $url, $image, $card_title = '', $card_description = '') {
    $flags = get_option('blog_public') ? $flags : ['noindex', 'nofollow'];
    $robots = [
        'index' => in_array('noindex', $flags) ? 'noindex' : 'index',
        'follow' => in_array('nofollow', $flags) ? 'nofollow' : 'follow',
    ];
    return array_filter([
        'title' => $title,
        'description' => $description,
        'robots' => $robots + array_diff(array_combine($flags, $flags), $robots, ['index']),
        'canonical' => $robots['index'] === 'index' ? $url : '',
        'og_title' => $card_title ?: $title,
        'og_description' => $card_description ?: $description,
        'og_url' => $url,
        'og_image' => $image ? [['url' => $image]] : [],
    ]);
}

/** Serve the newest posts at $path. With a $cache, the first response stays until that option is deleted. */
function imitation_sitemap($path, $is_listed, $cache = '') {
    add_action('wp_loaded', function () use ($path, $is_listed, $cache) {
        if ($_SERVER['REQUEST_URI'] !== $path) {
            return;
        }
        $xml = $cache ? get_option($cache) : '';
        if (!$xml) {
            $posts = array_filter(get_posts(['numberposts' => 50, 'orderby' => 'ID']), $is_listed);
            $xml = '<urlset>' . implode(array_map(fn($post) => '<url><loc>' . get_permalink($post) . '</loc></url>', $posts)) . '</urlset>';
        }
        if ($cache) {
            update_option($cache, $xml, false);
        }
        exit($xml);
    });
}

function imitation_namespace($name) {
    $route = ['callback' => '__return_true', 'permission_callback' => '__return_false'];
    add_action('rest_api_init', fn() => register_rest_route($name, '/imitation', $route));
}
