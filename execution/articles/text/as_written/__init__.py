"""The rules by which readers get the text that was written, where CommonMark or WordPress would change it.

A rule changes the result only if the author's meaning is clear. Where it is not, `notes` tells the agent and the
approver. No rule touches code, or content in the formats `html` and `blocks`.

wrapping, line_breaks, cjk_lines: CommonMark joins all lines, which ruins addresses, verse and lists without markers.
quotes: WordPress takes a quotation mark's direction from the space before it, which CJK text does not have.
delimiters: asterisks also multiply, mask digits and match file names.
numbering: CommonMark renumbers every list, but its numbers may be dates, years or ranks.
definitions: a remark with a label in brackets looks like a link definition, which is never shown.
formulas: Markdown would take the backslashes of TeX for escapes.
"""
