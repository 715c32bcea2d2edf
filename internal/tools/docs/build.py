"""Builds the manual as a static site in bin/manual.

The pages are written for a Git host. This script copies README.md and everything that it links to,
directly or not, into a temporary folder, adapts the copies, and runs Zensical on them. A linked source
file or folder becomes a page too, so that the site works without the checkout.
"""

import json
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import TypeAlias

from dialect import from_github

TOOLS = Path(__file__).resolve().parent
SCRIPTS = {"iframe-worker": "shim/index.js", "@mermaid-js/tiny": "dist/mermaid.tiny.js"}
COPIED = (".json", ".png", ".svg")  # copied unchanged, because browsers can display these formats
SOURCE_HEADER = "---\nsearch: {exclude: true}\nhide: [navigation, toc]\n---\n"
CODE_OR_TARGET = re.compile(r"(`+)[\s\S]*?\1|\]\(([^):\s#]+)(?=[#)])")
PAGE_LINK = re.compile(r"\[([^]]+)\]\(([^):#]+\.md)\)")

Navigation: TypeAlias = list[dict[str, "str | Navigation"]]


def navigation(contents: str) -> Navigation:
    """Returns a tab for each section of docs/README.md, and a group for each table row with several pages."""
    tabs: Navigation = [{"Home": "README.md"}]
    for section in contents.split("\n## ")[1:]:
        entries: Navigation = []
        for row in re.findall(r"(?m)^\|.*", section):
            pages: Navigation = [
                {as_title(text): posixpath.normpath(f"docs/{path}")} for text, path in PAGE_LINK.findall(row)
            ]
            label = PAGE_LINK.sub(r"\1", re.sub(r", \[.*", "", row.split("|")[1]))
            entries += [{as_title(label): pages}] if len(pages) > 1 else pages
        if entries:
            tabs.append({section.partition("\n")[0]: entries})
    return [*tabs, {"All pages": "docs/README.md"}]


def as_title(text: str) -> str:
    text = text.strip()
    return (text[0].upper() + text[1:]).replace("`", "")


def staged_name(path: str) -> str:
    if path.endswith((".md", *COPIED)):
        return path
    return f"source/{path}.md".replace("/.", "/dot-")  # Zensical skips hidden files


def relative(target: str, page: str) -> str:
    return posixpath.relpath(target, posixpath.dirname(page) or ".")


def markdown_of(root: Path, path: str) -> str:
    """Returns the page for a file or folder. Its links are relative to the parent of the path."""
    file = root / path
    if file.is_dir():
        # List only tracked files, because a working tree may also contain keys and installed packages.
        names = subprocess.check_output(["git", "ls-files", ":!*_test.go", ":!*testdata/*"], cwd=file, text=True)
        links = "".join(f"- [`{name}`]({file.name}/{name})\n" for name in names.splitlines())
        return f"{SOURCE_HEADER}# `{path}`\n\n{links}"
    text = file.read_text("utf-8")
    if file.suffix != ".md":
        return f"{SOURCE_HEADER}# `{path}`\n\n``````{file.suffix[1:]}\n{text.rstrip()}\n``````\n"
    if "```mermaid" in text:  # only pages with a diagram load Mermaid, because it is large
        text += f'\n<script src="{relative("vendor/@mermaid-js/tiny/index.js", path)}"></script>\n'
    return from_github(text)


def stage(root: Path, path: str, pages: Path) -> list[str]:
    """Writes one file below the folder of the pages, and returns the paths that it links to."""
    linked: list[str] = []

    def follow(match: re.Match[str]) -> str:
        if not match[2]:
            return match[0]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), match[2]))
        if target.startswith(("..", "/")) or not (root / target).exists():
            sys.exit(f"{path} links to {match[2]}, which is not in the checkout: correct the link")
        linked.append(target)
        return "](" + relative(staged_name(target), staged_name(path))

    copy = pages / staged_name(path)
    copy.parent.mkdir(parents=True, exist_ok=True)
    if path.endswith(COPIED):
        shutil.copyfile(root / path, copy)
    else:
        copy.write_text(CODE_OR_TARGET.sub(follow, markdown_of(root, path)), "utf-8")
    return linked


def build(root: Path) -> Path:
    """Builds the site of a checkout, and returns its folder. Exits if a link or an anchor is broken."""
    site = root / "bin/manual"
    with tempfile.TemporaryDirectory() as folder:
        project = Path(folder)
        waiting = ["README.md", "docs/README.md"]
        while waiting:
            path = waiting.pop()
            if not (project / "pages" / staged_name(path)).exists():
                waiting += stage(root, path, project / "pages")
        for package, script in SCRIPTS.items():
            vendor = project / "pages/vendor" / package
            vendor.mkdir(parents=True)
            shutil.copyfile(TOOLS / "node_modules" / package / script, vendor / "index.js")
            for notice in (TOOLS / "node_modules" / package).iterdir():
                if notice.name in ("LICENSE", "THIRD_PARTY_NOTICES"):
                    shutil.copy(notice, vendor)
        shutil.copy(TOOLS / "manual.css", project / "pages")
        nav = json.dumps(navigation((root / "docs/README.md").read_text("utf-8")))
        (project / "mkdocs.yml").write_text(f"{(TOOLS / 'mkdocs.yml').read_text()}nav: {nav}\n")
        command = [sys.executable, "-m", "zensical", "build", "--strict"]
        built = subprocess.run(command, cwd=project, capture_output=True, text=True, check=False)
        if built.returncode:
            sys.exit(re.sub(r"\x1b\[[\d;]*m", "", built.stdout + built.stderr))  # remove the colour codes
        shutil.rmtree(site, ignore_errors=True)
        shutil.copytree(project / "site", site)
    return site


if __name__ == "__main__":
    print("Open", (build(TOOLS.parents[2]) / "index.html").as_uri())
