<?php
/** Lists, moderates and answers comments. No email address, IP address or avatar of a commenter leaves the site. */

namespace Remit;

defined('ABSPATH') || exit;

const COMMENT_STATUSES = ['pending' => '0', 'approved' => '1', 'spam' => 'spam', 'trash' => 'trash'];
const COMMENTS_MAX = 100;
const LISTED_CHARS_MAX = 1000;
const EMAIL_ADDRESS = '~[\w.+-]{1,64}(@|%40|&#0*64;)[\w-]{1,63}(\.[\w-]{1,63}){1,8}~u';
const TRASH_META = "('_wp_trash_meta_status', '_wp_trash_meta_time')";
/** Other types, such as a shop's order notes and the editor's notes, are not public and belong to their plugins. */
const IS_PUBLIC_TYPE = "comment_type IN ('', 'comment', 'pingback', 'trackback', 'review')";

register_read('comments', 'moderate_comments', 'Remit\list_comments');

register_change('moderate_comments', [
    'capability' => 'moderate_comments',
    'tables' => ['comments', 'commentmeta', 'posts'],
    'inspect' => fn($args) => inspect_comments(array_keys($args['statuses'] ?? []), $args['parents'] ?? []),
    'write' => 'Remit\moderate_comments',
    'inspect_undo' => 'Remit\inspect_written_comments',
    'undo' => 'Remit\restore_comments',
    'still_binding' => 'Remit\versions_of_remaining',
    'forget' => fn($args) => forget_comments(array_keys($args['statuses'] ?? [])),
]);

register_change('reply_to_comment', [
    'capability' => 'moderate_comments',
    'tables' => ['comments', 'commentmeta', 'posts'],
    'inspect' => 'Remit\inspect_reply',
    'write' => 'Remit\write_reply',
    'inspect_undo' => fn($saved) => ['written' => $saved] + inspect_written_comments([$saved['id'] => $saved]),
    'undo' => function ($saved) {
        $outcome = set_comment_status($saved['id'], 'trash') ? ['status' => 'trash'] : ['gone' => [$saved['id']]];
        return ['result' => ['reply_id' => $saved['id']] + $outcome];
    },
    'still_binding' => 'Remit\versions_of_remaining',
    'forget' => fn($args, $saved) => forget_comments([$args['comment_id'] ?? 0, $saved['id'] ?? 0]),
]);

function list_comments($args) {
    global $wpdb;
    $is_single = !empty($args['comment_id']);
    $where = $is_single ? 'TRUE' : $wpdb->prepare('comment_approved = %s', COMMENT_STATUSES[$args['status'] ?? ''] ?? '0');
    foreach (['comment_id' => 'comment_ID', 'post_id' => 'comment_post_ID', 'parent_id' => 'comment_parent'] as $name => $column) {
        $where .= empty($args[$name]) ? '' : $wpdb->prepare(" AND $column = %d", $args[$name]);
    }
    $not_listed = other_types_note($where);
    $where .= ' AND ' . IS_PUBLIC_TYPE;
    $limit = max(1, min(COMMENTS_MAX, (int) ($args['limit'] ?? COMMENTS_MAX)));
    $older = empty($args['before_id']) ? '' : $wpdb->prepare('AND comment_ID < %d', $args['before_id']);
    $rows = $wpdb->get_results("SELECT * FROM $wpdb->comments WHERE $where $older ORDER BY comment_ID DESC LIMIT " . ($limit + 1));
    $page = array_slice($rows, 0, $limit);
    return [
        'total' => (int) $wpdb->get_var("SELECT COUNT(*) FROM $wpdb->comments WHERE $where"),
        'comments' => array_map(fn($row) => comment_for_agent($row, $is_single), array_values(array_filter($page, 'Remit\may_moderate'))),
        'next_before_id' => count($rows) > $limit ? (int) end($page)->comment_ID : null,
    ] + ($not_listed === '' ? [] : ['not_listed' => $not_listed]);
}

function other_types_note($where) {
    global $wpdb;
    $count = "SELECT comment_type, COUNT(*) AS count FROM $wpdb->comments WHERE $where AND NOT " . IS_PUBLIC_TYPE . ' GROUP BY 1 ORDER BY 1';
    $counts = array_map(fn($group) => "$group->count of the type $group->comment_type", $wpdb->get_results($count));
    $reason = 'Remit cannot tell whether such types are public, so a person must moderate them in WordPress.';
    return $counts ? 'Not listed or counted: ' . implode(', ', $counts) . ". $reason" : '';
}

/** People also type their address as their name or in their text. Empty fields are left out. */
function comment_for_agent($row, $is_whole) {
    $comment = describe_comment($row);
    if (!$comment['post_is_public']) {
        return wp_array_slice_assoc($comment, ['id', 'status', 'date', 'post_id']) + ['withheld' => 'Its post is not public.'];
    }
    unset($comment['post_is_public']);
    foreach (['author', 'website', 'text'] as $name) {
        $text = str_ireplace(array_filter([$row->comment_author_email, $row->comment_author_IP]), '[address]', $comment[$name]);
        $comment[$name] = (string) preg_replace(EMAIL_ADDRESS, '[address]', $text);
    }
    if (!$is_whole && mb_strlen($comment['text']) > LISTED_CHARS_MAX) {
        $comment['text'] = mb_substr($comment['text'], 0, LISTED_CHARS_MAX);
        $comment['text_is_cut'] = true;
    }
    return array_filter($comment, fn($value) => !in_array($value, ['', 0, []], true));
}

/** Read past the object cache, which can be older than the table. */
function comment_row($id) {
    global $wpdb;
    return $wpdb->get_row($wpdb->prepare("SELECT * FROM $wpdb->comments WHERE comment_ID = %d AND " . IS_PUBLIC_TYPE, $id));
}

/** Whether no comment of any type has this ID. A failed read proves nothing. */
function is_gone($id) {
    global $wpdb;
    return $wpdb->get_var($wpdb->prepare("SELECT COUNT(*) FROM $wpdb->comments WHERE comment_ID = %d", $id)) === '0';
}

function may_moderate($row) {
    return current_user_can('edit_comment', new \WP_Comment($row));
}

function describe_comment($row) {
    global $wpdb;
    $post = $wpdb->get_row($wpdb->prepare("SELECT * FROM $wpdb->posts WHERE ID = %d", $row->comment_post_ID));
    $replies = "SELECT comment_ID FROM $wpdb->comments WHERE comment_parent = %d AND comment_approved = '1' ORDER BY comment_ID";
    return [
        'id' => (int) $row->comment_ID,
        'status' => array_search($row->comment_approved, COMMENT_STATUSES, true) ?: $row->comment_approved,
        'type' => $row->comment_type ?: 'comment',
        'date' => mysql_to_rfc3339($row->comment_date_gmt) . 'Z',
        'author' => $row->comment_author,
        'website' => $row->comment_author_url,
        'text' => $row->comment_content,
        'parent_id' => (int) $row->comment_parent,
        'reply_ids' => array_map('intval', $wpdb->get_col($wpdb->prepare($replies, $row->comment_ID))),
        'post_id' => (int) $row->comment_post_ID,
        'post_title' => $post->post_title ?? '',
        'post_is_public' => $post && is_post_publicly_viewable(new \WP_Post($post)) && $post->post_password === '',
    ];
}

/** What a reader of the comment sees. The status is a version of its own, which Remit can predict within a plan. */
function comment_digest($row) {
    return digest([$row->comment_post_ID, $row->comment_parent, $row->comment_author, $row->comment_author_url, $row->comment_content]);
}

/**
 * `gone` has the IDs that no longer exist, and `missing` those that the account may not moderate.
 *
 * $parents has the earlier parent of each comment. WordPress gives the replies to a deleted comment another one, and that is no edit.
 */
function inspect_comments($ids, $parents = []) {
    if (count($ids) > COMMENTS_MAX) {
        throw new Refusal('invalid_arguments', 'Name at most ' . COMMENTS_MAX . ' comments.', 400);
    }
    $found = ['versions' => [], 'comments' => [], 'missing' => [], 'gone' => [], 'has_trash' => (bool) EMPTY_TRASH_DAYS];
    $found['nests_comments'] = (bool) get_option('thread_comments');
    foreach ($ids as $id) {
        $row = comment_row($id);
        if (!$row || !may_moderate($row)) {
            $found[is_gone($id) ? 'gone' : 'missing'][] = (int) $id;
            continue;
        }
        if (!empty($parents[$id]) && is_gone($parents[$id])) {
            $row->comment_parent = (string) (int) $parents[$id];
        }
        $comment = describe_comment($row) + ['parent' => describe_parent($row)];
        $found['comments'][] = $comment;
        $found['versions']["comment $id"] = comment_digest($row);
        $found['versions']["status $id"] = $comment['status'];
        $found['versions']["replies $id"] = (string) count($comment['reply_ids']);
    }
    return $found;
}

function describe_parent($row) {
    $parent = $row->comment_parent ? comment_row($row->comment_parent) : null;
    return $parent && may_moderate($parent) ? ['author' => $parent->comment_author, 'text' => $parent->comment_content] : null;
}

function inspect_written_comments($saved) {
    $parents = array_map(fn($written) => $written['parent'] ?? 0, $saved);
    return inspect_comments(array_keys($saved), $parents) + ['written' => (object) $saved];
}

/** A comment that has been deleted for good stops no other. Nor do fewer published replies than the approver was told of. */
function versions_of_remaining($approved, $found) {
    if (isset($approved['same reply'])) { // a reply needs its comment
        return $approved;
    }
    foreach ($found['gone'] as $id) {
        unset($approved["comment $id"], $approved["status $id"], $approved["replies $id"]);
    }
    foreach ($found['comments'] as ['id' => $id]) {
        if (isset($approved["replies $id"])) {
            $approved["replies $id"] = (string) min((int) $approved["replies $id"], (int) $found['versions']["replies $id"]);
        }
    }
    return $approved;
}

function moderate_comments($args, $found) {
    global $wpdb;
    if ($found['missing']) {
        throw new Refusal('unknown_comment', "Comment {$found['missing'][0]} does not exist.");
    }
    $saved = [];
    $counts = [];
    $gone = $found['gone'];
    foreach ($found['comments'] as ['id' => $id, 'status' => $before, 'parent_id' => $parent]) {
        $after = $args['statuses'][$id];
        if ($after === $before) {
            continue;
        }
        $find = "SELECT * FROM $wpdb->commentmeta WHERE comment_id = %d AND meta_key IN " . TRASH_META;
        $meta = $wpdb->get_results($wpdb->prepare($find, $id), ARRAY_A);
        if (!set_comment_status($id, $after)) {
            $gone[] = $id;
            continue;
        }
        $digest = $found['versions']["comment $id"];
        $saved[$id] = ['before' => $before, 'after' => $after, 'meta' => $meta, 'digest' => $digest, 'parent' => $parent];
        $counts[$after] = ($counts[$after] ?? 0) + 1;
    }
    $deleted = array_values(array_filter(array_keys($saved), 'Remit\is_gone'));
    return ['result' => $counts + array_filter(['gone' => $gone, 'deleted_by_site' => $deleted]), 'saved' => $saved];
}

function restore_comments($saved) {
    global $wpdb;
    add_filter('notify_post_author', '__return_false', PHP_INT_MAX); // a restored comment is not new
    $gone = [];
    foreach ($saved as $id => $written) {
        if (!set_comment_status($id, $written['before'])) {
            $gone[] = $id;
        }
        if (is_gone($id)) {
            continue;
        }
        $wpdb->query($wpdb->prepare("DELETE FROM $wpdb->commentmeta WHERE comment_id = %d AND meta_key IN " . TRASH_META, $id));
        foreach ($written['meta'] as $row) {
            $wpdb->insert($wpdb->commentmeta, $row);
        }
    }
    return ['result' => ['restored' => count($saved) - count($gone)] + array_filter(['gone' => $gone])];
}

/** Use the functions of wp-admin's buttons, so that spam filters learn and "Restore" works. Return false if the comment was gone. */
function set_comment_status($id, $status) {
    if (is_gone($id)) {
        return false;
    }
    if (!isset(COMMENT_STATUSES[$status])) {
        throw new Refusal('invalid_arguments', 'That is no status of a comment.', 400);
    }
    if ($status === 'trash' && !EMPTY_TRASH_DAYS) {
        throw new Refusal('trash_disabled', 'The site has no trash, so WordPress would delete the comment for good.');
    }
    delete_comment_meta($id, '_wp_trash_meta_status');
    delete_comment_meta($id, '_wp_trash_meta_time');
    if ($status === 'spam') {
        wp_spam_comment($id);
    } elseif ($status === 'trash') {
        wp_trash_comment($id);
    } else {
        checked(wp_set_comment_status($id, $status === 'approved' ? 'approve' : 'hold', true));
    }
    $is_discarded = in_array($status, ['spam', 'trash'], true) && is_gone($id); // some spam filters delete at once
    if (!$is_discarded && (comment_row($id)->comment_approved ?? null) !== COMMENT_STATUSES[$status]) {
        throw new Refusal('refused_by_wordpress', "Another plugin kept comment $id from getting that status. Nothing was written.");
    }
    return true;
}

function inspect_reply($args) {
    global $wpdb;
    $id = (int) ($args['comment_id'] ?? 0);
    $found = inspect_comments([$id]);
    $find = "SELECT comment_ID FROM $wpdb->comments WHERE comment_parent = %d AND user_id = %d
        AND comment_approved = '1' AND comment_content = BINARY %s LIMIT 1";
    $found['same_reply_id'] = (int) $wpdb->get_var($wpdb->prepare($find, $id, get_current_user_id(), reply_html($args)));
    $found['account'] = wp_get_current_user()->display_name;
    $found['account_website'] = wp_get_current_user()->user_url;
    unset($found['versions']["replies $id"]);
    $found['versions']['account'] = digest([$found['account'], $found['account_website']]);
    $found['versions']['same reply'] = (string) $found['same_reply_id'];
    return $found;
}

/** WordPress stores an Editor's HTML as it is, scripts included. */
function reply_html($args) {
    return htmlspecialchars((string) ($args['text'] ?? ''), ENT_NOQUOTES | ENT_SUBSTITUTE, 'UTF-8');
}

function write_reply($args, $found) {
    $parent = $found['comments'][0] ?? null;
    if (($parent['status'] ?? '') !== 'approved') {
        throw new Refusal('comment_not_approved', 'Only an approved comment can get a reply.');
    }
    $user = wp_get_current_user();
    $comment = [
        'comment_post_ID' => $parent['post_id'],
        'comment_parent' => $parent['id'],
        'comment_content' => reply_html($args),
        'comment_author' => $user->display_name,
        'comment_author_email' => $user->user_email,
        'comment_author_url' => $user->user_url,
        'comment_type' => 'comment',
        'comment_approved' => 1,
        'user_id' => $user->ID,
    ];
    $id = (int) wp_insert_comment(wp_slash($comment));
    $row = comment_row($id);
    if (!$row || $row->comment_content !== $comment['comment_content'] || $row->comment_approved !== '1') {
        throw new Refusal('refused_by_wordpress', 'The site would not store the reply as it was approved. Nothing was written.');
    }
    return [
        'result' => ['reply_id' => $id, 'url' => get_comment_link($id)],
        'saved' => ['id' => $id, 'digest' => comment_digest($row), 'parent' => $parent['id']],
    ];
}

/** A post is cached with its number of comments. */
function forget_comments($ids) {
    $rows = array_filter(array_map('Remit\comment_row', array_slice($ids, 0, COMMENTS_MAX)));
    clean_comment_cache(array_map('intval', array_column($rows, 'comment_ID')));
    foreach ($rows as $row) {
        wp_cache_delete($row->comment_ID, 'comment_meta');
    }
    foreach ([0, ...array_unique(array_column($rows, 'comment_post_ID'))] as $post_id) {
        wp_cache_delete("comments-$post_id", 'counts');
        if ($post_id) {
            clean_post_cache((int) $post_id);
        }
    }
    foreach (['server', 'gmt', 'blog'] as $zone) {
        wp_cache_delete("lastcommentmodified:$zone", 'timeinfo');
    }
}
