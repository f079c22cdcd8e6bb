# SPDX-License-Identifier: Apache-2.0
# A group of identical VMs on their own network, optionally with backups.

terraform {
  required_providers {
    kedge = {
      source = "kedge.invalid/kedge/kedge"
    }
  }
}

resource "kedge_network" "this" {
  name    = var.name
  managed = true
}

resource "kedge_vm" "this" {
  count = var.vm_count

  name     = "${var.name}-${count.index + 1}"
  memory   = var.memory
  run      = var.run
  disks    = [{ name = "root", size = var.disk_size, image = var.image }]
  networks = [{ network = kedge_network.this.name }]
  login    = { ssh_keys = var.ssh_keys }
  labels   = { group = var.name }
}

resource "kedge_backup_policy" "this" {
  count = var.backup_target == null ? 0 : 1

  name         = var.name
  target       = var.backup_target
  match_labels = { group = var.name }
  keep         = { hourly = 24, daily = 14 }
}
