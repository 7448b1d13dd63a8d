"""Mail that a change causes is sent once, after the commit, as WordPress would have sent it at once."""

import contextlib
import email
import email.policy
import json

import pytest

from tests.adapters.upkeep.commenting import add_comments
from tests.adapters.upkeep.site import php, survive_kill
from tests.support.wordpress.hosting import hosted_with

pytestmark = pytest.mark.services
OUTBOX = """require_once ABSPATH . WPINC . '/PHPMailer/PHPMailer.php';
require_once ABSPATH . WPINC . '/PHPMailer/Exception.php';
$GLOBALS['phpmailer'] = new class(true) extends PHPMailer\\PHPMailer\\PHPMailer {
    public function postSend() {
        $line = json_encode($this->getSentMIMEMessage()) . PHP_EOL;
        return (bool) file_put_contents(WP_CONTENT_DIR . '/uploads/outbox', $line, FILE_APPEND);
    }
};
add_filter('wp_mail_from', fn($from) => strpos($from, 'wordpress@') === 0 ? 'wordpress@blog.example' : $from, 1);"""
"""WordPress builds the whole message, which is then stored instead of delivered."""
NEWSLETTER = """function write_to_reader() {
    $hooks = [
        'wp_mail_from' => fn() => 'news@blog.example',
        'wp_mail_content_type' => fn($type) => $type === 'text/plain' ? 'text/html' : $type,
        'phpmailer_init' => fn($mailer) => $mailer->addCustomHeader('List-Id', 'news'),
    ];
    $files = [WP_CONTENT_DIR . '/uploads/thanks.txt', WP_CONTENT_DIR . '/uploads/logo.gif'];
    array_map('file_put_contents', $files, ['Thanks', 'GIF89a']);
    array_map('add_filter', array_keys($hooks), $hooks);
    $GLOBALS['sender'] = 'The News';
    wp_mail('reader@blog.example', 'Approved', '<img src="cid:logo">', '', $files[0], ['logo' => $files[1]]);
    $GLOBALS['sender'] = null;
    array_map('remove_filter', array_keys($hooks), $hooks);
    array_map('unlink', $files);
    wp_mail('admin@blog.example', 'Plain', 'A comment was approved.');
}
add_filter('wp_mail_from_name', fn($name) => $GLOBALS['sender'] ?? $name);
add_action('comment_unapproved_to_approved', 'write_to_reader');"""


@contextlib.contextmanager
def outbox(site):
    """Yield a list that afterwards has the messages."""
    file = site.directory / "site/wp-content/uploads/outbox"
    messages = []
    with hosted_with(site, OUTBOX):
        yield messages
    if file.exists():
        lines = file.read_text().splitlines()
        file.unlink()
        messages += (email.message_from_string(json.loads(line), policy=email.policy.default) for line in lines)


def as_received(message):
    headers = {name: message[name] for name in ("From", "To", "Subject", "List-Id")}
    parts = (each for each in message.walk() if not each.is_multipart())
    return headers, [(each.get_content_type(), each["Content-ID"], each.get_content()) for each in parts]


async def test_the_author_of_the_post_is_told_once_of_an_approved_comment(site, tools):
    approved, spam = add_comments(site, {"content": "Lovely plums"}, {"content": "Cheap pills"})
    with outbox(site) as messages:
        step = await tools.preview("moderate_comments", approve=[approved], spam=[spam])
        await tools.undo(await survive_kill(site, tools, step, "before"))
    (message,) = messages
    assert message["To"] == php(site, "return get_userdata(1)->user_email;")
    assert "Lovely plums" in message.get_content()


async def test_another_plugins_mail_is_the_same_as_without_the_wait(site, tools):
    ids = add_comments(site, {})
    with hosted_with(site, NEWSLETTER):
        with outbox(site) as direct:
            php(site, "write_to_reader();")
        with outbox(site) as held:
            await tools.run("moderate_comments", approve=ids)
    letter, plain = map(as_received, direct)
    assert letter[0]["From"] == "The News <news@blog.example>"
    assert letter[1][0][0] == "text/html"
    assert plain[0]["From"] == "WordPress <wordpress@blog.example>"
    assert [as_received(each) for each in held if each["Subject"] in ("Approved", "Plain")] == [letter, plain]
    assert not (site.directory / "site/wp-content/uploads/thanks.txt").exists()
