# SPDX-License-Identifier: Apache-2.0
"""Finds the test classes, by importing their files into this process. tests/README.md lists their attributes."""
import glob
import importlib.machinery
import os
import sys
import unittest
from unittest import mock

from step import Step

LANES = {"tests/cluster": "cluster", "tests/features/*": "cluster", "tests/volume": "disk", "tests/repository": "disk",
         "tests/arm64": "cluster"}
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


def files_of_cases(test_class):
    return tuple(os.path.relpath(sys.modules[base.__module__].__file__) for base in test_class.__mro__[1:]
                 if any(name.startswith("test") for name in vars(base)))


def steps_in(path, lane, single_cases=()):
    """One for each class, one for its long form, and one for each of its cases that is named in @single_cases."""
    prefix = "%s-%s" % (path.split("/")[-2], os.path.basename(path)[:-3].removeprefix("test_"))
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
        forms = [(name, "", needs, {})]
        if hasattr(each, "long_needs"):
            forms.append((name + LONG_SUFFIX, "", needs + each.long_needs, {"KEDGE_TEST_LONG": "1"}))
        forms += [("%s.%s" % (name, case), case, basics, {}) for case in dir(each)
                  if "%s.%s" % (name, case) in single_cases]
        for name, case, needs, env in forms:
            yield Step(name, [sys.executable, path, "__main__.%s.%s" % (each.__name__, case)], needs=needs, env=env,
                       lane=getattr(each, "step_lane", lane), timeout_s=2700, source=path,
                       more_sources=files_of_cases(each))


def steps(single_cases, but):
    """@but: files that are steps as a whole."""
    return [step for directory, lane in LANES.items() for path in sorted(glob.glob(directory + "/*.py"))
            if path not in but and has_cases(path) for step in steps_in(path, lane, single_cases)]
