<?php
/**
 * What the removal of a term does to menus, beyond the classic menu items that WordPress itself ties to the term.
 *
 * A block theme keeps its menus as blocks in the content of posts, with the URL that the term had. Such a link stays if
 * that URL will redirect, and is removed otherwise. What was below a removed link or item moves up one level.
 */

namespace Remit;

defined('ABSPATH') || exit;

const BLOCK_MENU_TYPES = "('wp_navigation', 'wp_template_part', 'wp_template', 'wp_block')";
/** WordPress escapes `>` in a block's attributes. */
const MENU_BLOCK = '~<!--\s+(?<closer>/)?wp:(?:core/)?navigation-(?:link|submenu)\s+(?<attributes>\{[^>]*\}\s+)?(?<void>/)?-->~';

/** Return the classic menu items that have the archive's URL as a custom link. */
function custom_item_ids($path) {
    global $wpdb;
    $find = "SELECT ID, meta_value FROM $wpdb->posts JOIN $wpdb->postmeta ON post_id = ID
        WHERE post_type = 'nav_menu_item' AND meta_key = '_menu_item_url' AND meta_value <> '' ORDER BY ID";
    $items = array_filter($wpdb->get_results($find), fn($item) => is_link_to($item->meta_value, $path));
    return array_map('intval', array_column($items, 'ID'));
}

function is_link_to($url, $path) {
    return is_string($url) && is_on_site($url) && location($url) === location($path);
}

/** The editor calls the taxonomy post_tag `tag`, and its early releases stored no `kind`. */
function is_block_of_term($attributes, $row, $path) {
    $has_taxonomy = in_array($attributes['type'] ?? '', [$row['taxonomy'], TERM_KINDS[$row['taxonomy']]], true);
    $has_id = is_scalar($attributes['id'] ?? null) && (int) $attributes['id'] === $row['term_id'];
    return ($has_taxonomy && $has_id) || is_link_to($attributes['url'] ?? null, $path);
}

/** Return the content without the term's links, their labels, and those of the links just below them. */
function without_term_links($content, $row, $path) {
    $found = ['removed' => [], 'raised' => []];
    $open = []; // for each enclosing link, whether it is removed
    $found['content'] = preg_replace_callback(MENU_BLOCK, function ($block) use ($row, $path, &$found, &$open) {
        if (!empty($block['closer'])) {
            return array_pop($open) ? '' : $block[0];
        }
        $attributes = (array) json_decode($block['attributes'] ?? '', true);
        $label = plain_name(wp_strip_all_tags(is_string($attributes['label'] ?? null) ? $attributes['label'] : ''));
        $is_removed = is_block_of_term($attributes, $row, $path);
        if ($is_removed || end($open)) {
            $found[$is_removed ? 'removed' : 'raised'][] = $label;
        }
        if (empty($block['void'])) {
            $open[] = $is_removed;
        }
        return $is_removed ? '' : $block[0];
    }, $content) ?? $content;
    return $found;
}

/** Return each block menu that links to the term, with its content before and after those links are removed. */
function block_menus($row, $path) {
    global $wpdb;
    $find = "SELECT ID, post_title, post_content FROM $wpdb->posts
        WHERE post_type IN " . BLOCK_MENU_TYPES . " AND post_status IN ('publish', 'draft') AND LOCATE('navigation-', post_content) ORDER BY ID";
    $menus = [];
    foreach ($wpdb->get_results($find) as $post) {
        $found = without_term_links($post->post_content, $row, $path);
        if ($found['removed']) {
            $menus[] = ['id' => (int) $post->ID, 'name' => plain_name($post->post_title), 'before' => $post->post_content] + $found;
        }
    }
    return limited($menus, 'block menus');
}

/** Return each classic item just below a deleted one, with its nearest ancestor that stays. WordPress would leave it an orphan. */
function raised_items($deleted_ids) {
    global $wpdb;
    $links = "SELECT meta_id, post_id, meta_value FROM $wpdb->postmeta WHERE meta_key = '_menu_item_menu_item_parent'";
    $deleted = id_list($deleted_ids);
    $parents = array_column($wpdb->get_results("$links AND post_id IN ($deleted)"), 'meta_value', 'post_id');
    $raised = [];
    foreach ($deleted_ids ? $wpdb->get_results("$links AND meta_value IN ($deleted) AND post_id NOT IN ($deleted) ORDER BY meta_id") : [] as $link) {
        $parent = $link->meta_value;
        for ($steps = 0; in_array((int) $parent, $deleted_ids, true); $steps++) {
            $parent = $steps < count($deleted_ids) ? $parents[$parent] ?? '0' : '0'; // the items may form a loop
        }
        $raised[] = ['meta_id' => (int) $link->meta_id, 'id' => (int) $link->post_id, 'from' => $link->meta_value, 'to' => $parent];
    }
    return $raised;
}

function classic_link($item_id) {
    $title = wp_setup_nav_menu_item(get_post($item_id))->title ?? '';
    return wp_array_slice_assoc(show_menu_item($item_id, ['name' => $title]), ['title', 'menu']);
}

function block_links($menus, $which) {
    $links = [];
    foreach ($menus as $menu) {
        foreach ($menu[$which] as $label) {
            $links[] = ['title' => $label, 'menu' => $menu['name']];
        }
    }
    return $links;
}

/** Return the links that stay as they are, because the archive will redirect. */
function redirecting_links($row, $path) {
    return [...array_map('Remit\classic_link', custom_item_ids($path)), ...block_links(block_menus($row, $path), 'removed')];
}

/** Return what a deletion does to menus besides deleting these items. It is empty if that is nothing. */
function plan_menu_changes($row, $path, $deleted_ids, $will_redirect) {
    $menus = $will_redirect ? [] : block_menus($row, $path);
    $raised = raised_items($deleted_ids);
    if (!$menus && !$raised) {
        return [];
    }
    $shown = [
        'removed' => block_links($menus, 'removed'),
        'raised' => [...array_map('Remit\classic_link', array_column($raised, 'id')), ...block_links($menus, 'raised')],
    ];
    return ['menus' => $menus, 'raised' => $raised, 'shown' => $shown];
}

/** Make the planned changes, or reverse them. No post is saved, so WordPress's filters leave the other blocks alone. */
function write_menu_changes($changes, $is_undo) {
    global $wpdb;
    foreach ($changes['menus'] ?? [] as $menu) {
        $wpdb->update($wpdb->posts, ['post_content' => $menu[$is_undo ? 'before' : 'content']], ['ID' => $menu['id']]);
    }
    foreach ($changes['raised'] ?? [] as $item) {
        [$old, $new] = $is_undo ? [$item['to'], $item['from']] : [$item['from'], $item['to']];
        $wpdb->update($wpdb->postmeta, ['meta_value' => $new], ['meta_id' => $item['meta_id'], 'meta_value' => $old]);
    }
}

function changed_menu_ids($changes) {
    return array_column([...$changes['menus'] ?? [], ...$changes['raised'] ?? []], 'id');
}

/** An undo writes a block menu's whole content, which would lose a later edit. A menu that was deleted stays deleted. */
function block_menus_obstacle($changes) {
    global $wpdb;
    foreach ($changes['menus'] ?? [] as $menu) {
        $content = $wpdb->get_var($wpdb->prepare("SELECT post_content FROM $wpdb->posts WHERE ID = %d", $menu['id']));
        if ($content !== null && $content !== $menu['content']) {
            return "The menu \"$menu[name]\" has been edited since.";
        }
    }
    return '';
}
