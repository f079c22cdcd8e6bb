/* SPDX-License-Identifier: Apache-2.0
 * Creates the volumes of an import, and writes the disks into them through NBD exports. */
#include "cli/imports/import.h"

#include "cli/client/disk_stream.h"
#include "cli/client/follow.h"
#include "cli/output/transfer.h"

#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define BLOCK_BYTES 4096
#define WAIT_MAX    (120 * USEC_PER_SEC)

/* ---- requests ---- */

static int show(const struct import *im, const char *method, const char *name, struct rpc_answer *ret, struct err *e)
{
	rpc_free(ret);
	return ask_call(&im->args, ASK_READ, method, ARGS(ARG_STR("name", name)), ret, e);
}

/* @key may be NULL. */
static int change(const struct import *im, const char *method, const char *name, const char *key, const char *value,
		  struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(&im->args, ASK_CHANGE, method, ARGS(ARG_STR("name", name), ARG_IF(key, ARG_STR(key, value))),
			  &answer, e);

	rpc_free(&answer);
	return rc;
}

/* The user has no file, so a position in it is removed from the message. */
int import_apply(const struct import *im, const struct buf *text, bool dry_run, struct err *e)
{
	struct args args = im->args;
	const char *rest;
	bool changed;
	int rc;

	args.dry_run = dry_run;
	args.is_quiet = args.must_be_new = true;
	rc = apply_text(&args, "<import>", "/", text, &changed, e);
	rest = strstr(e->text, ": ");
	if (rc < 0 && rest && strncmp(e->text, "<import>:", strlen("<import>:")) == 0)
		memmove(e->text, rest + 2, strlen(rest + 2) + 1);
	return rc;
}

int import_check_absent(const struct import *im, const char *kind, const char *name, struct err *e)
{
	bool is_vm = strcmp(kind, "vm") == 0;
	struct rpc_answer answer = {0};
	int rc = show(im, is_vm ? "vm.show" : "volume.show", name, &answer, e);

	rpc_free(&answer);
	if (rc == 0)
		return err_set(e, PROTO_E_EXISTS,
			       "%s '%s' already exists; choose another with --name (kedge %s show %s)",
			       is_vm ? "VM" : "volume", name, kind, name);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

/* ---- the states of a volume ---- */

typedef bool (*volume_test)(const struct msgpack_object *volume, struct import_placement *place);

struct awaited {
	volume_test test;
	struct import_placement *place;
};

static int look(struct follow *f, struct err *e)
{
	const struct awaited *a = f->ctx;

	if (a->test(unpack_key(f->result, "volume"), a->place))
		return 0;
	return err_set(e, PROTO_E_NOT_YET, "timed out waiting for volume '%s' (kedge status)", f->name);
}

static int wait_for(const struct import *im, const char *name, volume_test test, struct import_placement *place,
		    struct err *e)
{
	struct follow f = FOLLOW(&im->args, look, .method = "volume.show", .params = ARGS(ARG_STR("name", name)),
				 .ctx = &(struct awaited){test, place}, .name = name);

	return transfer_follow(&f, WAIT_MAX, e);
}

/* Also completes @place. The contacted node is the best writer, because the data passes through it anyway. */
static bool is_placed(const struct msgpack_object *volume, struct import_placement *place)
{
	const struct msgpack_object *replicas = unpack_key(volume, "replicas");
	char node[NAME_BYTES_MAX];

	if (!flag_of(volume, "led") && number_of(volume, "epoch") <= 1) /* after a join, that flag can lag by seconds */
		return false;
	if (place->writer[0])
		return true;
	(void)text_of(volume, "primary", place->writer, sizeof place->writer);
	for (size_t i = 0; i < unpack_count(replicas) && i < REPLICAS_MAX; i++) {
		size_t n = strlen(place->nodes);

		(void)text_of(unpack_at(replicas, i), "node", node, sizeof node);
		(void)snprintf(place->nodes + n, sizeof place->nodes - n, "%s\"%s\"", i ? ", " : "", node);
		if (strcmp(node, place->contacted) == 0)
			memcpy(place->writer, node, sizeof node);
	}
	return true;
}

static bool is_served(const struct msgpack_object *volume, struct import_placement *place)
{
	char primary[NAME_BYTES_MAX];

	return flag_of(volume, "served") && flag_of(volume, "export_placed") &&
	       strcmp(text_of(volume, "primary", primary, sizeof primary), place->writer) == 0;
}

static bool is_unexported(const struct msgpack_object *volume, struct import_placement *)
{
	return !flag_of(volume, "exported");
}

static bool is_never(const struct msgpack_object *, struct import_placement *)
{
	return false;
}

int import_unexport(const struct import *im, const char *volume, struct err *e)
{
	int rc;

	if (im->is_on_node)
		return 0;
	rc = change(im, "volume.unexport", volume, NULL, NULL, e);
	return rc < 0 ? rc : wait_for(im, volume, is_unexported, NULL, e);
}

uint64_t import_volume_size(uint64_t bytes)
{
	return bytes ? (bytes + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES : BLOCK_BYTES;
}

static int find_contacted(const struct import *im, struct import_placement *place, struct err *e)
{
	struct rpc_answer status = {0};
	int rc = ask_local_status(&im->args, &status, e);

	(void)text_of(status.result, "node", place->contacted, sizeof place->contacted);
	rpc_free(&status);
	return rc;
}

/* A volume that somebody else has created meanwhile is neither written nor deleted. */
int import_create_volume(struct import *im, size_t machine, struct import_disk *d, uint64_t size, struct err *e)
{
	struct import_placement *place = &im->places[machine];
	struct buf text = {0};
	int rc;

	if (im->is_on_node)
		return 0;
	rc = place->contacted[0] ? 0 : find_contacted(im, place, e);
	if (rc == 0 && !im->mark[0])
		rc = import_begin(im, e);
	if (rc < 0)
		return rc;
	buf_printf(&text, "{kind: volume, name: \"%s\", description: \"%s\", size: %llu, nodes: [%s]", d->volume,
		   d == &im->firmware ? "" : im->mark, (unsigned long long)import_volume_size(size), place->nodes);
	import_storage_fields(im, &im->appliance.machines[machine], d, &text);
	buf_printf(&text, "}\n");
	rc = import_apply(im, &text, false, e);
	buf_free(&text);
	d->is_created = rc == 0 || call_is_transient(rc);
	return rc < 0 ? rc : wait_for(im, d->volume, is_placed, place, e);
}

/* The first volume decides the nodes, so those with a pool of their own, which fewer nodes may have, come first. */
int import_create_volumes(struct import *im, size_t machine, struct err *e)
{
	const struct machine *m = &im->appliance.machines[machine];
	int rc = 0;

	transfer_step("creating the volumes of %s", m->name);
	for (size_t turn = 0; rc == 0 && turn < 2 * m->n_disks; turn++) {
		struct import_disk *d = &im->disks[machine][turn % m->n_disks];
		bool has_own_pool = strcmp(d->pool, im->firmware.pool) != 0 && pool_stored(d->pool)[0];

		if (has_own_pool == (turn < m->n_disks))
			rc = import_create_volume(im, machine, d, m->disks[turn % m->n_disks].size, e);
	}
	return rc;
}

/* ---- writing ---- */

/* The engine's own socket, or -1 if it is on another machine or not accessible. */
static int connect_locally(const struct import *im, const struct import_placement *place)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd;

	if (context_is_remote(&im->args) || strcmp(place->writer, place->contacted) != 0)
		return -1;
	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s/run/nbd.sock", context_dir(&im->args));
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
		return fd;
	(void)close(fd);
	return -1;
}

int import_connect(const struct import *im, size_t machine, const struct import_disk *d, struct import_link *ret,
		   struct err *e)
{
	int rc;

	if (im->is_on_node)
		return import_connect_on_node(machine, d, ret, e);
	*ret = (struct import_link){.fd = connect_locally(im, &im->places[machine]), .stream = {.args = &im->args}};
	ret->is_local = ret->fd >= 0;
	if (ret->is_local)
		return 0;
	memcpy(ret->stream.node, im->places[machine].writer, sizeof ret->stream.node);
	rc = disk_stream_open(&ret->stream, "volume", d->volume, e);
	ret->fd = rc < 0 ? rc : disk_stream_attach(&ret->stream, 0, e);
	if (ret->fd < 0)
		disk_stream_close(&ret->stream);
	return ret->fd < 0 ? ret->fd : 0;
}

int import_disconnect(struct import_link *link, int rc, struct err *e)
{
	if (link->is_local) {
		(void)close(link->fd);
		return rc;
	}
	rc = disk_stream_detach(&link->stream, rc, e);
	disk_stream_close(&link->stream);
	return rc;
}

int import_export(struct import *im, size_t machine, const struct import_disk *d, struct err *e)
{
	int rc;

	if (im->is_on_node)
		return 0;
	rc = import_check_owned(im, d, e);
	if (rc == 0)
		rc = change(im, "volume.export", d->volume, "node", im->places[machine].writer, e);
	if (rc == 0)
		rc = wait_for(im, d->volume, is_served, &im->places[machine], e);
	return rc < 0 ? rc : import_await_replicas(im, d->volume, e);
}

static int with_connection(const struct import *im, size_t machine, const struct import_disk *d,
			   int (*use)(const struct disk *disk, int fd, const char *volume, struct err *e),
			   struct err *e)
{
	struct import_link link;
	int rc = import_connect(im, machine, d, &link, e);

	return rc < 0 ? rc : import_disconnect(&link, use(&d->disk, link.fd, d->volume, e), e);
}

static int fill_once(struct import *im, size_t machine, const struct import_disk *d, struct err *e)
{
	int rc = import_export(im, machine, d, e);

	if (rc == 0)
		rc = with_connection(im, machine, d, disk_to_nbd, e);
	if (rc == 0)
		rc = with_connection(im, machine, d, disk_flush, e);
	return rc < 0 ? err_wrap(e, rc, "write %s", d->volume) : 0;
}

/* A lost lease or connection ends the session. What an earlier attempt wrote is correct, so zeroes are still skipped.
 */
static int fill(struct import *im, size_t machine, const struct import_disk *d, struct err *e)
{
	unsigned attempt = 0;
	int rc;

	do
		rc = fill_once(im, machine, d, e);
	while (!strstr(e->text, "error while reading") && transfer_may_retry(rc, ++attempt, e));
	return rc;
}

static int read_back(struct import *im, size_t machine, const struct import_disk *d, struct err *e)
{
	int rc = with_connection(im, machine, d, disk_compare, e);

	for (unsigned attempt = 1; transfer_may_retry(rc, attempt, e); attempt++) {
		rc = import_export(im, machine, d, e);
		if (rc == 0)
			rc = with_connection(im, machine, d, disk_compare, e);
	}
	return rc < 0 ? err_wrap(e, rc, "compare %s with its source", d->volume) : 0;
}

int import_write_disk(struct import *im, size_t machine, struct import_disk *d, struct err *e)
{
	int rc;

	if (d->disk.size == 0)
		return 0;
	transfer_step("writing %s", d->volume);
	rc = fill(im, machine, d, e);
	if (rc == 0)
		rc = read_back(im, machine, d, e);
	disk_close(&d->disk);
	return rc < 0 ? rc : import_unexport(im, d->volume, e);
}

int import_write_disks(struct import *im, size_t machine, struct err *e)
{
	int rc = import_create_volumes(im, machine, e);

	for (size_t i = 0; rc == 0 && i < im->appliance.machines[machine].n_disks; i++) {
		rc = import_open_disk(im, machine, i, e);
		if (rc == 0)
			rc = import_write_disk(im, machine, &im->disks[machine][i], e);
	}
	return rc;
}

/* The cluster refuses this for a volume of a VM, so an import that did succeed stays intact. Waits until the name is
 * free for another attempt. */
int import_remove_volume(const struct import *im, const char *name, struct err *e)
{
	int rc = import_unexport(im, name, e);

	if (rc == 0)
		rc = change(im, "delete", name, "kind", "volume", e);
	if (rc == 0)
		rc = wait_for(im, name, is_never, NULL, e);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}
