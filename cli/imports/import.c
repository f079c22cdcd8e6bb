/* SPDX-License-Identifier: Apache-2.0
 * kedge import: checks everything that can be checked, fills the volumes, and creates the VMs last, in one change. */
#include "cli/imports/import.h"

#include "base/node_import.h"
#include "base/storage/data_file.h"
#include "cli/convert.h"
#include "cli/client/disk_stream.h"
#include "cli/output/transfer.h"
#include "cli/client/release.h"

#include <stdlib.h>
#include <string.h>

static int apply_machines(const struct import *im, bool dry_run, struct err *e)
{
	struct buf text = {0};
	int rc;

	import_documents(im, !dry_run, &text);
	rc = import_apply(im, &text, dry_run, e);
	buf_free(&text);
	return rc;
}

int import_check_cluster(struct import *im, struct err *e)
{
	int rc = disk_stream_check_access(&im->args, e), level = rc < 0 ? rc : release_check(&im->args, e);

	if (level < 0)
		return level;
	im->keeps_sectors = true;
	import_choose_hardware(im);
	rc = import_fit_to_cluster(im, level, e);
	for (size_t i = 0; rc == 0 && i < im->appliance.n_machines; i++) {
		const struct machine *m = &im->appliance.machines[i];

		rc = import_check_absent(im, "vm", m->name, e);
		for (size_t k = 0; rc == 0 && k < m->n_disks; k++)
			rc = import_check_free(im, &im->disks[i][k], e);
	}
	if (rc == 0 && im->has_variables)
		rc = import_check_free(im, &im->firmware, e);
	if (rc == 0 && !im->disks[0][0].is_stale) /* its volumes would be in the way */
		rc = apply_machines(im, true, e);
	if (rc < 0 && !im->args.encrypt && err_is(e, DETAIL_ENCRYPTION_OFF))
		return err_wrap(e, rc,
				"the VM was exported from encrypted volumes (--decrypt imports it to plain ones)");
	return rc;
}

/* Remote disks are downloaded one at a time instead, to limit the temporary space. */
int import_check_files(struct import *im, struct err *e)
{
	int rc = 0;

	if (im->backup || im->package->is_remote)
		return 0;
	transfer_step("verifying the manifest");
	if (package_has_suffix(im->package->main, ".ovf"))
		rc = package_verify(im->package, import_omits_file, im, e);
	im->n_verified = rc > 0 ? rc : 0;
	for (size_t i = 0; i < im->appliance.n_machines; i++)
		for (size_t k = 0; rc >= 0 && k < im->appliance.machines[i].n_disks; k++)
			rc = import_open_disk(im, i, k, e);
	return rc < 0 ? rc : 0;
}

int import_confirm(const struct import *im, struct err *e)
{
	if (!im->args.json || !im->args.yes)
		import_print_plan(im, im->args.json ? stderr : stdout);
	if (confirmed(&im->args, "yes"))
		return 0;
	return err_set(e, PROTO_E_INVALID, "not confirmed; nothing was imported (--yes skips the prompt)");
}

int import_create_machines(struct import *im, struct err *e)
{
	int rc = import_write_variables(im, e);

	for (size_t i = 0; i < im->appliance.n_machines; i++)
		for (size_t k = 0; rc == 0 && k < im->appliance.machines[i].n_disks; k++)
			rc = import_check_owned(im, &im->disks[i][k], e);
	return rc < 0 ? rc : apply_machines(im, false, e);
}

static int run(struct import *im, struct err *e)
{
	int rc = import_check_cluster(im, e);

	if (rc == 0)
		rc = import_confirm(im, e);
	if (rc < 0)
		return rc;
	transfer_catch_signals();
	rc = import_check_files(im, e);
	for (size_t i = 0; rc == 0 && i < im->appliance.n_machines; i++)
		rc = im->backup ? import_write_backup(im, e) : import_write_disks(im, i, e);
	if (rc == 0)
		rc = import_create_machines(im, e);
	if (transfer_end(rc, e) < 0) {
		deadline_clear();
		import_undo(im);
	}
	return rc < 0 ? rc : import_check_replicas(im, e);
}

static int convert(struct import *im, struct err *e)
{
	int rc = im->backup ? import_unpack_backup(im, e) : import_check_files(im, e);

	return rc < 0 ? rc : import_write_files(im, e);
}

static void print_result(const struct import *im, bool dry_run)
{
	struct buf text = {0};

	if (im->args.json) {
		import_print_json(im, !dry_run);
	} else if (dry_run) {
		import_print_left_out(im, "# ", stdout);
		import_print_sources(im, stdout);
		import_documents(im, false, &text);
		(void)printf("%.*s", (int)text.len, (char *)text.data);
		buf_free(&text);
	} else if (import_is_warm(im->args.words[0])) {
		(void)printf("vm %s: moved, and running\n", im->appliance.machines[0].name);
	} else {
		if (im->n_verified > 0)
			(void)printf("manifest: %d files verified\n", im->n_verified);
		for (size_t i = 0; i < im->appliance.n_machines; i++)
			(void)printf("vm %s: imported; to start it: kedge vm start %s\n",
				     im->appliance.machines[i].name, im->appliance.machines[i].name);
	}
}

void import_free(struct import *im)
{
	import_guard_stop(im);
	for (size_t i = 0; i < MACHINES_MAX * VM_DISKS_MAX; i++)
		disk_close(&im->disks[i / VM_DISKS_MAX][i % VM_DISKS_MAX].disk);
	if (im->backup)
		part_close(&im->backup_file);
	(void)vma_free(im->backup);
	(void)package_free(im->package);
	appliance_free(&im->appliance);
	buf_free(&im->variables);
	buf_free(&im->missing);
	buf_free(&im->omitted_files);
	explicit_bzero(im->password, sizeof im->password);
	free(im);
}

static int import_cold(struct import *im, struct err *e)
{
	int rc = import_read(im, e);

	if (rc == 0)
		rc = import_adapt(im, e);
	if (rc == 0 && (im->args.dry_run || im->args.output))
		import_choose_hardware(im);
	if (rc == 0 && !im->args.dry_run)
		rc = im->args.output ? convert(im, e) : run(im, e);
	return rc;
}

int command_import(const struct args *args, struct err *e)
{
	struct import *im = xcalloc(1, sizeof *im);
	const char *source = args->words[0], *step = getenv(NODE_IMPORT_STEP);
	int rc;

	im->args = *args;
	data_grant_inherit();
	import_take_omissions(im);
	rpc_keep_connection(true);
	if (step)
		rc = import_on_node(im, step, e);
	else
		rc = import_is_warm(source) ? import_warm(im, e) : import_cold(im, e);
	if (rc == 0)
		print_result(im, args->dry_run || args->output);
	else /* a URL may contain a password */
		(void)err_wrap(e, rc, "import %.100s",
			       !strstr(source, "://") ? source
			       : im->host[0]          ? im->host
						      : "URL");
	import_free(im);
	rpc_keep_connection(false);
	return transfer_end(rc, e);
}
