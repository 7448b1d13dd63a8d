<?php // A persistent object cache for tests. Like Redis, it stores each value at once, whatever the database commits.
require_once ABSPATH . WPINC . '/class-wp-object-cache.php';

function testbed_cache_file($key = null, $group = '') {
    $folder = WP_CONTENT_DIR . '/uploads/object-cache';
    is_dir($folder) || @mkdir($folder);
    return $key === null ? $folder : "$folder/" . md5(($group ?: 'default') . ":$key");
}
function wp_cache_init() { $GLOBALS['wp_object_cache'] = new WP_Object_Cache(); }
function wp_cache_get($key, $group = '', $force = false, &$found = null) {
    $stored = @file_get_contents(testbed_cache_file($key, $group));
    $found = (bool) $stored;
    return $found ? unserialize($stored) : false;
}
function wp_cache_set($key, $value, $group = '', $expire = 0) {
    $file = testbed_cache_file($key, $group);
    return file_put_contents("$file." . getmypid(), serialize($value)) && @rename("$file." . getmypid(), $file);
}
function wp_cache_add($key, $value, $group = '', $expire = 0) {
    return !wp_suspend_cache_addition() && !file_exists(testbed_cache_file($key, $group)) && wp_cache_set($key, $value, $group);
}
function wp_cache_replace($key, $value, $group = '', $expire = 0) {
    return file_exists(testbed_cache_file($key, $group)) && wp_cache_set($key, $value, $group);
}
function wp_cache_delete($key, $group = '') { return @unlink(testbed_cache_file($key, $group)); }
function wp_cache_incr($key, $offset = 1, $group = '') {
    $value = wp_cache_get($key, $group) + $offset;
    return wp_cache_replace($key, $value, $group) ? $value : false;
}
function wp_cache_decr($key, $offset = 1, $group = '') { return wp_cache_incr($key, -$offset, $group); }
function wp_cache_flush() { return (bool) array_map('unlink', glob(testbed_cache_file() . '/*')); }
function wp_cache_close() { return true; }
function wp_cache_add_global_groups($groups) {}
function wp_cache_add_non_persistent_groups($groups) {}
function wp_cache_switch_to_blog($id) {}
