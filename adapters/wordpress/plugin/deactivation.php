<?php
/**
 * Hands Remit's descriptions to the SEO plugin when this plugin is deactivated, also on each site of a network.
 * It also unmarks the waiting pictures, which would otherwise be hidden again after a later activation, even if used.
 *
 * switch_to_blog() does not load another site's plugins. So each site is asked to do it in a request of its own, while
 * this plugin is still active there. That request proves with a token that the deactivation sent it.
 */

namespace Remit;

defined('ABSPATH') || exit;

const HAND_OVER = 'remit_hand_over';
const HAND_OVER_S = 30;

function on_deactivation($is_network_wide) {
    hand_over_descriptions();
    delete_waiting_marks();
    if (!$is_network_wide) {
        return;
    }
    foreach (get_sites(['fields' => 'ids', 'number' => 0, 'site__not_in' => [get_current_blog_id()]]) as $site_id) {
        switch_to_blog($site_id);
        delete_waiting_marks();
        restore_current_blog();
        if (has_own_descriptions($site_id) && !ask_to_hand_over($site_id)) {
            error_log('Remit could not hand its descriptions over on ' . get_home_url($site_id) . '. To do that, activate '
                . 'the Remit plugin on that site and deactivate it there.');
        }
    }
}

function has_own_descriptions($site_id) {
    global $wpdb;
    $find = "SELECT 1 FROM {$wpdb->get_blog_prefix($site_id)}postmeta WHERE meta_key = %s AND meta_value <> '' LIMIT 1";
    return (bool) $wpdb->get_var($wpdb->prepare($find, OWN_DESCRIPTION));
}

function ask_to_hand_over($site_id) {
    $token = wp_generate_password(32, false);
    set_site_transient(HAND_OVER . "_$site_id", $token, HAND_OVER_S);
    $response = wp_remote_post(get_admin_url($site_id, 'admin-post.php'), [
        'body' => ['action' => HAND_OVER, 'token' => $token],
        'timeout' => HAND_OVER_S,
        'sslverify' => apply_filters('https_local_ssl_verify', false), // as for WordPress's own requests to itself
    ]);
    delete_site_transient(HAND_OVER . "_$site_id");
    return wp_remote_retrieve_response_code($response) === 204;
}

add_action('admin_post_nopriv_' . HAND_OVER, function () {
    $expected = get_site_transient(HAND_OVER . '_' . get_current_blog_id());
    $given = $_POST['token'] ?? null;
    if (!is_string($expected) || !is_string($given) || !hash_equals($expected, $given)) {
        wp_die('', '', 403);
    }
    hand_over_descriptions();
    status_header(204);
    exit;
});
