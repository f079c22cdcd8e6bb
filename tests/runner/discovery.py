# SPDX-License-Identifier: Apache-2.0
"""Finds the test classes, by importing their files into this process. tests/README.md lists their attributes."""
import dataclasses
import glob
import importlib.machinery
import inspect
import os
import sys
import unittest
from unittest import mock

import harness
import membership
import stand_ins
from step import Step

LANES = {"tests/cluster": "cluster", "tests/cluster/*": "cluster", "tests/features/*": "cluster",
         "tests/volume": "disk", "tests/repository": "disk", "tests/arm64": "cluster"}
# Listing does not depend on these being installed, and does not wait for them to load.
LIBRARIES = ("PIL", "aiosmtpd", "cryptography", "jsonschema", "nbd", "selenium", "virt", "websocket", "yaml")
LONG_SUFFIX = "+long"


class Placeholders:
    """An importer for LIBRARIES."""

    def find_spec(self, name, *_):
        if name.partition(".")[0] in LIBRARIES:
            return importlib.machinery.ModuleSpec(name, self, is_package=True)
        return None

    def create_module(self, _spec):
        return None

    def exec_module(self, module):
        module.__getattr__ = lambda name: getattr(mock.MagicMock(), name)


def has_cases(path):
    with open(path, encoding="utf-8") as f:
        return os.path.basename(path).startswith("test_") or "\n    harness.main()\n" in f.read()


def classes_in(path):
    name, full = os.path.basename(path)[:-3], os.path.abspath(path)
    if name in sys.modules and os.path.abspath(sys.modules[name].__file__) != full:
        del sys.modules[name]  # from another directory
    sys.path.insert(0, os.path.dirname(full))
    try:
        with mock.patch.object(sys, "meta_path", [Placeholders(), *sys.meta_path]):
            module = importlib.import_module(name)
    finally:
        sys.path.remove(os.path.dirname(full))
    return [each for each in vars(module).values()
            if isinstance(each, type) and issubclass(each, unittest.TestCase) and each.__module__ == name
            and unittest.defaultTestLoader.getTestCaseNames(each)]


def values_named_by(member):
    """The attribute of a class itself or, for a method, each global NAME and MODULE.NAME in its code."""
    function = getattr(member, "__func__", member)
    if not inspect.isfunction(function):
        return [member]
    names = function.__code__.co_names
    values = [function.__globals__.get(name) for name in names]
    return values + [vars(module).get(name) for module in filter(inspect.ismodule, values) for name in names]


def names_only_guestless(test_class):
    """Whether it names a class of cluster, and only such classes that start no QEMU."""
    members = [inspect.getattr_static(test_class, name) for name in dir(test_class)
               if name not in vars(unittest.TestCase) or name.startswith("setUp")]
    clusters = [value for member in members for value in values_named_by(member)
                if isinstance(value, type) and issubclass(value, harness.Cluster)]
    return bool(clusters) and all(issubclass(each, (harness.NoGuests, stand_ins.Cluster))
                                  or (issubclass(each, membership.Cluster) and not each.hosts) for each in clusters)


def sanitized(step):
    """@step on the ASan build. LeakSanitizer is off: it must trace its process, which the confined helpers forbid."""
    return dataclasses.replace(
        step, argv=["tests/runner/sanitized.sh", *step.argv], is_sanitized=True,
        needs=tuple("build-asan" if name == "build" else name for name in step.needs),
        env={**step.env, "KEDGE_BUILD": os.path.abspath("build/unit"), "ASAN_OPTIONS": "detect_leaks=0"})


def steps_in(path, lane, single_cases=()):
    """Each class, its long form, and each of its cases that is named in @single_cases."""
    directory = "cluster" if path.startswith("tests/cluster/") else path.split("/")[-2]
    prefix = "%s-%s" % (directory, os.path.basename(path)[:-3].removeprefix("test_"))
    try:
        classes = classes_in(path)
    except Exception:  # the step fails, with the reason in its log
        classes = []
    if not classes:
        yield Step(prefix, [sys.executable, path, "--list"], source=path)
    for each in classes:
        name = "%s.%s" % (prefix, each.__name__)
        basics = ("build", "guest") + ("test-guest",) * getattr(each, "needs_linux", False)
        needs = basics + getattr(each, "step_needs", ())
        step = Step(name, [sys.executable, path, "__main__.%s." % each.__name__], needs=needs, timeout_s=2700,
                    lane=getattr(each, "step_lane", lane), source=path, slow=vars(each).get("slow", False))
        is_guestless = lane == "disk" or ("test-guest" not in needs and names_only_guestless(each))
        yield dataclasses.replace(step, under_asan=getattr(each, "under_asan", is_guestless))
        if hasattr(each, "long_needs"):
            yield dataclasses.replace(step, name=name + LONG_SUFFIX, needs=needs + each.long_needs, slow=True,
                                      env={"KEDGE_TEST_LONG": "1"})
        for case in dir(each):
            if "%s.%s" % (name, case) in single_cases:
                yield dataclasses.replace(step, name="%s.%s" % (name, case), needs=basics, slow=False,
                                          argv=[*step.argv[:-1], step.argv[-1] + case])


def steps(single_cases, but):
    """@but: files that are steps as a whole."""
    return [step for directory, lane in LANES.items() for path in sorted(glob.glob(directory + "/*.py"))
            if path not in but and has_cases(path) for step in steps_in(path, lane, single_cases)]
