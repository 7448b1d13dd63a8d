<?php
/**
 * The routes below /remit/v1/upkeep: writes that take effect once, completely, and only on the approved versions.
 *
 * A kind of change registers its functions with register_change(). Its write then runs under a lock and in one
 * transaction, which checks the versions, writes, and stores a receipt for the lookup and the undo. The routes take
 * POST even where they only read, so that no page cache answers them.
 */

namespace Remit;

defined('ABSPATH') || exit;

const RECEIPT_PREFIX = 'remit_receipt_';
const RECEIPT_S = 90 * DAY_IN_SECONDS;
const EXPIRED_RECEIPTS_MAX = 100;
const UNCLEAN_CACHE = 'remit_unclean_cache';

/** Ends a request that has changed nothing. Remit shows the message to the agent, and retries after status 503. */
class Refusal extends \Exception {
    public $reason;
    public $status;

    public function __construct($reason, $message, $status = 409) {
        parent::__construct($message);
        $this->reason = $reason;
        $this->status = $status;
    }
}

/**
 * Add the routes of one kind of change. Its functions may throw a Refusal. $kind has these keys:
 *
 *   capability     What the account needs.
 *   tables         The tables that it writes, as names of $wpdb's properties.
 *   inspect        fn($args): what the page needs, and under 'versions' a text for each object that must not change.
 *   write          fn($args, $found): 'result' for Remit, and 'saved' for the undo. $found comes from inspect.
 *   inspect_undo   fn($saved): like inspect.
 *   undo           fn($saved, $found): 'result'.
 *   still_binding  Optional. fn($approved, $found): the approved versions, as far as they must still be found.
 *   forget         fn($args, $saved): removes its objects from the object cache. $saved is null before the write.
 */
function register_change($name, $kind) {
    $routes = [
        'preview' => fn($body) => preview_change($kind, $body['args'] ?? []),
        'preview-undo' => fn($body) => $kind['inspect_undo'](undoable_receipt($name, $body)['saved']),
        'write' => fn($body) => write_change($name, $kind, $body),
        'undo' => fn($body) => undo_change($name, $kind, $body),
        'receipt' => 'Remit\look_up_change',
    ];
    foreach ($routes as $action => $respond) {
        register_upkeep_route("$name/$action", $kind['capability'], $respond);
    }
}

function register_read($name, $capability, $read) {
    register_upkeep_route("$name/read", $capability, fn($body) => $read($body['args'] ?? []));
}

function register_upkeep_route($path, $capability, $respond) {
    add_action('rest_api_init', fn() => register_rest_route('remit/v1', "/upkeep/$path", [
        'methods' => 'POST',
        'permission_callback' => fn() => current_user_can($capability),
        'callback' => function ($request) use ($respond) {
            try {
                return ['remit' => (object) $respond($request->get_json_params() ?? [])];
            } catch (Refusal $refusal) {
                $data = ['status' => $refusal->status, 'reason' => $refusal->reason];
                return new \WP_Error('remit_refused', $refusal->getMessage(), $data);
            }
        },
    ]));
}

/** Return the result of a function of WordPress, or refuse the request if it is an error. */
function checked($result) {
    if (is_wp_error($result)) {
        throw new Refusal('refused_by_wordpress', wp_strip_all_tags($result->get_error_message()));
    }
    return $result;
}

function digest($value) {
    return substr(hash('sha256', serialize($value)), 0, 24);
}

/** The preview of an undo only reports its obstacle, because an earlier step of a plan may remove it. */
function undo_findings($found, $saved, $obstacle) {
    $found['versions']['restores'] = digest($saved);
    return $found + ['obstacle' => $obstacle];
}

function refuse_obstacle($found) {
    if ($found['obstacle'] !== '') {
        throw new Refusal('changed_since', $found['obstacle']);
    }
}

function preview_change($kind, $args) {
    require_transactions($kind);
    return $kind['inspect']($args);
}

function write_change($name, $kind, $body) {
    $args = $body['args'] ?? [];
    return write_once($kind, $body, $args, null, function () use ($name, $kind, $body, $args) {
        $found = require_versions($kind, $kind['inspect']($args), $body);
        return ['kind' => $name, 'args' => $args] + $kind['write']($args, $found);
    });
}

function undo_change($name, $kind, $body) {
    $original = read_receipt($body['original'] ?? null);
    return write_once($kind, $body, $original['args'] ?? [], $original['saved'] ?? null, function () use ($name, $kind, $body) {
        $original = undoable_receipt($name, $body);
        $found = require_versions($kind, $kind['inspect_undo']($original['saved']), $body);
        $undone = $kind['undo']($original['saved'], $found);
        store_receipt($body['original'], ['is_undone' => true] + $original);
        return ['result' => $undone['result'] ?? []];
    });
}

function look_up_change($body) {
    take_upkeep_lock();
    $receipt = read_receipt($body['receipt'] ?? null);
    return ['result' => $receipt === null ? null : (object) $receipt['result']];
}

/** Run $write, which returns the receipt, unless the request already has one. */
function write_once($kind, $body, $args, $saved, $write) {
    $known = look_up_change($body);
    if ($known['result'] !== null) {
        return $known;
    }
    require_transactions($kind);
    delete_expired_receipts();
    mark_cache_unclean();
    $transaction = new Transaction(table_names($kind));
    try {
        $kind['forget']($args, $saved);
        $transaction->begin();
        $receipt = $write();
        store_receipt($body['receipt'], $receipt);
        $transaction->commit();
    } catch (\Throwable $error) {
        $transaction->roll_back();
        mark_cache_clean($transaction->has_written);
        throw $error;
    }
    // Until the commit, other requests could cache the old rows again.
    $kind['forget']($args, $receipt['saved'] ?? $saved);
    mark_cache_clean(false);
    $transaction->send_mail();
    return ['result' => (object) $receipt['result']];
}

/** Wait for a running write. If the last one was killed, the object cache may not match the tables. */
function take_upkeep_lock() {
    global $wpdb;
    if (!remit_lock('upkeep')) {
        throw new Refusal('busy', 'Another change of the site is still running.', 503);
    }
    if ($wpdb->get_var($wpdb->prepare("SELECT 1 FROM $wpdb->options WHERE option_name = %s", UNCLEAN_CACHE))) {
        mark_cache_clean(true);
    }
}

function mark_cache_unclean() {
    global $wpdb;
    $wpdb->replace($wpdb->options, ['option_name' => UNCLEAN_CACHE, 'option_value' => '1', 'autoload' => 'no']);
}

/** Any plugin's hook may have cached a row that was never committed, so only a flush is certain to remove it. */
function mark_cache_clean($needs_flush) {
    global $wpdb;
    if ($needs_flush) {
        wp_cache_flush();
    }
    $wpdb->delete($wpdb->options, ['option_name' => UNCLEAN_CACHE]);
}

function require_versions($kind, $found, $body) {
    $present = (array) $found['versions'];
    $approved = (array) ($body['versions'] ?? null);
    if (isset($kind['still_binding'])) {
        $approved = $kind['still_binding']($approved, $found);
    }
    ksort($present, SORT_STRING);
    ksort($approved, SORT_STRING);
    if ($present !== $approved) {
        throw new Refusal('stale', 'Someone has changed it since the preview, so nothing was written.', 412);
    }
    return $found;
}

function table_names($kind) {
    return array_map(fn($table) => $GLOBALS['wpdb']->$table, array_merge($kind['tables'], ['options']));
}

function require_transactions($kind) {
    global $wpdb;
    $tables = table_names($kind);
    $places = implode(',', array_fill(0, count($tables), '%s'));
    $find = "SELECT TABLE_NAME FROM information_schema.TABLES JOIN information_schema.ENGINES USING (ENGINE)
        WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME IN ($places) AND TRANSACTIONS = 'YES'";
    $others = array_udiff($tables, $wpdb->get_col($wpdb->prepare($find, $tables)), 'strcasecmp');
    if ($others) {
        throw new Refusal('no_transactions', 'These tables of WordPress have no transactions, so a crash could leave half '
            . 'a change: ' . implode(', ', $others) . '. Ask the host to convert them to InnoDB.');
    }
}

/** A receipt is an option whose value is its expiry and its content. The functions for options would cache it. */
function receipt_option($id) {
    if (!is_string($id) || !preg_match('~^[0-9a-f]{32}\z~', $id)) {
        throw new Refusal('invalid_receipt', 'A receipt is named by 32 hexadecimal digits.', 400);
    }
    return RECEIPT_PREFIX . $id;
}

function read_receipt($id) {
    global $wpdb;
    $value = $wpdb->get_var($wpdb->prepare("SELECT option_value FROM $wpdb->options WHERE option_name = %s", receipt_option($id)));
    if ($wpdb->last_error) {
        throw new Refusal('busy', 'The database could not be read.', 503);
    }
    return $value === null ? null : unserialize(base64_decode(explode(':', $value, 2)[1]), ['allowed_classes' => ['stdClass']]);
}

/** Base64 keeps every byte, whatever the table's character set. */
function store_receipt($id, $receipt) {
    global $wpdb;
    $value = (time() + RECEIPT_S) . ':' . base64_encode(serialize($receipt));
    $wpdb->replace($wpdb->options, ['option_name' => receipt_option($id), 'option_value' => $value, 'autoload' => 'no']);
}

function undoable_receipt($name, $body) {
    $receipt = read_receipt($body['original'] ?? null);
    if (($receipt['kind'] ?? null) !== $name) {
        throw new Refusal('receipt_missing', 'The site no longer has its record of this change. It keeps one for '
            . RECEIPT_S / DAY_IN_SECONDS . ' days, unless it is restored from an older backup.');
    }
    if (!empty($receipt['is_undone'])) {
        throw new Refusal('changed_since', 'This change has already been undone.');
    }
    return $receipt;
}

/** Yield what the changes of this kind saved, if they contain this text and have not been undone. */
function standing_changes($name, $text) {
    foreach (receipts_containing($text) as $receipt) {
        if (($receipt['kind'] ?? null) === $name && empty($receipt['is_undone'])) {
            yield $receipt['saved'];
        }
    }
}

function receipts_containing($text) {
    global $wpdb;
    $find = "SELECT option_name FROM $wpdb->options
        WHERE option_name LIKE %s AND LOCATE(%s, FROM_BASE64(SUBSTRING_INDEX(option_value, ':', -1)))";
    foreach ($wpdb->get_col($wpdb->prepare($find, $wpdb->esc_like(RECEIPT_PREFIX) . '%', $text)) as $option) {
        yield read_receipt(substr($option, strlen(RECEIPT_PREFIX)));
    }
}

function delete_expired_receipts() {
    global $wpdb;
    $delete = "DELETE FROM $wpdb->options WHERE option_name LIKE %s AND LEFT(option_value, 10) < %s ORDER BY option_name LIMIT %d";
    $wpdb->query($wpdb->prepare($delete, $wpdb->esc_like(RECEIPT_PREFIX) . '%', (string) time(), EXPIRED_RECEIPTS_MAX));
}
