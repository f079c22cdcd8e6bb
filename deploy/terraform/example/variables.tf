# SPDX-License-Identifier: Apache-2.0

variable "name" {
  description = "The name of the network, and the prefix of the VMs' names"
  type        = string
}

variable "image" {
  description = "A cloud image from kedge image ls"
  type        = string
}

variable "ssh_keys" {
  description = "Public keys for the user admin"
  type        = list(string)
}

variable "vm_count" {
  description = "The number of VMs"
  type        = number
  default     = 2
}

variable "memory" {
  description = "The memory of each VM"
  type        = string
  default     = "1GiB"
}

variable "disk_size" {
  description = "The size of each root disk"
  type        = string
  default     = "10GiB"
}

variable "run" {
  description = "Whether the VMs should run"
  type        = bool
  default     = true
}

variable "backup_target" {
  description = "An existing backup target, or null for no backups"
  type        = string
  default     = null
}
