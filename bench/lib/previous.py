# SPDX-License-Identifier: Apache-2.0
"""The previous release as one side of a benchmark. The upgrade tests' build of it is not optimized, so this has its
own, which takes some minutes the first time. KEDGE_PREVIOUS_BUILD names another directory with its programs, which
should be optimized like those in KEDGE_BUILD."""
import contextlib
import importlib
import os
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

measure = importlib.import_module("measure")
harness = importlib.import_module("harness")
previous_release = importlib.import_module("previous_release")

HELPERS = ("kedge-bulk-helper", "bench_changes", "bench_hypervisor.so", "bench_guest", "bench_machine.so")


def builds() -> dict[str, str]:
    now = measure.engines.BUILD
    before = now if harness.IS_SMOKE else os.environ.get("KEDGE_PREVIOUS_BUILD")
    return {"now": now, "previous": before or previous_release.folder(cflags="-O2", more=HELPERS)}


@contextlib.contextmanager
def using(build: str) -> Iterator[None]:
    with mock.patch.object(harness, "BUILD", build), mock.patch.object(measure.engines, "BUILD", build):
        yield


def in_turn(rounds: int, one_round: Callable[[], Any]) -> tuple[list[Any], list[Any]]:
    """The results of this release and of the previous one."""
    def with_build(build: str) -> Any:
        with using(build):
            return one_round()

    if harness.IS_SMOKE:
        return ([with_build(measure.engines.BUILD)],) * 2
    seen = measure.in_turn(rounds, builds(), with_build)
    return seen["now"], seen["previous"]


def heading(title: str) -> None:
    print(f"{title:34}{'now':21}{'previous release':21}now / previous")


def row(what: str, now: list[float], before: list[float], form: str = "%.2f") -> None:
    print(f"{what:34}{measure.spread(now, form):21}{measure.spread(before, form):21}{measure.ratios(now, before)}",
          flush=True)
