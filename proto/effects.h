/* SPDX-License-Identifier: Apache-2.0
 * The texts of effects that programs recognize. */
#ifndef KEDGE_PROTO_EFFECTS_H
#define KEDGE_PROTO_EFFECTS_H

#define EFFECT_TEXT_NEW_IMAGE "restarts with its new image"
#define EFFECT_TEXT_NEW_DISK  "must stop to get its new system disk"
#define EFFECT_TEXT_IN_ORDER  "restarts after the services that it depends on"

#endif
