/* SPDX-License-Identifier: Apache-2.0
 * The methods vm.reach and vm.drops, which the VM's node serves on a worker thread. */
#ifndef KEDGE_REACH_API_REACH_H
#define KEDGE_REACH_API_REACH_H

#include "agent/api/feature.h"
#include "features/reach/diagnosis.h"

#include <uv.h>

extern const struct feature reach_feature[];

/* What a request reads from the state before its thread starts. */
struct inquiry {
	uv_work_t work;
	struct api *api;
	struct request *request;
	void (*run)(struct inquiry *i, struct pack *out); /* [worker] */
	struct reach_question question;
	struct reach_nic nics[VM_CARDS_MAX];
	struct vm_spec spec, peer_spec;
	struct buf result;
};

/* question.c: describe the VM that @i->request names. */
[[nodiscard]] int inquiry_read_vm(struct inquiry *i, struct err *e);
/* Whether @wanted is in a @list of addresses that commas separate. */
bool inquiry_list_has(const char *list, const struct lan_ip *wanted);
/* Add the host, the port and the direction. */
[[nodiscard]] int inquiry_read_target(struct inquiry *i, struct err *e);

/* drop_list.c: [worker] the result of vm.drops. */
extern const struct result drop_list_result;
void inquiry_list_drops(struct inquiry *i, struct pack *out);

#endif
