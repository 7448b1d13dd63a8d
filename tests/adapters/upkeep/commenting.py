"""Puts comments on a real WordPress."""

import json

from tests.adapters.upkeep.site import php, rows

EMAIL = "reader@commenter.example"
IP = "203.0.113.77"


def add_comments(site, *comments, post=None):
    """Add a post with these comments, which are pending unless they say otherwise. Return their IDs."""
    defaults = {"author": "Ann", "author_email": EMAIL, "author_IP": IP, "author_url": "https://ann.example/"}
    defaults |= {"approved": "0", "content": "Thanks!"}
    fields = [{f"comment_{name}": value for name, value in (defaults | each).items()} for each in comments]
    post = {"post_title": "Quokka notes", "post_status": "publish", "post_author": 1, **(post or {})}
    code = f"""[$post, $comments] = json_decode(hex2bin('{json.dumps([post, fields]).encode().hex()}'), true);
        $id = wp_insert_post($post);
        return array_map(fn($each) => wp_insert_comment(wp_slash($each + ['comment_post_ID' => $id])), $comments);"""
    return php(site, code)


def statuses(site, ids):
    found = dict(site.sql("SELECT comment_ID, comment_approved FROM wp_comments"))
    return [found[str(each)] for each in ids]


def replies(site, parent):
    return site.sql(f"SELECT comment_content, comment_approved FROM wp_comments WHERE comment_parent = {parent}")


def tables(site):
    return rows(site, "comments", "commentmeta", "posts")
