<?php
/**
 * A call of wp_mail() that is finished later, as it would have been at once.
 *
 * Plugins set a sender or a content type by adding hooks just before their call, and remove them and their temporary
 * files just after it. So the hooks and the files are kept with the arguments.
 */

namespace Remit;

defined('ABSPATH') || exit;

class HeldMail {
    const HOOKS = '~^(wp_mail_|phpmailer_init$)~';
    const VALUE_FILTERS = ['wp_mail_from', 'wp_mail_from_name', 'wp_mail_content_type', 'wp_mail_charset'];
    const UNDECIDED = 'undecided@remit.invalid';

    private $mail;
    private $hooks;
    private $values = [];
    private $contents = [];

    public function __construct($mail) {
        $this->mail = $mail;
        $this->hooks = array_map(fn($hook) => clone $hook, self::present_hooks());
        foreach (self::VALUE_FILTERS as $name) { // a filter can depend on which mail its plugin is sending
            $value = apply_filters($name, self::UNDECIDED);
            if (is_string($value) && strpos($value, self::UNDECIDED) === false) {
                $this->values[$name] = $value;
            }
        }
        foreach (['attachments', 'embeds'] as $kind) {
            $files = $mail[$kind] ?? [];
            $this->mail[$kind] = is_array($files) ? $files : array_filter(preg_split('~\r?\n~', (string) $files));
            foreach (array_filter($this->mail[$kind], 'is_string') as $path) {
                $this->contents[$path] = strpos($path, '://') === false && is_file($path) ? file_get_contents($path) : false;
            }
        }
    }

    public function send() {
        $restored = $this->restore_files();
        $later_hooks = self::replace_hooks($this->hooks);
        foreach ($this->values as $name => $value) {
            add_filter($name, fn() => $value, PHP_INT_MAX);
        }
        $mail = $this->mail;
        try {
            wp_mail($mail['to'], $mail['subject'], $mail['message'], $mail['headers'], $mail['attachments'], $mail['embeds']);
        } finally {
            self::replace_hooks($later_hooks);
            array_map('wp_delete_file', $restored);
        }
    }

    /** Write the files again that the sender has deleted, and return their paths. */
    private function restore_files() {
        $restored = [];
        foreach (array_filter($this->contents, 'is_string') as $path => $content) {
            if (!file_exists($path) && wp_mkdir_p(dirname($path)) && file_put_contents($path, $content) !== false) {
                $restored[] = $path;
            }
        }
        return $restored;
    }

    private static function present_hooks() {
        return array_filter($GLOBALS['wp_filter'], fn($name) => preg_match(self::HOOKS, $name), ARRAY_FILTER_USE_KEY);
    }

    /** Return the hooks that were there. */
    private static function replace_hooks($hooks) {
        $before = self::present_hooks();
        $GLOBALS['wp_filter'] = array_diff_key($GLOBALS['wp_filter'], $before) + $hooks;
        return $before;
    }
}
