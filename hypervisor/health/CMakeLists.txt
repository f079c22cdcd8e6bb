# SPDX-License-Identifier: Apache-2.0
kedge_library(health SOURCES console_owner.c panic.c policy.c LINK kedge_lan)
