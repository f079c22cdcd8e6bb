#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Silencing an alert in the web UI. One node; no guest runs."""
from typing import Any

import harness
import test_ui
from test_silences import CODE, alert_of, raise_alert

ALERT = "[data-code=%s]" % CODE


class Button(test_ui.UiCase):
    slow = True
    nodes = 1

    @classmethod
    def create_cluster(cls) -> Any:
        return harness.NoGuests(1, name=cls.__name__)

    def test_silence_and_unsilence(self) -> None:
        b, c = self.b, self.c
        raise_alert(c, "key")
        self.log_in()
        b.click("Silence", ALERT + " button")
        b.click("Silence", "dialog button")
        b.shows("Reason is required", "dialog")
        b.submit("Silence", duration="3 days", reason="a new key is ordered")
        b.shows("a new key is ordered", ALERT)
        self.assertEqual(alert_of(c, "key")["silence"]["reason"], "a new key is ordered")
        b.click("Unsilence", ALERT + " button")
        b.submit("Unsilence")
        b.wait(lambda: "Silenced until" not in b.text(ALERT), "the silence has ended")


if __name__ == "__main__":
    harness.main()
