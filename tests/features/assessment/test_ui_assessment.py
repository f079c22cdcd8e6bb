#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An auditor assesses a site in headless Chromium."""
import browser
import harness
import test_ui


class AssessmentPage(test_ui.UiCase):
    slow = True
    nodes = 1

    def test_an_auditor_reads_the_report_and_an_operator_is_not_offered_it(self):
        b = self.b
        self.add_user("alex", "auditor")
        self.add_user("otto", "operator")
        self.log_in("alex")
        b.go("compliance")
        b.click("Assess this site")
        for text in ("the site has no audit target", "kedge encryption enable", "no certification"):
            b.shows(text, "main")
        b.resize(browser.PHONE)
        self.assertEqual(b.overflow(), 0)
        b.resize(browser.DESKTOP)

        self.log_in("otto")
        b.go("compliance")
        b.shows("No policy audits", "main")
        self.assertNotIn("Assess this site", b.text())


if __name__ == "__main__":
    harness.main()
