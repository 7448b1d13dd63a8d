<?php
/** The guarded writes add_redirects and remove_redirects, and the read redirects. */

namespace Remit;

defined('ABSPATH') || exit;

const REDIRECTS_CAPABILITY = 'edit_others_posts';
const REDIRECTS_PER_PAGE = 100;

register_read('redirects', REDIRECTS_CAPABILITY, function ($args) {
    $rows = list_redirects(path_or_text((string) ($args['search'] ?? '')));
    $page = max(1, (int) ($args['page'] ?? 1));
    return [
        'redirects' => array_slice($rows, ($page - 1) * REDIRECTS_PER_PAGE, REDIRECTS_PER_PAGE),
        'total' => count($rows),
        'next_page' => count($rows) > $page * REDIRECTS_PER_PAGE ? $page + 1 : null,
    ];
});

foreach (['add_redirects' => 'Remit\inspect_additions', 'remove_redirects' => 'Remit\inspect_removals'] as $remit_kind => $remit_inspect) {
    register_change($remit_kind, [
        'capability' => REDIRECTS_CAPABILITY,
        'tables' => [],
        'inspect' => $remit_inspect,
        'write' => 'Remit\write_redirects',
        'inspect_undo' => 'Remit\inspect_redirects_undo',
        'undo' => 'Remit\undo_redirects',
        'forget' => '__return_null',
    ]);
}

function path_or_text($search) {
    return is_on_site($search) ? path_of($search) : $search;
}

/** Return the path of a URL that an agent gave, encoded as a browser would send it. */
function site_path($url) {
    if (!is_on_site($url)) {
        throw new Refusal('not_on_site', "\"$url\" is not a URL of this site. Give a path such as /old-page/, with %20 for a space.");
    }
    $path = preg_replace_callback('~[\x7f-\xff]+~', fn($found) => rawurlencode($found[0]), path_of($url));
    if (wp_sanitize_redirect($path) !== $path) {
        throw new Refusal('unsupported_url', "WordPress would drop characters from \"$url\". Percent-encode its punctuation.");
    }
    return $path;
}

/** A redirect ignores any other query argument, and would thus catch more URLs than its page shows. */
function source_path($url) {
    $path = site_path($url);
    wp_parse_str((string) wp_parse_url($path, PHP_URL_QUERY), $given);
    wp_parse_str(explode('?', location($path), 2)[1], $kept);
    if (strpos($path, '#') !== false || count($given) !== count($kept)) {
        throw new Refusal('unsupported_url', "A redirect cannot depend on the query or fragment of \"$url\". Give only its path.");
    }
    return $path;
}

function refuse_loop($from, $to) {
    if (loops(location($from), $to)) {
        throw new Refusal('redirect_loop', "$to leads back to $from, or through too many redirects. Remove its own redirect first.");
    }
}

function inspect_additions($args) {
    $entries = [];
    foreach ($args['redirects'] as $redirect) {
        $entry = ['from' => source_path($redirect['from_url']), 'to' => site_path($redirect['to_url'])];
        $location = location($entry['from']);
        if (isset($entries[$location])) {
            throw new Refusal('duplicate_redirect', "The list has $entry[from] twice. Case and a final slash make no difference.");
        }
        refuse_loop($entry['from'], $entry['to']);
        $entries[$location] = $entry + array_intersect_key(stored_redirect($location) ?? [], ['archive' => true]);
    }
    foreach ($entries as $entry) {
        if (isset($entries[location($entry['to'])])) {
            throw new Refusal('redirect_loop', "The list also redirects $entry[to]. Let $entry[from] lead to the final page.");
        }
    }
    return describe_redirects($entries);
}

function inspect_removals($args) {
    $entries = [];
    foreach ($args['from_urls'] as $url) {
        $location = location(source_path($url));
        if (stored_redirect($location) === null) {
            throw new Refusal('unknown_redirect', post_target($location) === ''
                ? "Remit's plugin has no redirect from $url."
                : "The redirect from $url belongs to a post that moved or was unpublished. Add a redirect to replace it.");
        }
        $entries[$location] = null;
    }
    return describe_redirects($entries);
}

function post_target($location) {
    $url = read_text(last_occupant($location), REDIRECT_TARGET) ?: moved_to($location);
    return $url === '' ? '' : path_of($url);
}

/** Say where each location leads now, and where it will lead with its new entry. */
function describe_redirects($entries) {
    $versions = [];
    $redirects = [];
    foreach ($entries as $location => $entry) {
        $stored = stored_redirect($location);
        $underlying = post_target($location);
        $redirect = [
            'location' => $location,
            'entry' => $entry,
            'from' => ($entry ?? $stored)['from'] ?? rtrim($location, '?'),
            'before' => destination($stored) ?: $underlying,
            'after' => destination($entry) ?: $underlying,
            'is_changed' => $entry != $stored,
            'is_archive' => !empty(($entry ?? $stored)['archive']),
        ];
        $versions[md5($location)] = digest([$stored, $redirect]);
        $redirects[] = $redirect;
    }
    return ['versions' => $versions, 'redirects' => $redirects, 'site_folder' => site_folder()];
}

function write_redirects($args, $found) {
    $entries = array_column($found['redirects'], 'entry', 'location');
    $saved = record_redirects(array_keys($entries), function () use ($entries) {
        foreach ($entries as $location => $entry) {
            store_redirect($location, $entry);
        }
    });
    return ['result' => ['redirects' => count($entries)], 'saved' => $saved];
}

function inspect_redirects_undo($saved) {
    $obstacle = redirects_obstacle($saved);
    foreach ($saved as $location => [$before]) {
        if ($obstacle === '' && isset($before['to']) && loops($location, $before['to'])) {
            $obstacle = "$before[to] now leads back to $before[from].";
        }
    }
    return undo_findings(describe_redirects(array_map(fn($change) => $change[0], $saved)), $saved, $obstacle);
}

function undo_redirects($saved, $found) {
    refuse_obstacle($found);
    restore_redirects($saved);
    return ['result' => ['redirects' => count($saved)]];
}
