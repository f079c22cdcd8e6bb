/* SPDX-License-Identifier: Apache-2.0
 * The firewall of a VM: what its file says as rules for its cards. */
#ifndef KEDGE_API_FIREWALL_H
#define KEDGE_API_FIREWALL_H

#include "net/lan/lan.h"
#include "proto/resource/resource.h"

/* [any] One rule for each port. Returns their number; what cannot be read is left out. @ret_wrong, which may be NULL:
 * what that is, or NULL. */
size_t firewall_rules(const struct vm_spec *spec, struct lan_rule ret[LAN_RULES_MAX], const char **ret_wrong);

/* [any] Add a rule to the @n of @rules, which allows outbound traffic to @subnet; "" allows none. Returns their number.
 */
size_t firewall_confine(const char *subnet, struct lan_rule rules[LAN_RULES_MAX], size_t n);

struct hypervisor_cards;

/* [any] Set the rules of @ret, whose NICs are set already. */
void firewall_of(const struct vm_spec *spec, struct hypervisor_cards *ret);
/* [any] Check the rules of the VM document @doc. 0 or a PROTO_E_*. */
int firewall_check(const struct msgpack_object *doc, const char *where, const char *vm, struct err *e);

/* [any] Is it an address, or, where @bits may be there, a network such as 10.0.0.0/8? */
bool is_ip(const char *text, bool bits);

#endif
