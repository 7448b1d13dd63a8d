<?php
/** Plugin Name: Test bed catalog (a custom type, a taxonomy, ACF fields, and a route that saves meta as a form does) */

add_filter('pre_http_request', fn() => new WP_Error('testbed_offline', 'The test bed sends no requests.'));

add_action('init', function () {
    $shown = ['public' => true, 'show_in_rest' => true];
    $supports = ['title', 'editor', 'excerpt', 'author', 'thumbnail', 'revisions', 'custom-fields'];
    register_post_type('recipe', $shown + ['label' => 'Recipes', 'rest_base' => 'recipes', 'supports' => $supports]);
    register_post_type('catalog_scratch', ['public' => false, 'show_in_rest' => true]); // a plugin's own data
    register_taxonomy('cuisine', ['post', 'recipe'], $shown + ['label' => 'Cuisines', 'rest_base' => 'cuisines']);
});

add_action('acf/init', function () {
    $field = fn($name, $type) => ['key' => "field_$name", 'name' => $name, 'label' => ucfirst($name), 'type' => $type];
    $on = fn($type) => [['param' => 'post_type', 'operator' => '==', 'value' => $type]];
    acf_add_local_field_group([
        'key' => 'group_details',
        'title' => 'Details',
        'show_in_rest' => 1,
        'location' => [$on('post'), $on('recipe')],
        'fields' => [
            $field('subtitle', 'text'),
            $field('servings', 'number'),
            $field('difficulty', 'select') + ['choices' => ['easy' => 'Easy', 'hard' => 'Hard']],
            $field('vegan', 'true_false'),
        ],
    ]);
});

add_action('rest_api_init', fn() => register_rest_route('testbed/v1', '/meta/(?P<id>\d+)', [
    'methods' => 'POST',
    'permission_callback' => fn() => current_user_can('manage_options'),
    'callback' => function ($request) {
        foreach ($request->get_json_params() as $key => $value) {
            if ($value) {
                update_post_meta((int) $request['id'], $key, wp_slash($value));
            } else {
                delete_post_meta((int) $request['id'], $key);
            }
        }
        return true;
    },
]));

add_action('rest_api_init', fn() => register_rest_route('testbed/v1', '/aioseo/(?P<id>\d+)', [
    'methods' => 'POST',
    'permission_callback' => fn() => current_user_can('manage_options'),
    'callback' => fn($request) => !AIOSEO\Plugin\Common\Models\Post::savePost((int) $request['id'], $request->get_json_params()),
]));
