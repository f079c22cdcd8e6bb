/* SPDX-License-Identifier: Apache-2.0
 * The firewall of a VM: what its file says as rules for its cards. */
#ifndef KEDGE_API_FIREWALL_H
#define KEDGE_API_FIREWALL_H

#include "net/lan/lan.h"
#include "proto/resource/resource.h"

/* [any] One rule for each port. Returns their number; what cannot be read is left out. @ret_wrong, which may be NULL:
 * what that is, or NULL. */
size_t firewall_rules(const struct vm_spec *spec, struct lan_rule ret[LAN_RULES_MAX], const char **ret_wrong);

/* [any] Append what @rule matches, as in "to=10.0.0.0/8 ports=22". */
void firewall_describe(const struct firewall_rule *rule, struct buf *ret);
/* [any] The name of an IP protocol, or NULL. */
const char *firewall_protocol_name(uint8_t number);

struct hypervisor_cards;

/* [any] Set the rules of @ret, whose NICs are set already. Those of `internal` have the index FIREWALL_RULES_MAX. */
void firewall_of(const struct vm_spec *spec, struct hypervisor_cards *ret);
/* [any] Check the rules of the VM document @doc. 0 or a PROTO_E_*. */
int firewall_check(const struct msgpack_object *doc, const char *where, const char *vm, struct err *e);

/* [any] Is it an address, or, where @bits may be there, a network such as 10.0.0.0/8? */
bool is_ip(const char *text, bool bits);

#endif
