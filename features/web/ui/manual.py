#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Renders the manual with cmark-gfm, for kedge-web to serve from its one flat directory.

usage: features/web/ui/manual.py [--standalone] DIRECTORY

Writes manual.html, a file manual-* for each page, picture and example that links lead to, and the search index
manual.json. Text is also written as .gz.

--standalone writes the pages of deploy/manual.sh instead, which also work as local files. A browser lets those neither
load a module nor fetch anything, so the search index is the script manual-index.js.
"""
import gzip
import html
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
INDEX = "docs/README.md"
NAME_LENGTH_MAX = 63  # of a file that kedge-web serves
HEADING = re.compile(r"<h([1-6])>(.*?)</h\1>", re.S)
# These are written for developers, so the search finds them only by their headings.
INTERNAL = ("docs/internals/", "docs/decisions/", "tests/", "consensus/", "volume/", "CONTRIBUTING.md")
PAGE = """<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{title} · Kedge manual</title>
<link rel="icon" href="icon.svg">
<link rel="stylesheet" href="manual.css">
{scripts}
</head>
<body>
<header><a href="manual.html"><img src="icon.svg" alt="">Manual</a><div role="search"></div>
{link}</header>
<main>
{body}</main>
<nav aria-label="Contents">
{contents}</nav>
</body>
</html>
"""
ON_A_NODE = {"scripts": '<script type="module" src="manual.js"></script>', "link": '<a href="./">Web UI</a>'}
STANDALONE = {"scripts": '<script defer src="manual-index.js"></script>\n<script defer src="manual.js"></script>',
              "link": '<a href="manual-readme.html">About Kedge</a>'}


def served_name(path: str) -> str:
    if path == INDEX:
        return "manual.html"
    name = "manual-" + path.removeprefix("docs/").replace("/", "-").lower()
    if name.endswith(".md"):
        name = name.removesuffix("md") + "html"
    elif not name.endswith((".png", ".svg")):
        name += ".txt"
    if len(name) > NAME_LENGTH_MAX:
        sys.exit("manual: %s would be served as %s, which is too long: shorten its name" % (path, name))
    return name


def text_of(markup: str) -> str:
    return html.unescape(re.sub(r"<[^>]*>", "", markup))


class Page:
    def __init__(self, path: str) -> None:
        self.path = path
        self.linked: list[str] = []
        self.anchors: set[str] = set()
        body = subprocess.run(["cmark-gfm", "--unsafe", "-e", "table", "-e", "tagfilter", str(ROOT / path)],
                              check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout
        body = re.sub(r'(<(?:a href|img src)=")([^"#:]+)(?=[#"])', self.relink, body)
        body = HEADING.sub(self.add_anchor, body).replace("<pre>", '<pre tabindex="0">')
        body = body.replace("<th></th>", "<td></td>").replace("</table>", "</table></div>")
        self.body = body.replace("<table>", '<div class="scroll" tabindex="0"><table>')
        parts = re.split(r'<h[1-6] id="([^"]*)">(.*?)</h[1-6]>', self.body, flags=re.S)
        self.sections = list(zip(parts[1::3], map(text_of, parts[2::3]), parts[3::3]))
        self.title = self.sections[0][1] if self.sections else path

    def relink(self, match: re.Match[str]) -> str:
        target = os.path.normpath(os.path.join(os.path.dirname(self.path), match[2]))
        self.linked.append(target)
        return match[1] + served_name(target)

    def add_anchor(self, match: re.Match[str]) -> str:
        """As GitHub generates it, because the pages link to those."""
        anchor = base = re.sub(r"[^\w -]", "", text_of(match[2]).lower()).replace(" ", "-")
        repeats = 0
        while anchor in self.anchors:
            repeats += 1
            anchor = "%s-%d" % (base, repeats)
        self.anchors.add(anchor)
        return '<h%s id="%s">%s</h%s>' % (match[1], anchor, match[2], match[1])

    def index_entry(self) -> list[object]:
        def words(markup: str) -> str:
            found = set(re.findall(r"[a-z0-9]{2,}", text_of(markup).lower()))
            return "" if self.path.startswith(INTERNAL) else " " + " ".join(sorted(found))
        return [served_name(self.path), self.title, [[anchor if i else "", heading, words(markup)]
                                                     for i, (anchor, heading, markup) in enumerate(self.sections)]]


def contents(index: Page, current: str) -> str:
    """The lists of the index's guides and references. The group that has the page @current is open."""
    groups: list[str] = []
    for anchor, heading, markup in index.sections:
        if anchor == "internals":
            break
        links = re.findall(r'<a href="(manual-[^"#]*)">(.*?)</a>', "".join(re.findall(r"<li>.*?</li>", markup, re.S)))
        items = "".join('<a href="%s"%s>%s</a>' % (name, ' aria-current="page"' * (name == current), text)
                        for name, text in links)
        if items:
            summary = html.escape(heading) if groups else "Start here"
            groups.append("<details%s><summary>%s</summary>%s</details>\n"
                          % (" open" * (current in dict(links)), summary, items))
    return "".join(groups)


def render(frame: dict[str, str]) -> dict[str, bytes]:
    pages: dict[str, Page] = {}
    files = {}
    paths = [INDEX, "README.md"] + sorted(str(path.relative_to(ROOT)) for path in ROOT.glob("docs/**/*.md"))
    for path in paths:  # it grows
        if path in pages or not (ROOT / path).is_file():  # the tests report broken links
            continue
        if path.endswith(".md"):
            pages[path] = Page(path)
            paths += pages[path].linked
        else:
            files[served_name(path)] = (ROOT / path).read_bytes()
    for path, page in pages.items():
        name = served_name(path)
        files[name] = PAGE.format(title=html.escape(page.title), body=page.body,
                                  contents=contents(pages[INDEX], name), **frame).encode()
    files["manual.json"] = json.dumps([page.index_entry() for page in pages.values()], separators=(",", ":")).encode()
    return files


def main() -> None:
    is_standalone = sys.argv[1:2] == ["--standalone"]
    if len(sys.argv) != 2 + is_standalone:
        sys.exit(__doc__)
    if not shutil.which("cmark-gfm"):
        sys.exit("manual: cmark-gfm is missing: run deploy/install-deps.sh build")
    directory = pathlib.Path(sys.argv[-1])
    files = render(STANDALONE if is_standalone else ON_A_NODE)
    if is_standalone:
        files["manual-index.js"] = b"window.manualIndex = %s;\n" % files.pop("manual.json")
        files["index.html"] = files["manual.html"]
    directory.mkdir(parents=True, exist_ok=True)
    for stale in directory.glob("manual-*"):
        stale.unlink()
    for name, content in files.items():
        (directory / name).write_bytes(content)
        if not is_standalone and not name.endswith(".png"):
            (directory / (name + ".gz")).write_bytes(gzip.compress(content, mtime=0))


if __name__ == "__main__":
    main()
