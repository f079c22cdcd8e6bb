# A baseline for VMs. It only audits; see docs/guides/policies.md before you change an effect to deny.
# The control numbers (PCI DSS 4.0, ISO/IEC 27001:2022, SOC 2 2017) name related topics. Passing certifies nothing.
kind: policy
name: baseline-replicas
description: every disk has at least two replicas in sync
conditions: [{field: spec.disks.replicas, at-least: 2}, {field: status.replicas_in_sync, at-least: 2}]
controls: {iso-27001: A.8.14, soc-2: A1.2}
---
kind: policy
name: baseline-encryption
description: every disk is encrypted
conditions: [{field: spec.disks.encrypted, equals: true}]
controls: {pci-dss: 3.5.1, iso-27001: A.8.24, soc-2: CC6.1}
---
kind: policy
name: baseline-firewall
description: inbound connections are filtered
conditions: [{field: status.inbound_filtered, equals: true}]
controls: {pci-dss: 1.3.1, iso-27001: A.8.20, soc-2: CC6.6}
---
kind: policy
name: baseline-backup
description: the newest backup is from the last day
conditions: [{field: status.backup_age_sec, at-most: 26h}]
controls: {pci-dss: 12.10.1, iso-27001: A.8.13, soc-2: A1.2}
---
kind: policy
name: baseline-drill
description: a restore drill has passed in the last 90 days
conditions: [{field: status.drill_age_sec, at-most: 90d}]
controls: {pci-dss: 12.10.2, iso-27001: A.5.30, soc-2: A1.3}
---
kind: policy
name: baseline-secure-boot
description: only signed boot loaders start
conditions: [{field: status.secure_boot_in_effect, equals: true}]
controls: {pci-dss: 2.2.1, iso-27001: A.8.9, soc-2: CC6.8}
