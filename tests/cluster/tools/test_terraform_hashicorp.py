#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The provider's tests with HashiCorp's Terraform, if that is in PATH."""
import shutil

import harness
import test_terraform
import test_terraform_fields
import test_terraform_paths
import test_terraform_release
import test_terraform_replace

TERRAFORM = shutil.which("terraform") or ""


class Resources(test_terraform.Resources):
    slow = True
    program = TERRAFORM


class Encryption(test_terraform.Encryption):
    slow = True
    program = TERRAFORM


class Failover(test_terraform.Failover):
    slow = True
    program = TERRAFORM


class Fields(test_terraform_fields.Fields):
    slow = True
    program = TERRAFORM


class Paths(test_terraform_paths.Paths):
    slow = True
    program = TERRAFORM


class Release(test_terraform_release.Release):
    slow = True
    program = TERRAFORM


class Replacement(test_terraform_replace.Replacement):
    slow = True
    program = TERRAFORM


class Running(test_terraform_replace.Running):
    slow = True
    program = TERRAFORM


class Addresses(test_terraform_replace.Addresses):
    slow = True
    program = TERRAFORM


if __name__ == "__main__":
    harness.main()
