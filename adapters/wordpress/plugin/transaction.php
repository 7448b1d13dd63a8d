<?php
/** A database transaction around functions of WordPress, which ignore failed statements and run other plugins' hooks. */

namespace Remit;

defined('ABSPATH') || exit;

class Transaction {
    const LOCK_ERRORS = [1205, 1213]; // a timeout and a deadlock
    const NESTED = [
        '~^\s*(START\s+TRANSACTION|BEGIN)\b~i' => 'SAVEPOINT remit_nested',
        '~^\s*(COMMIT\b|SET\s+(SESSION\s+|@@)?autocommit\b)~i' => 'DO 0',
        '~^\s*ROLLBACK(\s+WORK)?[\s;]*\z~i' => 'ROLLBACK TO SAVEPOINT remit_nested',
    ];
    const COMMITS_IMPLICITLY = '~^\s*((CREATE|DROP)\b(?!\s+TEMPORARY)|ALTER|RENAME|TRUNCATE|LOCK|ANALYZE|OPTIMIZE|REPAIR)\b~i';

    public $has_written = false;
    private $tables;
    private $is_open = false;
    private $failure;
    private $mails = [];
    private $mailers;
    private $reconnect_retries;

    public function __construct($tables) {
        $this->tables = $tables;
    }

    /** At this isolation level every read locks its rows, so nobody can change them between the check and the write. */
    public function begin() {
        global $wpdb;
        $this->is_open = true;
        $this->reconnect_retries = $wpdb->reconnect_retries;
        $wpdb->reconnect_retries = 0; // a new connection would run the remaining statements outside the transaction
        wp_suspend_cache_addition(true);
        $this->run('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE');
        $this->run('START TRANSACTION');
        $this->run('SAVEPOINT remit');
        add_filter('query', [$this, 'before_statement'], PHP_INT_MAX);
        $this->mailers = $GLOBALS['wp_filter']['pre_wp_mail'] ?? null; // some plugins send from this filter
        unset($GLOBALS['wp_filter']['pre_wp_mail']);
        add_filter('pre_wp_mail', [$this, 'hold_mail'], 10, 2);
        // If a hook exits, what WordPress writes at shutdown must not join or commit this transaction.
        add_action('shutdown', [$this, 'roll_back'], PHP_INT_MIN);
    }

    public function commit() {
        global $wpdb;
        $this->run('RELEASE SAVEPOINT remit'); // fails if anything has ended the transaction
        remove_filter('query', [$this, 'before_statement'], PHP_INT_MAX);
        if ($wpdb->query('COMMIT') === false) {
            throw new \RuntimeException('The outcome of the commit is unknown.');
        }
        $this->close();
    }

    public function roll_back() {
        if ($this->is_open) {
            $this->close();
            $GLOBALS['wpdb']->query('ROLLBACK');
        }
    }

    /** Mail cannot be rolled back, so it waits for the commit. */
    public function hold_mail($result, $mail) {
        $this->mails[] = new HeldMail($mail);
        return true;
    }

    public function send_mail() {
        remove_all_filters('wp_mail'); // they have already been applied
        foreach ($this->mails as $mail) {
            $mail->send();
        }
    }

    /** Stop after a failed statement, and keep other plugins from ending the transaction. A hook may catch the Refusal. */
    public function before_statement($statement) {
        $this->failure = $this->failure ?? $this->last_failure();
        if (!$this->failure && preg_match(self::COMMITS_IMPLICITLY, $statement)) {
            $this->failure = new Refusal('no_transactions', 'Another plugin alters or locks a table during this change, '
                . 'which a transaction cannot contain. Nothing was written.');
        }
        if ($this->failure) {
            throw $this->failure;
        }
        $this->has_written = $this->has_written || !preg_match('~^[\s(]*(SELECT|SHOW)\b~i', $statement);
        foreach (self::NESTED as $pattern => $replacement) {
            if (preg_match($pattern, $statement)) {
                return $replacement;
            }
        }
        return $statement;
    }

    /** Another plugin's error in a table of its own is not a failure of the change. The error's text can quote a row. */
    private function last_failure() {
        global $wpdb;
        if (!$wpdb->last_error) {
            return null;
        }
        $number = $wpdb->dbh instanceof \mysqli ? mysqli_errno($wpdb->dbh) : 0;
        if (in_array($number, self::LOCK_ERRORS, true)) {
            return new Refusal('busy', 'Another request was writing the same rows.', 503);
        }
        $names = implode('|', array_map('preg_quote', $this->tables));
        if ($number && !preg_match("~\\b($names)\\b~", (string) $wpdb->last_query)) {
            return null;
        }
        return new Refusal('database_error', "The site's database refused a statement (error $number). Nothing was written.");
    }

    private function run($statement) {
        if ($GLOBALS['wpdb']->query($statement) === false) {
            throw new \RuntimeException("The database refused $statement.");
        }
    }

    private function close() {
        $this->is_open = false;
        $GLOBALS['wpdb']->reconnect_retries = $this->reconnect_retries;
        remove_filter('query', [$this, 'before_statement'], PHP_INT_MAX);
        remove_filter('pre_wp_mail', [$this, 'hold_mail']);
        if ($this->mailers) {
            $GLOBALS['wp_filter']['pre_wp_mail'] = $this->mailers;
        }
        wp_suspend_cache_addition(false);
    }
}
