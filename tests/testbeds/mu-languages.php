<?php // A fake of the Polylang behavior that Remit relies on, with English (the default) and German. Debian does not package Polylang.
add_action('rest_api_init', fn() => register_rest_route('pll/v1', '/languages', [
  'permission_callback' => '__return_true',
  'callback' => fn() => [
    ['slug' => 'en', 'name' => 'English', 'locale' => 'en_US', 'search_url' => home_url('/'), 'is_default' => true],
    ['slug' => 'de', 'name' => 'Deutsch', 'locale' => 'de_DE', 'search_url' => home_url('/de/'), 'is_default' => false],
  ],
]));
foreach (['category', 'post_tag'] as $name) {
  add_action("rest_insert_$name", fn($term, $request) => $request['lang'] === 'de' && add_term_meta($term->term_id, 'german', 1), 10, 2);
  add_filter("rest_{$name}_query", function ($query, $request) {
    $filter = [['key' => 'german', 'compare' => $request['lang'] === 'de' ? 'EXISTS' : 'NOT EXISTS']];
    return $request['lang'] ? ['meta_query' => $filter] + $query : $query;
  }, 10, 2);
}
foreach (['post', 'page'] as $name) {
  add_action("rest_insert_$name", fn($post, $request, $new) => $new && $request['lang'] === 'de' && add_post_meta($post->ID, 'german', 1), 10, 3);
  add_filter("{$name}_link", fn($url, $post) => get_post($post)->german ? str_replace(home_url('/'), home_url('/de/'), $url) : $url, 10, 2);
}
$_SERVER['REQUEST_URI'] = preg_replace('~^/de/~', '/', $_SERVER['REQUEST_URI']);
remove_action('template_redirect', 'redirect_canonical');
