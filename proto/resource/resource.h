/* SPDX-License-Identifier: Apache-2.0
 * What an administrator can wish for: a kind of resource is one table of fields, and all that reads or shows one walks
 * it. */
#ifndef KEDGE_RESOURCE_RESOURCE_H
#define KEDGE_RESOURCE_RESOURCE_H

#include "proto/resource/cloud_init.h"
#include "proto/resource/diff.h"
#include "proto/resource/document.h"
#include "proto/resource/explain.h"
#include "proto/resource/kind.h"
#include "proto/resource/kinds/device.h"
#include "proto/resource/kinds/node_profile.h"
#include "proto/resource/kinds/placement_policy.h"
#include "proto/resource/kinds/project.h"
#include "proto/resource/kinds/secret.h"
#include "proto/resource/note.h"
#include "proto/resource/registry.h"
#include "proto/resource/shape.h"
#include "proto/resource/size.h"
#include "proto/resource/spec.h"
#include "proto/resource/summary.h"
#include "proto/resource/write.h"
#include "proto/resource/write_only.h"
#include "proto/resource/yaml.h"

#endif
