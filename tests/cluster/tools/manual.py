# SPDX-License-Identifier: Apache-2.0
"""Reads the Markdown pages of a directory tree: their code blocks, headings and links."""
import os
import re
import textwrap
from collections.abc import Iterator

FENCE = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.M | re.S)
CODE_SPAN = re.compile(r"`([^`]+)`")


class Page:
    def __init__(self, path: str, text: str) -> None:
        self.path, self.text = path, text
        self.prose = FENCE.sub("", text)

    def blocks(self, language):
        return [textwrap.dedent(body) for tag, body in FENCE.findall(self.text) if tag == language]

    def code_spans(self):
        return [" ".join(span.split()) for span in CODE_SPAN.findall(self.prose)]

    def sections(self) -> Iterator[tuple[str, str, str]]:
        """(heading, its fragment as GitHub generates it, the prose up to the next heading)."""
        found: set[str] = set()
        parts = re.split(r"^#+ (.*)$", self.prose, flags=re.M)
        for heading, prose in zip(parts[1::2], parts[2::2]):
            anchor = base = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            repeats = 0
            while anchor in found:
                repeats += 1
                anchor = "%s-%d" % (base, repeats)
            found.add(anchor)
            yield heading, anchor, prose

    def anchors(self):
        return {anchor for _, anchor, _ in self.sections()}

    def links(self):
        """(path from the root, fragment) of each relative link."""
        for target in re.findall(r"\]\(([^)\s]+)\)", CODE_SPAN.sub("", self.prose)):
            if not re.match(r"[a-z]+:", target):
                path, _, fragment = target.partition("#")
                yield os.path.normpath(os.path.join(os.path.dirname(self.path), path)) if path else self.path, fragment


def read(root: str) -> dict[str, Page]:
    """{path from @root: Page}, without build output and hidden directories."""
    pages = {}
    for directory, children, names in os.walk(root):
        children[:] = sorted(name for name in children if name != "build" and not name.startswith("."))
        for name in sorted(names):
            if name.endswith(".md"):
                path = os.path.relpath(os.path.join(directory, name), root)
                with open(os.path.join(root, path), encoding="utf-8") as f:
                    pages[path] = Page(path, f.read())
    return pages


def broken_links(root, pages):
    for page in pages.values():
        for path, fragment in page.links():
            if path not in pages and not os.path.exists(os.path.join(root, path)):
                yield "%s: no file %s" % (page.path, path)
            elif fragment and (path not in pages or fragment not in pages[path].anchors()):
                yield "%s: no heading %s#%s" % (page.path, path, fragment)
