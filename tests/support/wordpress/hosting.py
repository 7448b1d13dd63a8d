"""Changes how a real WordPress behaves, with PHP code and custom post types."""

import contextlib

from tests.system.e2e.real import fresh_name

RECIPES = """
add_action('init', function () {
  register_post_type('recipe', ['public' => true, 'show_in_rest' => true, 'rest_base' => 'recipes',
    'supports' => ['title', 'editor', 'custom-fields']]);
  foreach (['price' => 'number', 'origin' => 'string', 'margin' => 'string'] as $key => $type)
    register_post_meta('recipe', $key, ['type' => $type, 'single' => true, 'show_in_rest' => true]);
});
add_filter('option_rewrite_rules', fn($all) => ['recipe/([^/]+)/?$' => 'index.php?recipe=$matches[1]'] + ($all ?: []));
"""
ALLOWED = 'post_types = { recipe = "recipes", event = "events" }\ncustom_fields = ["price", "origin", "colour"]'


@contextlib.contextmanager
def hosted_with(wordpress, php):
    """Run this code at the start of every request."""
    file = wordpress.directory / f"site/wp-content/mu-plugins/{fresh_name()}.php"
    file.write_text(f"<?php $uri = $_SERVER['REQUEST_URI']; {php}")
    try:
        yield
    finally:
        file.unlink()
