/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/builds/kinds/kinds.h"
#include "proto/resource/kinds.h"

const struct kind_row builds_kinds[] = {{&import_kind, NULL}, {&registry_kind, NULL}, {0}};
