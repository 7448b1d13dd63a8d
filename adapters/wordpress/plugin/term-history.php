<?php
/**
 * GET /remit/v1/term-history?post=ID lists Remit's merges and deletions of terms that a post had, newest first.
 * They save no post, so only their receipts tell them from an editor's change.
 */

namespace Remit;

defined('ABSPATH') || exit;

add_action('rest_api_init', fn() => register_rest_route('remit/v1', '/term-history', [
    'methods' => 'GET',
    'args' => ['post' => ['type' => 'integer', 'minimum' => 1, 'required' => true]],
    'callback' => fn($request) => ['removals' => removals_from_post((int) $request['post'])],
    'permission_callback' => fn($request) => current_user_can('edit_post', (int) $request['post']),
]));

function removals_from_post($post_id) {
    $removals = [];
    foreach (receipts_containing(serialize('removed_term_id')) as $receipt) {
        $saved = $receipt['saved'] ?? [];
        if (!in_array($post_id, $saved['object_ids'] ?? [], true)) {
            continue;
        }
        $is_added = in_array($post_id, $saved['gaining_ids'], true);
        $heir = $saved['is_merge'] || $is_added ? $saved['heir'] : null;
        $removals[] = [
            'time' => $saved['time'],
            'taxonomy' => $saved['term']['taxonomy'],
            'term_id' => $saved['term']['term_id'],
            'name' => plain_name($saved['term']['name']),
            'heir_id' => $heir['term_id'] ?? 0,
            'heir_name' => plain_name($heir['name'] ?? ''),
            'is_merge' => $saved['is_merge'],
            'is_heir_added' => $is_added,
            'is_undone' => !empty($receipt['is_undone']),
        ];
    }
    return wp_list_sort($removals, 'time', 'DESC');
}
