#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The static site of deploy/manual.sh is complete, and works from local files."""
import pathlib
import re
import subprocess
import tempfile
import unittest
from typing import Any

from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.wait import WebDriverWait

import browser
import harness


def build(directory: pathlib.Path) -> subprocess.CompletedProcess[str]:
    argv = [harness.ROOT + "/deploy/manual.sh", str(directory)]
    return subprocess.run(argv, capture_output=True, text=True, check=False)


class Case(unittest.TestCase):
    root: pathlib.Path
    site: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.root = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix=harness.PREFIX)))
        cls.site = cls.root / "the manual"
        done = build(cls.site)
        assert done.stdout == f"{cls.site}/index.html\n", done.stderr


class Files(Case):
    def test_every_link_leads_to_a_file_of_the_site(self) -> None:
        pages = {path.name: path.read_text("utf-8") for path in self.site.glob("*.html")}
        links = {(name or page, anchor) for page, text in pages.items()
                 for name, anchor in re.findall(r'<\w+ [^>]*?\b(?:href|src)="([^"#:]*)(?:#([^"]*))?"', text)}
        self.assertGreater(len(links), 500)
        self.assertEqual([(name, anchor) for name, anchor in links if not (self.site / name).is_file()
                          or (anchor and f' id="{anchor}"' not in pages[name])], [])

    def test_a_directory_with_other_files_is_left_alone(self) -> None:
        own = self.root / "own/manual-notes.txt"
        own.parent.mkdir()
        own.touch()
        done = build(own.parent)
        self.assertEqual((done.returncode, list(own.parent.iterdir())), (1, [own]))
        self.assertIn("has other files", done.stderr)


class InABrowser(Case):
    slow = True

    def test_the_search_and_former_links_work_without_a_server(self) -> None:
        driver = browser.start_chromium(str(self.root))
        self.addCleanup(driver.quit)

        def arrives_at(page: str) -> None:
            WebDriverWait(driver, browser.WAIT_S).until(lambda d: d.current_url.endswith("/" + page), page)

        def find(selector: str) -> Any:
            return WebDriverWait(driver, browser.WAIT_S).until(lambda d: d.find_element("css selector", selector))

        driver.get((self.site / "index.html").as_uri())
        find("input[type=search]").send_keys("unplanned failover")
        find("[role=search] a[href='manual-guides-second-site-unplanned.html']")
        find("input[type=search]").send_keys(Keys.ENTER)
        arrives_at("manual-guides-second-site-unplanned.html")

        driver.get((self.site / "manual-guides-recovery.html").as_uri() + "#loss-of-a-majority")
        arrives_at("manual-guides-recovery-majority.html")
        self.assertEqual(driver.get_log("browser"), [])


if __name__ == "__main__":
    harness.main()
