<?php
/**
 * The guarded writes merge_terms and delete_term. Both remove a term, and may give its posts to another, the heir.
 *
 * WordPress takes a term from one post at a time and recounts after each, so its time grows with the square of the posts.
 * Here one statement moves them all, and WordPress deletes only the emptied term. No post is saved, so none gets a new date.
 */

namespace Remit;

defined('ABSPATH') || exit;

const LISTED_POSTS_MAX = 20;
const TERM_POSTS_MAX = 20000; // keeps the receipt below the 4 MB that older databases allow for a statement

foreach (['merge_terms', 'delete_term'] as $remit_kind) {
    register_change($remit_kind, [
        'capability' => TERMS_CAPABILITY,
        'tables' => ['terms', 'term_taxonomy', 'termmeta', 'term_relationships', 'posts', 'postmeta'],
        'inspect' => fn($args) => inspect_removal($args, $remit_kind === 'merge_terms'),
        'write' => fn($args, $found) => remove_term(plan_removal($args, $remit_kind === 'merge_terms')),
        'inspect_undo' => 'Remit\inspect_removal_undo',
        'undo' => 'Remit\undo_removal',
        'forget' => 'Remit\forget_removal',
    ]);
}

/** Return the term_order of each object that has the term, by the object's ID. */
function memberships($row, $limit) {
    global $wpdb;
    $find = "SELECT object_id, term_order FROM $wpdb->term_relationships WHERE term_taxonomy_id = %d ORDER BY object_id LIMIT %d";
    return array_map('intval', array_column($wpdb->get_results($wpdb->prepare($find, $row['term_taxonomy_id'], $limit)), 'term_order', 'object_id'));
}

function ids_from($query) {
    global $wpdb;
    return array_map('intval', $wpdb->get_col($query));
}

function existing_posts($post_ids) {
    global $wpdb;
    return ids_from("SELECT ID FROM $wpdb->posts WHERE ID IN (" . id_list($post_ids) . ') ORDER BY ID');
}

function posts_with_term($post_ids, $row) {
    global $wpdb;
    $find = "SELECT object_id FROM $wpdb->term_relationships WHERE term_taxonomy_id = %d AND object_id IN (" . id_list($post_ids) . ')';
    return ids_from($wpdb->prepare($find, $row['term_taxonomy_id']));
}

function posts_with_other_term($post_ids, $row) {
    global $wpdb;
    $find = "SELECT DISTINCT object_id FROM $wpdb->term_relationships r STRAIGHT_JOIN $wpdb->term_taxonomy tt
        ON tt.term_taxonomy_id = r.term_taxonomy_id WHERE taxonomy = %s AND term_id <> %d AND object_id IN (" . id_list($post_ids) . ')';
    return ids_from($wpdb->prepare($find, $row['taxonomy'], $row['term_id']));
}

function count_posts($post_ids) {
    global $wpdb;
    $count = "SELECT post_type AS type, post_status AS status, COUNT(*) AS count FROM $wpdb->posts
        WHERE ID IN (" . id_list($post_ids) . ') GROUP BY post_type, post_status ORDER BY post_type, post_status';
    return array_map(fn($group) => ['count' => (int) $group['count']] + $group, $wpdb->get_results($count, ARRAY_A));
}

/** A post that visitors cannot see links to its row in wp-admin, which runs nothing of its content. */
function list_posts($post_ids, $gaining_ids) {
    global $wpdb;
    $find = "SELECT * FROM $wpdb->posts WHERE ID IN (" . id_list($post_ids) . ') ORDER BY post_date DESC, ID DESC LIMIT ' . LISTED_POSTS_MAX;
    return array_map(function ($row) use ($gaining_ids) {
        $post = new \WP_Post(sanitize_post($row, 'raw'));
        $in_admin = ['post_type' => $post->post_type, 'post_status' => $post->post_status, 'p' => $post->ID];
        return [
            'id' => $post->ID,
            'title' => $post->post_title,
            'type' => $post->post_type,
            'status' => $post->post_status,
            'url' => is_post_publicly_viewable($post) ? get_permalink($post) : add_query_arg($in_admin, admin_url('edit.php')),
            'is_gaining' => in_array($post->ID, $gaining_ids, true),
        ];
    }, $wpdb->get_results($find));
}

function menu_item_ids($row) {
    global $wpdb;
    $find = "SELECT DISTINCT ID FROM $wpdb->posts
        JOIN $wpdb->postmeta id ON id.post_id = ID AND id.meta_key = '_menu_item_object_id' AND id.meta_value = %s
        JOIN $wpdb->postmeta object ON object.post_id = ID AND object.meta_key = '_menu_item_object' AND object.meta_value = %s
        JOIN $wpdb->postmeta type ON type.post_id = ID AND type.meta_key = '_menu_item_type' AND type.meta_value = 'taxonomy'
        WHERE post_type = 'nav_menu_item' ORDER BY ID";
    return ids_from($wpdb->prepare($find, $row['term_id'], $row['taxonomy']));
}

function show_menu_item($item_id, $row) {
    $menus = wp_get_object_terms($item_id, 'nav_menu', ['fields' => 'names']);
    $title = get_post_field('post_title', $item_id, 'raw') ?: $row['name'];
    return ['id' => $item_id, 'title' => plain_name($title), 'menu' => plain_name(is_array($menus) ? implode(', ', $menus) : '')];
}

/** Return the rows of these posts and of what belongs to them, by table. */
function post_rows($post_ids) {
    global $wpdb;
    $rows = [];
    foreach (['posts' => 'ID', 'postmeta' => 'post_id', 'term_relationships' => 'object_id'] as $table => $column) {
        $rows[$table] = $wpdb->get_results("SELECT * FROM {$wpdb->$table} WHERE $column IN (" . id_list($post_ids) . ') ORDER BY 1, 2', ARRAY_A);
    }
    return $rows;
}

/** Return the post of each meta row that names the term, as a menu item's target or a primary category, by meta ID. */
function references_to($row, $post_ids, $menu_item_ids) {
    global $wpdb;
    $primary = $row['taxonomy'] === 'category' ? $post_ids : [];
    $keys = "'" . implode("','", [...array_values(PRIMARY_KEYS), OWN_PRIMARY]) . "'";
    $references = [];
    foreach ([$keys => $primary, "'_menu_item_object_id'" => $menu_item_ids] as $names => $owners) {
        $find = "SELECT meta_id, post_id FROM $wpdb->postmeta
            WHERE meta_key IN ($names) AND meta_value = %s AND post_id IN (" . id_list($owners) . ') ORDER BY meta_id';
        $references += array_column($wpdb->get_results($wpdb->prepare($find, $row['term_id'])), 'post_id', 'meta_id');
    }
    return array_map('intval', $references);
}

function refuse_removal($row, $heir, $descendant_ids) {
    $name = '"' . term_label($row) . '"';
    if (is_default_term($row)) {
        throw new Refusal('default_term', "$name is the site's default, which cannot be removed. Rename it, or merge the other one into it.");
    }
    if ($heir && in_array($heir['term_id'], [$row['term_id'], ...$descendant_ids], true)) {
        throw new Refusal('term_conflict', "$name cannot be merged into itself or into one of its own subcategories.");
    }
    require_term_right('delete_term', $row);
    $taxonomies = get_object_taxonomies('term');
    if ($taxonomies && wp_get_object_terms($row['term_id'], $taxonomies, ['fields' => 'ids'])) {
        throw new Refusal('term_has_translations', "A plugin keeps a language or other links for $name, which an undo could not restore. The user must remove it in WordPress.");
    }
}

/** Read all that a removal changes. With the recorded redirects, this is also what its undo gets. */
function plan_removal($args, $is_merge) {
    $taxonomy = taxonomy_of($args);
    $row = find_term($taxonomy, $args['term']);
    $descendant_ids = limited(descendant_ids($row['term_id'], $taxonomy), 'subcategories');
    $heir = $is_merge ? find_term($taxonomy, $args['into']) : term_row($taxonomy, default_term_id($taxonomy));
    refuse_removal($row, $is_merge ? $heir : null, $descendant_ids);
    $memberships = memberships($row, TERM_POSTS_MAX + 1);
    if (count($memberships) > TERM_POSTS_MAX) {
        throw new Refusal('term_too_large', 'More than ' . number_format(TERM_POSTS_MAX) . ' posts have "' . term_label($row) . '", which is too many for one request.');
    }
    $object_ids = array_keys($memberships);
    $post_ids = existing_posts($object_ids);
    $provided = $is_merge ? posts_with_term($post_ids, $heir) : posts_with_other_term($post_ids, $row);
    $url = archive_paths($taxonomy, [$row['term_id']])[$row['term_id']];
    $will_redirect = $is_merge || isset($args['redirect_to']);
    $menu_item_ids = limited(array_values(array_unique([...menu_item_ids($row), ...($will_redirect ? [] : custom_item_ids($url))])), 'menu items');
    $menu_changes = $is_merge ? [] : plan_menu_changes($row, $url, $menu_item_ids, $will_redirect);
    $children = term_rows($taxonomy, 'parent = %d', [$row['term_id']]);
    $new_parent = $is_merge ? $heir['term_id'] : $row['parent'];
    $moved_children = array_map(fn($child) => array_replace($child, ['parent' => $new_parent]), $children);
    foreach ($moved_children as $index => $child) {
        refuse_placement($child, $children[$index], [$row]);
    }
    $moves = moving_archives($taxonomy, $descendant_ids, $moved_children);
    return [
        'is_merge' => $is_merge,
        'term' => $row,
        'heir' => $heir,
        'meta' => term_meta_rows($row),
        'object_ids' => $object_ids,
        'orders' => array_filter($memberships),
        'orphan_ids' => array_values(array_diff($object_ids, $post_ids)),
        'gaining_ids' => $heir ? array_values(array_diff($post_ids, $provided)) : [],
        'references' => $is_merge ? references_to($row, $post_ids, $menu_item_ids) : [],
        'deleted_rows' => post_rows($is_merge ? [] : $menu_item_ids),
        'menu_items' => array_map(fn($item_id) => show_menu_item($item_id, $row), $menu_item_ids),
        'children' => $children,
        'new_parent' => $new_parent,
        'moves' => $moves,
        'url' => $url,
        'redirect_to' => isset($args['redirect_to']) ? site_path($args['redirect_to']) : '',
        'former_archives' => limited(redirects_to_term($row['term_id']), 'former URLs'),
    ] + array_filter(['menu_changes' => $menu_changes]); // without any, the version is the one that earlier releases computed
}

/** Return the entry that each location gets, or null if it will not redirect. */
function removal_redirects($plan) {
    $entries = [];
    foreach ([...array_column($plan['former_archives'], 'from'), $plan['url']] as $from) {
        $entry = $plan['redirect_to'] === '' ? null : ['from' => $from, 'to' => $plan['redirect_to'], 'archive' => true];
        $entries[location($from)] = $plan['is_merge'] ? redirect_to_term($from, $plan['heir']['term_id']) : $entry;
    }
    foreach ($plan['moves'] as $move) {
        $entries[location($move['from'])] = redirect_to_term($move['from'], $move['id']);
    }
    return $entries;
}

/** Describe a removal for its page, and for that of its undo. */
function describe_removal($plan, $post_ids) {
    $row = $plan['term'];
    $new_parent = term_row($row['taxonomy'], $plan['new_parent']);
    $former = array_column($plan['former_archives'], 'from');
    return [
        'is_merge' => $plan['is_merge'],
        'term' => show_term($row),
        'meta_keys' => array_values(array_unique(array_column($plan['meta'], 'meta_key'))),
        'heir' => $plan['heir'] ? show_term($plan['heir']) : null,
        'posts' => count_posts($post_ids),
        'children' => array_map(fn($child) => ['id' => $child['term_id'], 'name' => plain_name($child['name'])], $plan['children']),
        'new_parent' => $new_parent ? term_label($new_parent) : '',
        'moves' => $plan['moves'],
        'menu_items' => $plan['menu_items'],
        'redirect_to' => $plan['redirect_to'],
        'former_urls' => array_values(array_diff($former, [$plan['url']])),
    ];
}

function inspect_removal($args, $is_merge) {
    $plan = plan_removal($args, $is_merge);
    $entries = removal_redirects($plan);
    if ($plan['redirect_to'] !== '') {
        refuse_loop($plan['url'], $plan['redirect_to']);
        if (array_key_exists(location($plan['redirect_to']), $entries)) {
            throw new Refusal('redirect_loop', "This deletion also removes or moves $plan[redirect_to]. Redirect to a page that stays.");
        }
    }
    $shown = describe_removal($plan, $plan['object_ids']);
    if (!$is_merge) {
        $shown['gaining'] = count($plan['gaining_ids']);
        $shown['broken_redirects'] = $plan['redirect_to'] === '' ? redirects_to_path($plan['url']) : [];
    }
    // Which posts have the heir already is left out, so that a plan can merge several terms into one.
    $rows = [array_diff_key($plan, ['gaining_ids' => true]), stored_redirects_at(array_keys($entries))];
    if (isset($plan['menu_changes'])) { // the other blocks of a menu may change, as they do if a plan deletes two terms
        $rows[0]['menu_changes'] = $plan['menu_changes']['shown'];
    }
    $found = term_findings($plan['term']['taxonomy'], $shown, $rows) + unversioned_details($plan, $plan['object_ids']);
    if ($is_merge || $plan['redirect_to'] !== '') {
        $found['menu_links']['kept'] = redirecting_links($plan['term'], $plan['url']);
    }
    return $found;
}

/** A post's new title must not stop the change. */
function unversioned_details($plan, $post_ids) {
    return [
        'listed_posts' => list_posts($post_ids, $plan['gaining_ids']),
        'menu_links' => $plan['menu_changes']['shown'] ?? ['removed' => [], 'raised' => []],
        'menu_ids' => changed_menu_ids($plan['menu_changes'] ?? []),
    ];
}

function redirects_to_path($path) {
    $leading_there = array_filter(stored_redirects('"to":'), fn($entry) => location($entry['to']) === location($path));
    return array_column($leading_there, 'from');
}

function add_memberships($row, $object_ids, $orders) {
    global $wpdb;
    $values = array_map(fn($id) => sprintf('(%d,%d,%d)', $id, $row['term_taxonomy_id'], $orders[$id] ?? 0), $object_ids);
    if ($values) {
        $wpdb->query("INSERT INTO $wpdb->term_relationships (object_id, term_taxonomy_id, term_order) VALUES " . implode(',', $values));
    }
    recount($row);
}

function remove_memberships($row, $object_ids) {
    global $wpdb;
    $delete = "DELETE FROM $wpdb->term_relationships WHERE term_taxonomy_id = %d AND object_id IN (" . id_list($object_ids) . ')';
    $wpdb->query($wpdb->prepare($delete, $row['term_taxonomy_id']));
    recount($row);
}

function recount($row) {
    wp_update_term_count_now([$row['term_taxonomy_id']], $row['taxonomy']);
}

function set_parent($children, $parent_id) {
    global $wpdb;
    $update = "UPDATE $wpdb->term_taxonomy SET parent = %d WHERE term_taxonomy_id IN (" . id_list(array_column($children, 'term_taxonomy_id')) . ')';
    $wpdb->query($wpdb->prepare($update, $parent_id));
}

function repoint($references, $from, $to) {
    global $wpdb;
    $update = "UPDATE $wpdb->postmeta SET meta_value = %s WHERE meta_value = %s AND meta_id IN (" . id_list(array_keys($references)) . ')';
    $wpdb->query($wpdb->prepare($update, $to['term_id'], $from['term_id']));
}

function remove_term($plan) {
    ['term' => $row, 'heir' => $heir] = $plan;
    remove_memberships($row, $plan['object_ids']);
    if ($heir) {
        add_memberships($heir, $plan['gaining_ids'], $plan['orders']);
        repoint($plan['references'], $row, $heir);
    }
    set_parent($plan['children'], $plan['new_parent']);
    write_menu_changes($plan['menu_changes'] ?? [], false);
    forget_removal([], $plan); // WordPress looks for the term's menu items through its cache, and deletes them
    foreach ($plan['deleted_rows']['posts'] as $menu_item) {
        wp_delete_post((int) $menu_item['ID'], true);
    }
    $entries = removal_redirects($plan);
    $plan['redirects'] = record_redirects(array_keys($entries), function () use ($row, $entries) {
        delete_term_row($row);
        foreach ($entries as $location => $entry) {
            store_redirect($location, $entry);
        }
    });
    $plan['mark'] = $plan['is_merge'] ? "Merged into term $heir[term_id]." : '';
    $plan['time'] = microtime(true);
    $result = ['removed_term_id' => $row['term_id'], 'posts' => count($plan['object_ids']) - count($plan['orphan_ids'])];
    if (!$plan['is_merge'] && $plan['gaining_ids']) {
        $result['default_term_id'] = $heir['term_id'];
    }
    return ['result' => $result + ($plan['is_merge'] ? term_result($heir) : []), 'saved' => $plan];
}

/** Return the term_taxonomy_id of each menu that loses an item. */
function menus_of($plan) {
    return array_unique(array_column($plan['deleted_rows']['term_relationships'], 'term_taxonomy_id'));
}

function forget_removal($args, $saved) {
    if ($saved === null) {
        return;
    }
    $taxonomy = $saved['term']['taxonomy'];
    $terms = array_filter([$saved['term'], $saved['heir'], ...$saved['children']]);
    clean_term_cache(array_column($terms, 'term_id'), $taxonomy);
    wp_cache_delete($saved['term']['term_id'], 'term_meta');
    clean_object_term_cache($saved['object_ids'], get_taxonomy($taxonomy)->object_type[0] ?? 'post');
    foreach (array_unique($saved['references']) as $post_id) {
        wp_cache_delete($post_id, 'post_meta');
    }
    foreach ($saved['deleted_rows']['posts'] as $menu_item) {
        clean_post_cache(new \WP_Post((object) (['ID' => (int) $menu_item['ID'], 'filter' => 'raw'] + $menu_item)));
    }
    foreach (changed_menu_ids($saved['menu_changes'] ?? []) as $post_id) {
        clean_post_cache($post_id);
    }
    if ($menus = menus_of($saved)) {
        clean_term_cache($menus);
    }
    wp_cache_set('last_changed', microtime(), 'posts');
}

/** Return why the term cannot come back as it was, or ''. Posts that have been deleted since are no obstacle. */
function removal_obstacle($saved, $post_ids) {
    global $wpdb;
    ['term' => $row, 'heir' => $heir] = $saved;
    $find = "SELECT term_id FROM $wpdb->terms WHERE term_id = %d UNION SELECT term_id FROM $wpdb->term_taxonomy WHERE term_taxonomy_id = %d";
    if (ids_from($wpdb->prepare($find, $row['term_id'], $row['term_taxonomy_id'])) || existing_posts(array_column($saved['deleted_rows']['posts'], 'ID'))) {
        return 'The ID of the term or of one of its menu items is in use again.';
    }
    $expected = $saved['is_merge'] ? $post_ids : array_intersect($saved['gaining_ids'], $post_ids);
    if (($saved['is_merge'] || $expected) && !term_row($row['taxonomy'], $heir['term_id'])) {
        return '"' . plain_name($heir['name']) . '" has been merged or deleted since.';
    }
    if ($expected && ($retagged = array_diff($expected, posts_with_term($expected, $heir)))) {
        return 'Post ' . reset($retagged) . ' no longer has "' . plain_name($heir['name']) . '".';
    }
    return children_obstacle($saved) ?: menus_obstacle($saved) ?: placement_obstacle($row, null, $saved['children'])
        ?: redirects_obstacle($saved['redirects']) ?: later_merge_obstacle($saved);
}

function children_obstacle($saved) {
    $ancestors = ancestors_of($saved['term']);
    foreach ($saved['children'] as $child) {
        $parent_id = term_row($child['taxonomy'], $child['term_id'])['parent'] ?? null;
        if ($parent_id !== $saved['new_parent'] || isset($ancestors[$child['term_id']])) {
            return 'The subcategory "' . plain_name($child['name']) . '" has been moved or deleted since.';
        }
    }
    return '';
}

function menus_obstacle($saved) {
    global $wpdb;
    $menus = menus_of($saved);
    if (array_diff($menus, ids_from("SELECT term_taxonomy_id FROM $wpdb->term_taxonomy WHERE term_taxonomy_id IN (" . id_list($menus) . ')'))) {
        return 'A menu that linked to the term has been deleted since.';
    }
    return block_menus_obstacle($saved['menu_changes'] ?? []);
}

/** A post that got the heir from this merge must keep it while a later merge into the same term relies on that. */
function later_merge_obstacle($saved) {
    foreach ($saved['is_merge'] ? standing_changes('merge_terms', $saved['mark']) : [] as $other) {
        $is_later = $other['mark'] === $saved['mark'] && $other['time'] > $saved['time'];
        if ($is_later && array_intersect($other['object_ids'], $saved['gaining_ids'])) {
            return 'Some of these posts also had "' . plain_name($other['term']['name']) . '", which was merged later. Undo that merge first.';
        }
    }
    return '';
}

function inspect_removal_undo($saved) {
    $post_ids = existing_posts(array_diff($saved['object_ids'], $saved['orphan_ids']));
    $shown = describe_removal($saved, $post_ids);
    $shown['gaining'] = count(array_intersect($saved['gaining_ids'], $post_ids));
    $found = term_findings($saved['term']['taxonomy'], $shown, $post_ids) + unversioned_details($saved, $post_ids);
    return undo_findings($found, $saved, removal_obstacle($saved, $post_ids));
}

function undo_removal($saved, $found) {
    global $wpdb;
    refuse_obstacle($found);
    ['term' => $row, 'heir' => $heir] = $saved;
    $wpdb->insert($wpdb->terms, wp_array_slice_assoc($row, ['term_id', 'name', 'slug', 'term_group']));
    $wpdb->insert($wpdb->term_taxonomy, wp_array_slice_assoc($row, ['term_taxonomy_id', 'term_id', 'taxonomy', 'description', 'parent']));
    foreach (['termmeta' => $saved['meta']] + $saved['deleted_rows'] as $table => $rows) {
        foreach ($rows as $deleted) {
            $wpdb->insert($wpdb->$table, $deleted);
        }
    }
    if ($menus = menus_of($saved)) {
        wp_update_term_count_now($menus, 'nav_menu');
    }
    add_memberships($row, array_unique([...existing_posts($saved['object_ids']), ...$saved['orphan_ids']]), $saved['orders']);
    if ($heir) {
        remove_memberships($heir, $saved['gaining_ids']);
        repoint($saved['references'], $heir, $row);
    }
    set_parent($saved['children'], $row['term_id']);
    write_menu_changes($saved['menu_changes'] ?? [], true);
    restore_redirects($saved['redirects']);
    forget_removal([], $saved);
    return ['result' => term_result(save_term($row))]; // the save tells SEO and cache plugins that the term is back
}
