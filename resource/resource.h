/* SPDX-License-Identifier: Apache-2.0
 * What an administrator can wish for: a kind of resource is one table of fields, and all that reads or shows one walks
 * it. */
#ifndef KEDGE_RESOURCE_RESOURCE_H
#define KEDGE_RESOURCE_RESOURCE_H

#include "resource/cloud_init.h"
#include "resource/diff.h"
#include "resource/document.h"
#include "resource/explain.h"
#include "resource/kind.h"
#include "resource/kinds/audit_target.h"
#include "resource/kinds/backup_policy.h"
#include "resource/kinds/backup_target.h"
#include "resource/kinds/device.h"
#include "resource/kinds/encryption_policy.h"
#include "resource/kinds/fleet.h"
#include "resource/kinds/identity_provider.h"
#include "resource/kinds/key_provider.h"
#include "resource/kinds/load_balancer.h"
#include "resource/kinds/metrics_target.h"
#include "resource/kinds/node_profile.h"
#include "resource/kinds/notification.h"
#include "resource/kinds/placement_policy.h"
#include "resource/kinds/price_list.h"
#include "resource/kinds/project.h"
#include "resource/kinds/recovery_plan.h"
#include "resource/kinds/secret.h"
#include "resource/kinds/role_grant.h"
#include "resource/kinds/source.h"
#include "resource/kinds/user.h"
#include "resource/kinds/vm_set.h"
#include "resource/kinds/vpn.h"
#include "resource/kinds/web_server.h"
#include "resource/note.h"
#include "resource/seed.h"
#include "resource/shape.h"
#include "resource/size.h"
#include "resource/spec.h"
#include "resource/write.h"
#include "resource/write_only.h"
#include "resource/yaml.h"

#endif
