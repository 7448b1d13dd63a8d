<?php
/**
 * Plugin Name: Remit business key
 * Description: Prevents duplicate and conflicting writes by Remit, and prints the approved meta description.
 * Version: 1.2
 * Requires at least: 5.7
 * Requires PHP: 7.4
 * License: Apache-2.0
 *
 * To install, copy this file into wp-content/mu-plugins/ (create the folder if needed) and set key_strategy = "plugin"
 * for the site in remit.toml. Run `remit doctor` to check it.
 *
 * Additions to the REST API for posts and pages:
 *   meta _remit_key           The business key, visible only to users who can edit the post. A second create with the same
 *                             key gets 409 remit_key_exists, even if the first post is in the trash.
 *   ?remit_key=KEY            Lists the posts with that key.
 *   If-Match: "VERSION"       An update gets 412 remit_stale if the status, modification time or text has changed.
 *                             Otherwise the old text is saved as a revision first, if no revision has it.
 *   meta _remit_description   Printed as the page's only <meta name="description">. To turn this off, use
 *                             add_filter('remit_print_description', '__return_false').
 *   GET /remit/v1/plugin      Returns the protocol version and the plugin's revision to users who can edit posts.
 *   GET /remit/v1/headers     Tells any caller whether its Authorization header reached PHP.
 *
 * Creates with the same key, and updates of the same post, are serialized with a database lock (GET_LOCK) that ends with the
 * request. Where the database refuses GET_LOCK, a row in the options table is the lock. Databases with several writable
 * servers do not share the locks of GET_LOCK; use key_strategy = "slug" there.
 */

defined('ABSPATH') || exit;

const REMIT_LOCK_S = 4; // after this wait, a request gets 503 remit_busy and writes nothing
const REMIT_ROW_LOCK_S = 60; // a killed request leaves its row behind, so Remit takes over one of this age
const REMIT_ROW_LOCK_FOR_PEOPLE_S = 2; // a person's save takes it over sooner, and the earlier holder then writes nothing
const REMIT_POST_TYPES = ['post', 'page'];
const REMIT_SEO_KEYS = [
    '_yoast_wpseo_metadesc', 'rank_math_description', '_seopress_titles_desc', 'advanced_seo_description', '_aioseo_description',
];

add_action('init', function () {
    // Rank Math and older versions of Yoast SEO do not expose their description field to the REST API.
    $names = array_keys(array_filter([
        '_yoast_wpseo_metadesc' => defined('WPSEO_VERSION'),
        'rank_math_description' => defined('RANK_MATH_VERSION'),
    ]));
    foreach (REMIT_POST_TYPES as $type) {
        // Expose them to Remit only: the block editor would save a stale copy over the SEO plugin's own form.
        $seo = remit_is_caller() ? $names : [];
        foreach (array_merge($seo, ['_remit_key', '_remit_description']) as $name) {
            register_post_meta($type, $name, [
                'type' => 'string',
                'single' => true,
                'show_in_rest' => ['schema' => ['type' => 'string', 'context' => ['edit']]],
                'auth_callback' => function ($allowed, $meta_key, $post_id) {
                    return current_user_can('edit_post', $post_id);
                },
            ] + (in_array($name, $seo, true) ? ['sanitize_callback' => 'sanitize_text_field'] : []));
        }
    }
});

add_action('rest_api_init', function () {
    register_rest_route('remit/v1', '/plugin', [
        'methods' => 'GET',
        'callback' => function () { return ['version' => 1, 'revision' => 2]; },
        'permission_callback' => function () { return current_user_can('edit_posts'); },
    ]);
    register_rest_route('remit/v1', '/headers', [
        'methods' => 'GET',
        'callback' => function () { return ['authorization' => isset($_SERVER['PHP_AUTH_USER'])]; },
        'permission_callback' => '__return_true',
    ]);
});

foreach (REMIT_POST_TYPES as $remit_type) {
    add_filter("rest_{$remit_type}_collection_params", function ($params) {
        $params['remit_key'] = ['type' => 'string'];
        return $params;
    });

    add_filter("rest_{$remit_type}_query", function ($args, $request) {
        if ($request->get_param('remit_key') !== null) {
            $args['meta_key'] = '_remit_key';
            $args['meta_value'] = (string) $request->get_param('remit_key');
        }
        return $args;
    }, 10, 2);

    add_filter("rest_pre_insert_{$remit_type}", function ($post, $request) {
        if (is_wp_error($post)) {
            return $post;
        }
        return empty($post->ID) ? remit_before_create($post, $request) : remit_before_update($post, $request);
    }, 10, 2);
}

// The whole page is buffered because themes print descriptions outside wp_head, and SEO plugins close buffers inside it.
add_action('template_redirect', function () {
    $description = is_singular(REMIT_POST_TYPES) ? get_post_meta(get_queried_object_id(), '_remit_description', true) : '';
    if (!is_string($description) || $description === '') {
        return;
    }
    $tag = '';
    add_action('wp_head', function () use ($description, &$tag) {
        if (apply_filters('remit_print_description', true)) {
            $tag = '<meta name="description" content="' . htmlspecialchars($description, ENT_QUOTES, 'UTF-8') . '">';
            echo $tag . "\n";
        }
    }, 1);
    ob_start(function ($page) use (&$tag) {
        return $tag === '' ? $page : remit_keep_one_description($page, $tag);
    });
}, PHP_INT_MAX);

// When an editor writes a different description in an SEO plugin, that one takes over.
foreach (['added_post_meta', 'updated_post_meta'] as $remit_hook) {
    add_action($remit_hook, function ($meta_id, $post_id, $key, $value) {
        if (!in_array($key, REMIT_SEO_KEYS, true) || !is_string($value) || $value === '') {
            return;
        }
        $approved = (string) get_post_meta($post_id, '_remit_description', true);
        if (!remit_is_caller() && html_entity_decode($value, ENT_QUOTES, 'UTF-8') !== $approved) {
            delete_post_meta($post_id, '_remit_description');
        }
    }, 10, 4);
}

/** Replace the first description tag in the page's head with $tag, and remove the others. */
function remit_keep_one_description($page, $tag) {
    $end = stripos($page, '</head>');
    $end = $end === false ? strlen($page) : $end;
    $head = preg_replace_callback(
        '~<!--.*?-->|<script\b.*?</script>|(<meta\s(?:[^>"\']++|"[^"]*+"|\'[^\']*+\')*+>)~is',
        function ($found) use (&$tag) {
            if (!preg_match('~\sname\s*=\s*(["\']?)description\1[\s/>]~i', $found[1] ?? '')) {
                return $found[0];
            }
            [$kept, $tag] = [$tag, ''];
            return $kept;
        },
        substr($page, 0, $end)
    );
    return $head === null ? $page : $head . substr($page, $end);
}

/** Whether Remit sent this request. This selects behavior only; permissions come from the logged-in user. */
function remit_is_caller() {
    return ($_SERVER['HTTP_USER_AGENT'] ?? '') === 'remit';
}

function remit_before_create($post, $request) {
    global $wpdb;
    $meta = $request->get_param('meta');
    $key = is_array($meta) ? ($meta['_remit_key'] ?? '') : '';
    if (!is_string($key) || $key === '') {
        return $post;
    }
    if (!remit_lock("key:$key")) {
        return remit_busy();
    }
    $find = "SELECT post_id FROM $wpdb->postmeta WHERE meta_key = '_remit_key' AND meta_value = %s ORDER BY post_id LIMIT 1";
    $known = $wpdb->get_var($wpdb->prepare($find, $key));
    if ($known) {
        return new WP_Error('remit_key_exists', 'A post with this key exists.', ['status' => 409, 'id' => (int) $known]);
    }
    $post->meta_input = ['_remit_key' => $key]; // written by wp_insert_post itself, together with the row
    return $post;
}

function remit_before_update($post, $request) {
    $expected = $request->get_header('if_match');
    if (!remit_lock("post:$post->ID", $expected !== null)) {
        return remit_busy();
    }
    clean_post_cache($post->ID); // anything read before taking the lock may be stale
    if ($expected === null) {
        return $post;
    }
    $found = get_post($post->ID);
    if (!$found || trim($expected, '"') !== remit_version($found)) {
        return new WP_Error('remit_stale', 'The post has changed since Remit read it.', ['status' => 412]);
    }
    if ($found->post_status !== 'draft') {
        wp_save_post_revision($found->ID); // a save stores only the new text, and an imported post has no revision of the old
    }
    remit_check_lock_before_write($found->ID);
    return $post;
}

/** Status, time of the last change (UTC, as the REST interface tells it) and hash of what a reader sees. */
function remit_version($post) {
    $modified = $post->post_modified_gmt;
    if ($modified === '0000-00-00 00:00:00') { // a draft that was saved once
        $modified = gmdate('Y-m-d H:i:s', strtotime($post->post_modified) - (int) (get_option('gmt_offset') * HOUR_IN_SECONDS));
    }
    $texts = '';
    foreach ([$post->post_title, $post->post_content, $post->post_excerpt] as $text) {
        $texts .= strlen($text) . ':' . $text;
    }
    return $post->post_status . '/' . mysql_to_rfc3339($modified) . '/' . hash('sha256', $texts);
}

/** Names are per site: several sites may share a database server. */
function remit_lock_name($what) {
    global $wpdb;
    return 'remit:' . md5(DB_NAME . ':' . $wpdb->prefix . ':' . $what);
}

/** Return whether the request may write. The lock is held until it ends. A write with a precondition needs the lock. */
function remit_lock($what, $has_precondition = true) {
    global $wpdb;
    $name = remit_lock_name($what);
    $was_suppressed = $wpdb->suppress_errors();
    $result = (string) $wpdb->get_var($wpdb->prepare('SELECT GET_LOCK(%s, %d)', $name, REMIT_LOCK_S));
    $wpdb->suppress_errors($was_suppressed);
    if ($result === '') { // an error, whereas 0 means that another request has the lock
        $age_s = $has_precondition ? REMIT_ROW_LOCK_S : REMIT_ROW_LOCK_FOR_PEOPLE_S;
        return Remit_Row_Lock::take($name, $age_s) || !$has_precondition;
    }
    $taken = $result === '1';
    if ($taken) {
        add_action('shutdown', function () use ($wpdb, $name) {
            $wpdb->get_var($wpdb->prepare('SELECT RELEASE_LOCK(%s)', $name));
        }, PHP_INT_MAX);
    }
    return $taken;
}

/** A person's save can take over a row lock while this request stalls. The version that it checked is then outdated. */
function remit_check_lock_before_write($post_id) {
    $name = remit_lock_name("post:$post_id");
    $check = function ($updated_id) use ($post_id, $name, &$check) {
        if ((int) $updated_id !== $post_id) {
            return;
        }
        remove_action('pre_post_update', $check, PHP_INT_MAX); // after the first write, a refusal would be untrue
        if (Remit_Row_Lock::is_lost($name)) {
            $busy = rest_convert_error_to_response(remit_busy());
            status_header($busy->get_status());
            header('Content-Type: application/json; charset=UTF-8');
            exit(wp_json_encode($busy->get_data()));
        }
    };
    add_action('pre_post_update', $check, PHP_INT_MAX);
}

/** A lock that rests on the unique names of options. Its value is the time and a token of the holder. */
class Remit_Row_Lock {
    private static $held = [];

    /** Wait for the lock, or until its holder has had it for $age_s seconds. */
    public static function take($name, $age_s) {
        if (isset(self::$held[$name]) && !self::is_lost($name)) { // a batch can save one post twice
            return true;
        }
        $insert = "INSERT IGNORE INTO %options (option_name, option_value, autoload) VALUES (%s, %s, 'no')";
        $take_over = 'UPDATE %options SET option_value = %s
            WHERE option_name = %s AND CAST(LEFT(option_value, 10) AS UNSIGNED) < %d';
        $until = microtime(true) + REMIT_LOCK_S;
        do {
            $value = self::new_value();
            if (self::changes_row($insert, $name, $value) || self::changes_row($take_over, $value, $name, time() - $age_s)) {
                self::$held[$name] = $value;
                add_action('shutdown', function () use ($name) {
                    $release = 'DELETE FROM %options WHERE option_name = %s AND option_value = %s';
                    self::changes_row($release, $name, self::$held[$name]);
                }, PHP_INT_MAX);
                return true;
            }
            usleep(100000);
        } while (microtime(true) < $until);
        return false;
    }

    /** Whether another request has taken the lock over. If not, its age starts again. */
    public static function is_lost($name) {
        if (!isset(self::$held[$name])) {
            return false;
        }
        $value = self::new_value();
        $renew = 'UPDATE %options SET option_value = %s WHERE option_name = %s AND option_value = %s';
        if (!self::changes_row($renew, $value, $name, self::$held[$name])) {
            return true;
        }
        self::$held[$name] = $value;
        return false;
    }

    private static function new_value() {
        return time() . ':' . bin2hex(random_bytes(8));
    }

    /** A cluster reports a conflict as an error. The functions for options would also go through a cache. */
    private static function changes_row($statement, ...$values) {
        global $wpdb;
        $was_suppressed = $wpdb->suppress_errors();
        $changed = $wpdb->query($wpdb->prepare(str_replace('%options', $wpdb->options, $statement), $values));
        $wpdb->suppress_errors($was_suppressed);
        return $changed === 1;
    }
}

function remit_busy() {
    return new WP_Error('remit_busy', 'Another request is writing this post.', ['status' => 503]);
}
