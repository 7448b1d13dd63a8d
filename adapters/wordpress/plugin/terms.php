<?php
/** The read terms, and the guarded writes create_term and change_term, for categories and tags. */

namespace Remit;

defined('ABSPATH') || exit;

const TERMS_CAPABILITY = 'manage_categories';
const TERMS_PER_PAGE = 100;
const TERM_FIELDS = ['name', 'slug', 'description', 'parent'];
const TERM_TEXT_CHARS_MAX = 200;
const TERM_DEPENDENTS_MAX = 200; // of subcategories, menu items and redirects, each of which takes several queries

register_read('terms', 'edit_posts', 'Remit\list_terms');

register_change('create_term', [
    'capability' => TERMS_CAPABILITY,
    'tables' => ['terms', 'term_taxonomy', 'termmeta'],
    'inspect' => 'Remit\inspect_creation',
    'write' => 'Remit\create_term',
    'inspect_undo' => 'Remit\inspect_creation_undo',
    'undo' => 'Remit\undo_creation',
    'forget' => 'Remit\forget_terms',
]);

register_change('change_term', [
    'capability' => TERMS_CAPABILITY,
    'tables' => ['terms', 'term_taxonomy', 'termmeta'],
    'inspect' => 'Remit\inspect_term_change',
    'write' => 'Remit\change_term',
    'inspect_undo' => 'Remit\inspect_term_change_undo',
    'undo' => 'Remit\undo_term_change',
    'forget' => 'Remit\forget_terms',
]);

function taxonomy_of($args) {
    return array_search($args['kind'] ?? '', TERM_KINDS, true) ?: 'category';
}

/** Read terms from the database. Plugins filter get_terms(), such as by language, and a cache takes no locks. */
function term_rows($taxonomy, $condition, $values = [], $limit = '') {
    global $wpdb;
    $find = "SELECT t.term_id, name, slug, term_group, term_taxonomy_id, taxonomy, description, parent
        FROM $wpdb->terms t JOIN $wpdb->term_taxonomy tt ON tt.term_id = t.term_id
        WHERE taxonomy = %s AND ($condition) ORDER BY name, t.term_id $limit";
    return array_map(function ($row) {
        foreach (['term_id', 'term_group', 'term_taxonomy_id', 'parent'] as $column) {
            $row[$column] = (int) $row[$column];
        }
        return $row;
    }, $wpdb->get_results($wpdb->prepare($find, $taxonomy, ...$values), ARRAY_A));
}

function term_row($taxonomy, $term_id) {
    return term_rows($taxonomy, 't.term_id = %d', [$term_id])[0] ?? null;
}

/** Find a term by its ID, name or slug. In a text, the name comes first, because a term may be named after a year. */
function find_term($taxonomy, $reference) {
    $kind = TERM_KINDS[$taxonomy];
    $rows = [];
    if (is_string($reference)) {
        $rows = term_rows($taxonomy, 'name IN (%s, %s)', [$reference, htmlspecialchars($reference, ENT_NOQUOTES)]);
        $rows = array_filter($rows, fn($row) => plain_name($row['name']) === $reference) ?: $rows;
        $rows = $rows ?: term_rows($taxonomy, 'slug IN (%s, %s)', [$reference, rawurlencode($reference)]);
    }
    if (!$rows && preg_match('~^\d+\z~', (string) $reference)) {
        $rows = term_rows($taxonomy, 't.term_id = %d', [$reference]);
    }
    if (!$rows) {
        throw new Refusal('unknown_term', "No $kind has the ID, name or slug \"$reference\". Look it up with the tool that lists terms.");
    }
    if (count($rows) > 1) {
        $choices = implode(', ', array_map(fn($row) => "$row[term_id] (" . term_label($row) . ')', $rows));
        throw new Refusal('ambiguous_term', "More than one $kind is named \"$reference\". Give one of these IDs: $choices.");
    }
    return reset($rows);
}

function plain_name($stored) {
    return html_entity_decode($stored, ENT_QUOTES | ENT_HTML5, 'UTF-8');
}

/** Return the rows of a term's parent, its parent and so on. */
function ancestors_of($row) {
    $found = [];
    while ($row['parent'] && !isset($found[$row['parent']]) && ($row = term_row($row['taxonomy'], $row['parent']))) {
        $found[$row['term_id']] = $row;
    }
    return $found;
}

function term_label($row) {
    return plain_name(implode(' > ', array_column([...array_reverse(ancestors_of($row)), $row], 'name')));
}

/** Return a term as people and agents see it. */
function show_term($row) {
    $ancestors = ancestors_of($row);
    return [
        'id' => $row['term_id'],
        'name' => plain_name($row['name']),
        'slug' => rawurldecode($row['slug']),
        'description' => $row['description'],
        'parent' => plain_name(implode(' > ', array_column(array_reverse($ancestors), 'name'))),
        'ancestors' => array_keys($ancestors),
        'url' => archive_paths($row['taxonomy'], [$row['term_id']], [$row])[$row['term_id']],
    ];
}

/** Return the paths that these terms' archives have if the terms in $rows are stored as given. They need not exist. */
function archive_paths($taxonomy, $term_ids, $rows = []) {
    $assumed = array_column($rows, null, 'term_id');
    $load = fn($term_id) => isset($assumed[$term_id]) ? new \WP_Term((object) $assumed[$term_id]) : get_term($term_id, $taxonomy);
    $assume_term = fn($term) => isset($assumed[$term->term_id]) ? $load($term->term_id) : $term;
    $assume_ancestors = function ($ancestors, $term_id, $type) use ($taxonomy, $load) {
        if ($type !== $taxonomy) {
            return $ancestors;
        }
        $found = [];
        while (($term_id = $load($term_id)->parent ?? 0) && $load($term_id) && !in_array($term_id, $found, true)) {
            $found[] = $term_id;
        }
        return $found;
    };
    add_filter('get_term', $assume_term, 0);
    add_filter('get_ancestors', $assume_ancestors, 0, 3);
    $paths = array_map(fn($term_id) => archive_path($load($term_id)), $term_ids);
    remove_filter('get_term', $assume_term, 0);
    remove_filter('get_ancestors', $assume_ancestors, 0);
    return array_combine($term_ids, $paths);
}

/** List the archives that move if the terms in $rows are stored as given. */
function moving_archives($taxonomy, $term_ids, $rows) {
    $after = archive_paths($taxonomy, $term_ids, $rows);
    $moves = [];
    foreach (archive_paths($taxonomy, $term_ids) as $term_id => $path) {
        if ($path !== $after[$term_id]) {
            $moves[] = ['id' => $term_id, 'from' => $path, 'to' => $after[$term_id]];
        }
    }
    return $moves;
}

function move_locations($moves) {
    return array_map('Remit\location', array_column($moves, 'from'));
}

function limited($items, $what) {
    if (count($items) > TERM_DEPENDENTS_MAX) {
        throw new Refusal('term_too_large', 'This change involves ' . count($items) . " $what, and the limit is " . TERM_DEPENDENTS_MAX . '.');
    }
    return $items;
}

/** WordPress's own count omits drafts and other types, so the posts are counted here. */
function list_terms($args) {
    global $wpdb;
    $search = (string) ($args['search'] ?? '');
    $like = fn($text) => '%' . $wpdb->esc_like($text) . '%';
    $page = max(1, (int) ($args['page'] ?? 1));
    $limit = sprintf('LIMIT %d OFFSET %d', TERMS_PER_PAGE + 1, ($page - 1) * TERMS_PER_PAGE);
    $values = [$like($search), $like(htmlspecialchars($search, ENT_NOQUOTES)), $like(rawurlencode($search))];
    $rows = term_rows(taxonomy_of($args), 'name LIKE %s OR name LIKE %s OR slug LIKE %s', $values, $limit);
    $listed = array_slice($rows, 0, TERMS_PER_PAGE);
    $count = "SELECT term_taxonomy_id, COUNT(*) AS posts FROM $wpdb->term_relationships JOIN $wpdb->posts ON ID = object_id
        WHERE term_taxonomy_id IN (" . id_list(array_column($listed, 'term_taxonomy_id')) . ') GROUP BY term_taxonomy_id';
    $counts = array_column($wpdb->get_results($count), 'posts', 'term_taxonomy_id');
    $terms = array_map(function ($row) use ($counts) {
        $term = array_filter(wp_array_slice_assoc(show_term($row), ['id', 'name', 'slug', 'parent', 'url']), 'strlen');
        return $term + ['posts' => (int) ($counts[$row['term_taxonomy_id']] ?? 0)] + (is_default_term($row) ? ['is_default' => true] : []);
    }, $listed);
    return ['terms' => $terms, 'next_page' => count($rows) > TERMS_PER_PAGE ? $page + 1 : null];
}

function is_default_term($row) {
    return $row['term_id'] === default_term_id($row['taxonomy']);
}

function default_term_id($taxonomy) {
    return (int) get_option($taxonomy === 'category' ? 'default_category' : "default_term_$taxonomy");
}

function require_term_right($capability, $row) {
    if (!current_user_can($capability, $row['term_id'])) {
        throw new Refusal('not_permitted', "Remit's WordPress account lacks the right $capability for \"" . term_label($row) . '".');
    }
}

/** Return the row with the fields that the arguments set, as WordPress would store them. */
function with_given_fields($row, $args) {
    foreach (['name', 'slug', 'description'] as $field) {
        if (!isset($args[$field])) {
            continue;
        }
        // WordPress would remove what looks like a tag or a percent-encoded byte from a name.
        $text = $field === 'name' ? preg_replace('~%(?=[0-9a-f]{2})~i', '&#037;', htmlspecialchars($args[$field], ENT_NOQUOTES)) : $args[$field];
        $row[$field] = wp_unslash(sanitize_term_field($field, wp_slash($text), $row['term_id'], $row['taxonomy'], 'db'));
        if ($field !== 'description' && (empty($row[$field]) || mb_strlen($row[$field]) > TERM_TEXT_CHARS_MAX)) {
            throw new Refusal('invalid_term', "WordPress cannot store this $field, because it would be empty or too long.");
        }
    }
    if (isset($args['parent'])) {
        $row['parent'] = in_array($args['parent'], [0, '0', ''], true) ? 0 : find_term($row['taxonomy'], $args['parent'])['term_id'];
    }
    return $row;
}

/** Return why this row cannot be stored beside the other terms, or ''. Only fields that differ from $old count, and no term in $leaving. */
function placement_obstacle($row, $old = null, $leaving = []) {
    $kind = TERM_KINDS[$row['taxonomy']];
    $differs = fn($field) => $old === null || $row[$field] !== $old[$field];
    $ignored = id_list(array_column([$row, ...$leaving], 'term_id'));
    $others = fn($condition, ...$values) => term_rows($row['taxonomy'], "$condition AND t.term_id NOT IN ($ignored)", $values);
    if ($differs('parent') && $row['parent']) {
        $ancestors = ancestors_of($row);
        if (!$ancestors) {
            return 'The former parent category no longer exists.';
        }
        if (isset($ancestors[$row['term_id']])) {
            return 'A category cannot be below itself or one of its own subcategories.';
        }
    }
    if ($differs('slug') && ($holder = $others('slug = %s', $row['slug'])[0] ?? null)) {
        return "The slug \"" . rawurldecode($row['slug']) . "\" belongs to $kind $holder[term_id], \"" . term_label($holder) . '".';
    }
    $namesakes = $differs('name') || $differs('parent') ? $others('name = %s AND parent = %d', $row['name'], $row['parent']) : [];
    foreach ($namesakes as $namesake) { // the database also ignores accents, and WordPress does not
        if (strcasecmp($namesake['name'], $row['name']) === 0) {
            return ucfirst($kind) . " $namesake[term_id] is already named \"" . term_label($namesake) . '". Merge the two, or choose another name.';
        }
    }
    return '';
}

function refuse_placement($row, $old = null, $leaving = []) {
    if ($obstacle = placement_obstacle($row, $old, $leaving)) {
        throw new Refusal('term_conflict', $obstacle);
    }
}

/**
 * Create or update a term through WordPress, so that plugins hear of it, but with exactly these values.
 *
 * WordPress filters every field on each save, and would strip markup from a description that the call does not change.
 */
function save_term($row) {
    $pins = [];
    foreach (['name', 'slug', 'description'] as $field) {
        $hook = "pre_$row[taxonomy]_$field";
        $pins[$hook] = function () use ($row, $field, $hook, &$pins) {
            remove_filter($hook, $pins[$hook], PHP_INT_MAX); // a plugin may save other terms in turn
            return wp_slash($row[$field]);
        };
        add_filter($hook, $pins[$hook], PHP_INT_MAX);
    }
    $fields = wp_slash(wp_array_slice_assoc($row, TERM_FIELDS));
    $ids = checked($row['term_id']
        ? wp_update_term($row['term_id'], $row['taxonomy'], $fields)
        : wp_insert_term($fields['name'], $row['taxonomy'], $fields));
    $stored = term_row($row['taxonomy'], $ids['term_id']);
    foreach (TERM_FIELDS as $field) {
        if (($stored[$field] ?? null) !== $row[$field]) {
            throw new Refusal('refused_by_wordpress', "WordPress would store another $field than the approved one, so nothing was written.");
        }
    }
    return $stored;
}

/** Complete what an inspection found. Its version covers all that the page shows, and the rows behind it. */
function term_findings($taxonomy, $shown, $rows) {
    $shown['in_post_urls'] = $taxonomy === 'category' && strpos((string) get_option('permalink_structure'), '%category%') !== false;
    return ['versions' => ['term' => digest([$shown, $rows])], 'kind' => TERM_KINDS[$taxonomy]] + $shown;
}

function term_result($row) {
    return ['term_id' => $row['term_id'], 'url' => get_term_link(new \WP_Term((object) $row))];
}

function forget_terms($args, $saved) {
    if ($saved !== null) {
        clean_term_cache($saved['term']['term_id'], $saved['term']['taxonomy']);
        wp_cache_delete($saved['term']['term_id'], 'term_meta');
    }
}

function new_term_row($args) {
    $taxonomy = taxonomy_of($args);
    $row = with_given_fields(['term_id' => 0, 'taxonomy' => $taxonomy, 'slug' => '', 'description' => '', 'parent' => 0], $args);
    if ($row['slug'] === '') {
        $row['slug'] = wp_unique_term_slug(with_given_fields($row, ['slug' => $row['name']])['slug'], (object) $row);
    }
    return $row;
}

function inspect_creation($args) {
    $row = new_term_row($args);
    refuse_placement($row);
    $term = show_term($row);
    $term['url'] = preg_match('~[?&]cat=~', $term['url']) ? '' : $term['url']; // its ID is not known yet
    $replaced = $term['url'] === '' ? '' : redirect_target(location($term['url']));
    return term_findings($row['taxonomy'], ['after' => $term, 'replaced_redirect' => $replaced], $row);
}

function create_term($args, $found) {
    $row = save_term(new_term_row($args));
    return ['result' => term_result($row), 'saved' => ['term' => $row, 'meta' => term_meta_rows($row)]];
}

function term_meta_rows($row) {
    global $wpdb;
    return $wpdb->get_results($wpdb->prepare("SELECT * FROM $wpdb->termmeta WHERE term_id = %d ORDER BY meta_id", $row['term_id']), ARRAY_A);
}

function inspect_creation_undo($saved) {
    $row = $saved['term'];
    $name = '"' . plain_name($row['name']) . '"';
    $obstacle = '';
    if (term_row($row['taxonomy'], $row['term_id']) !== $row || term_meta_rows($row) !== $saved['meta']) {
        $obstacle = "$name has been changed or deleted since.";
    } elseif (is_in_use($row)) {
        $obstacle = "$name is in use by now. Propose to merge or delete it instead.";
    }
    return undo_findings(term_findings($row['taxonomy'], ['before' => show_term($row)], $row), $saved, $obstacle);
}

function is_in_use($row) {
    return is_default_term($row) || memberships($row, 1) || descendant_ids($row['term_id'], $row['taxonomy'])
        || menu_item_ids($row) || array_filter(redirects_to_term($row['term_id']), 'Remit\destination');
}

function undo_creation($saved, $found) {
    refuse_obstacle($found);
    delete_term_row($saved['term']);
    return ['result' => ['term_id' => $saved['term']['term_id']]];
}

function delete_term_row($row) {
    require_term_right('delete_term', $row);
    if (checked(wp_delete_term($row['term_id'], $row['taxonomy'])) !== true) {
        throw new Refusal('refused_by_wordpress', 'WordPress refused to delete "' . plain_name($row['name']) . '".');
    }
}

/** Describe the change of a term's row from $old to $new. */
function describe_term_change($old, $new) {
    $is_moved = $old['slug'] !== $new['slug'] || $old['parent'] !== $new['parent'];
    $term_ids = $is_moved ? [$old['term_id'], ...limited(descendant_ids($old['term_id'], $old['taxonomy']), 'subcategories')] : [];
    $moves = moving_archives($old['taxonomy'], $term_ids, [$new]);
    return ['before' => show_term($old), 'after' => show_term($new), 'moves' => $moves, 'is_changed' => $old !== $new];
}

function inspect_term_change($args) {
    $old = find_term(taxonomy_of($args), $args['term']);
    require_term_right('edit_term', $old);
    $new = with_given_fields($old, $args);
    refuse_placement($new, $old);
    $shown = describe_term_change($old, $new);
    return term_findings($old['taxonomy'], $shown, [$old, $new, stored_redirects_at(move_locations($shown['moves']))]);
}

function change_term($args, $found) {
    $old = term_row(taxonomy_of($args), $found['before']['id']);
    $new = with_given_fields($old, $args);
    $redirects = record_redirects(move_locations($found['moves']), fn() => save_term($new));
    return ['result' => term_result($new), 'saved' => ['term' => $old, 'written' => $new, 'redirects' => $redirects]];
}

/** Return the present row with the earlier values of the fields that the write changed. */
function with_restored_fields($row, $saved) {
    return array_replace($row, array_diff_assoc($saved['term'], $saved['written']));
}

function inspect_term_change_undo($saved) {
    $written = $saved['written'];
    $now = term_row($written['taxonomy'], $written['term_id']);
    $changed = array_diff_assoc($written, $saved['term']);
    if ($now === null || array_diff_assoc($changed, $now)) {
        $now = $written;
        $obstacle = '"' . plain_name($written['name']) . '" has been changed or deleted since.';
    } else {
        $obstacle = placement_obstacle(with_restored_fields($now, $saved), $now) ?: redirects_obstacle($saved['redirects']);
    }
    $shown = describe_term_change($now, with_restored_fields($now, $saved));
    return undo_findings(term_findings($written['taxonomy'], $shown, $now), $saved, $obstacle);
}

function undo_term_change($saved, $found) {
    refuse_obstacle($found);
    $now = term_row($saved['term']['taxonomy'], $saved['term']['term_id']);
    require_term_right('edit_term', $now);
    remove_filter('wp_update_term_data', 'Remit\remember_former_archives', PHP_INT_MAX);
    $row = save_term(with_restored_fields($now, $saved));
    add_filter('wp_update_term_data', 'Remit\remember_former_archives', PHP_INT_MAX, 4);
    restore_redirects($saved['redirects']);
    return ['result' => term_result($row)];
}
