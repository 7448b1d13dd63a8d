<?php
/** Tools > Redirects in wp-admin, where an Editor sees the plugin's redirects and can remove the stored ones. */

namespace Remit;

defined('ABSPATH') || exit;

const REDIRECT_LIST = 'remit-redirects';
const REMOVE_REDIRECT = 'remit_remove_redirect';

add_action('admin_menu', function () {
    add_management_page('Redirects', 'Redirects', REDIRECTS_CAPABILITY, REDIRECT_LIST, 'Remit\print_redirect_list');
});

add_action('admin_post_' . REMOVE_REDIRECT, function () {
    if (!current_user_can(REDIRECTS_CAPABILITY)) {
        wp_die('Only an Editor can remove a redirect.', '', 403);
    }
    check_admin_referer(REMOVE_REDIRECT);
    store_redirect(location(request_text($_POST, 'from')), null);
    wp_safe_redirect(wp_get_referer() ?: admin_url('tools.php?page=' . REDIRECT_LIST));
    exit;
});

function request_text($fields, $name) {
    return is_string($fields[$name] ?? null) ? wp_unslash($fields[$name]) : '';
}

function print_redirect_list() {
    $search = request_text($_GET, 's');
    $rows = list_redirects(path_or_text($search));
    $pages = max(1, (int) ceil(count($rows) / REDIRECTS_PER_PAGE));
    $page = min($pages, max(1, (int) request_text($_GET, 'paged')));
    ?>
    <div class="wrap">
        <h1>Redirects</h1>
        <p>Remit's plugin sends these permanent redirects. Each applies only while its URL has no page of its own.</p>
        <form method="get" class="search-box">
            <input type="hidden" name="page" value="<?php echo esc_attr(REDIRECT_LIST); ?>">
            <input type="search" name="s" aria-label="Part of a URL" value="<?php echo esc_attr($search); ?>">
            <button class="button">Search redirects</button>
        </form>
        <p><?php echo esc_html(count($rows) === 1 ? '1 redirect' : number_format_i18n(count($rows)) . ' redirects'); ?></p>
        <table class="widefat striped">
            <thead><tr><th scope="col">From</th><th scope="col">To</th><th scope="col">Kind</th><td></td></tr></thead>
            <tbody><?php array_map('Remit\print_redirect_row', array_slice($rows, ($page - 1) * REDIRECTS_PER_PAGE, REDIRECTS_PER_PAGE)); ?></tbody>
        </table>
        <p><?php echo paginate_links(['base' => add_query_arg('paged', '%#%'), 'format' => '', 'current' => $page, 'total' => $pages]); ?></p>
    </div>
    <?php
}

function print_redirect_row($row) {
    ?>
    <tr>
        <td><?php echo esc_html($row['from']); ?></td>
        <td><a href="<?php echo esc_url($row['to']); ?>"><?php echo esc_html($row['to']); ?></a></td>
        <td><?php echo esc_html(ucfirst($row['kind'])); ?></td>
        <td><?php if (in_array($row['kind'], ['added', 'former archive'], true)) : ?>
            <form method="post" action="<?php echo esc_url(admin_url('admin-post.php')); ?>">
                <input type="hidden" name="action" value="<?php echo esc_attr(REMOVE_REDIRECT); ?>">
                <input type="hidden" name="_wpnonce" value="<?php echo esc_attr(wp_create_nonce(REMOVE_REDIRECT)); ?>">
                <button class="button-link button-link-delete" name="from" value="<?php echo esc_attr($row['from']); ?>">Remove</button>
            </form>
        <?php endif; ?></td>
    </tr>
    <?php
}
