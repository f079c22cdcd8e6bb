# SPDX-License-Identifier: Apache-2.0

output "addresses" {
  description = "The IP address of each VM, which a failover does not change"
  value       = { for vm in kedge_vm.this : vm.name => vm.networks[0].address }
}
