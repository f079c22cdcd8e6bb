# SPDX-License-Identifier: Apache-2.0
kedge_library(devices SOURCES devices.c inventory.c LINK kedge_node kedge_resource PkgConfig::UV)
