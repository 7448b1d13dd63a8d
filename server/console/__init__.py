"""The web console, where operators approve proposals and resolve reviews.

`app` routes and guards requests, `login` and `sessions` authenticate operators, `pages`, `pending` and `inbox` load
page data, `change` lays out a call, `rendering`, `wording` and `preview` display it, and `signing` handles actions.

A session alone can only propose an undo. The browser signs every other action with the operator's key, and the action
then takes the same path as on the command line. The console needs only the journal and public keys, no credentials.
"""
