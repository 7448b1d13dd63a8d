"""Types in WordPress's block editor, as an editor would."""

import json

ENTER = "\ue007"
_CANVAS = 'iframe[name="editor-canvas"]'
_SELECT = """const [selector, word] = [SELECTOR, WORD];
const field = [...document.querySelectorAll(selector)].find((each) => each.textContent.includes(word));
field.focus();
const node = [...field.childNodes].find((each) => each.data?.includes(word));
const start = node.data.indexOf(word);
getSelection().setBaseAndExtent(node, start, node, word ? start + word.length : node.length);"""
_UNTIL = """const done = arguments[0];
const check = () => (CONDITION) ? done() : setTimeout(check, 50);
check();"""


class BlockEditor:
    """The post editor in the browser's current tab."""

    def __init__(self, browser):
        self._browser = browser

    def log_in_if_asked(self):
        browser = self._browser
        browser.find("#user_login, #editor")
        if "wp-login.php" in browser.url:
            # The form moves the focus by itself shortly after it has loaded.
            browser.run("loginform.log.value = 'editor1'; loginform.pwd.value = 'editor1-pw'")
            browser.click("#wp-submit")
        browser.find(_CANVAS)
        browser.run("wp.data.dispatch('core/preferences').set('core/edit-post', 'welcomeGuide', false)")
        self._until("!document.querySelector('.components-modal__screen-overlay')")

    def replace_word(self, old, new):
        self._type_over("p[data-block]", old, new)
        self._until(f"wp.data.select('core/editor').getEditedPostContent().includes({json.dumps(new)})")

    def set_title(self, title):
        self._type_over(".wp-block-post-title", "", title)
        self._until(f"wp.data.select('core/editor').getEditedPostAttribute('title') === {json.dumps(title)}")

    def add_tag(self, name):
        browser = self._browser
        tags = "wp.data.select('core/editor').getEditedPostAttribute('tags').length"
        count = browser.run(f"return {tags}")
        browser.run("""const [id, panel] = ['core/editor', 'taxonomy-panel-post_tag'];
            wp.data.dispatch('core/edit-post').openGeneralSidebar('edit-post/document');
            if (!wp.data.select(id).isEditorPanelOpened(panel)) wp.data.dispatch(id).toggleEditorPanelOpened(panel)""")
        self._until(f"document.querySelectorAll('.components-form-token-field__token').length === {count}")
        browser.write(".components-form-token-field__input", name + ENTER)
        self._until(f"{tags} > {count} && !wp.data.select('core/editor').getEditedPostAttribute('tags').includes(-1)")

    def save_draft(self):
        self._browser.click(".editor-post-save-draft")
        self._browser.find(".editor-post-saved-state.is-saved")

    def _type_over(self, selector, old, new):
        with self._browser.inside(_CANVAS):
            self._browser.click(selector)
            self._browser.run(_SELECT.replace("SELECTOR", json.dumps(selector)).replace("WORD", json.dumps(old)))
            self._browser.press_keys(new)

    def _until(self, condition):
        self._browser.wait_for(_UNTIL.replace("CONDITION", condition))
