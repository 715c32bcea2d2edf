"""Translates GitHub's Markdown into that of Python-Markdown, which Zensical uses."""

import re

LIST_MARKER = re.compile(r"(-|\d+\.) ")


def from_github(page: str) -> str:
    """Indents lists by four spaces, puts blank lines around their items, and unescapes `|` in a table's code."""
    lines: list[str] = []
    items: list[int] = []  # for each open list item, the column at which its text begins
    fenced = False
    for line in page.splitlines():
        text = line.lstrip(" ")
        indent = len(line) - len(text)
        marker = None
        if text and not fenced:
            marker = LIST_MARKER.match(text)
            if marker and not items and lines and lines[-1] and marker[1] not in ("-", "1."):
                marker = None  # not a list item: the number is the end of a wrapped sentence
            items = [column for column in items if column <= indent]
            if re.fullmatch(r"<!--.*-->", text):
                continue
            if text.startswith("|"):
                line = re.sub(r"`[^`]*`", lambda code: code[0].replace(r"\|", "|"), line)
        if marker or (text.startswith("```") and not fenced):
            lines.append("")
        lines.append("    " * len(items) + line[items[-1] :] if items and text else line)
        if marker:
            items.append(indent + marker.end())
        if text.startswith("```"):
            fenced = not fenced
            if not fenced:
                lines.append("")
    return "\n".join(lines) + "\n"
