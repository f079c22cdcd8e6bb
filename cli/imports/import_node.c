/* SPDX-License-Identifier: Apache-2.0
 * kedge import inside a node's job (base/node_import.h), where kedged creates, serves and deletes the volumes. */
#include "cli/imports/import.h"

#include "base/node_import.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

int import_connect_on_node(size_t machine, const struct import_disk *d, struct import_link *ret, struct err *e)
{
	struct node_import_request request = {.machine = (uint8_t)machine};
	uint8_t response;

	*ret = (struct import_link){.fd = -1, .is_local = true};
	text_fit(request.disk, sizeof request.disk, strrchr(d->volume, '.') + 1);
	if (fdpass_send(STDIN_FILENO, &request, sizeof request, -1) < 0 ||
	    poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, -1) < 0 ||
	    fdpass_recv(STDIN_FILENO, &response, 1, &ret->fd) < 0 || ret->fd < 0)
		return err_set(e, PROTO_E_DENIED, "kedged gives no access to the volume");
	return 0;
}

static int write_volumes(struct import *im, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < im->appliance.n_machines; i++)
		rc = im->backup ? import_write_backup(im, e) : import_write_disks(im, i, e);
	return rc < 0 ? rc : import_write_variables(im, e);
}

/* The VM is defined before its disks are written, and its UEFI variables decide whether it has secure boot. */
int import_on_node(struct import *im, const char *step, struct err *e)
{
	bool is_plan = strcmp(step, NODE_IMPORT_PLAN) == 0;
	int rc = import_read(im, e);

	im->is_on_node = im->keeps_sectors = true;
	if (rc == 0 && is_plan && im->backup && im->has_variables)
		rc = import_scan_backup(im, e);
	if (rc == 0)
		rc = import_adapt(im, e);
	if (rc < 0)
		return rc;
	import_choose_hardware(im);
	if (!is_plan)
		return write_volumes(im, e);
	rc = import_check_files(im, e);
	return rc < 0 ? rc : import_write_documents(im, e);
}
