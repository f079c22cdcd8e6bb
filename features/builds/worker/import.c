/* SPDX-License-Identifier: Apache-2.0
 * Obtains an OVA, and turns the documents of kedge-convert into a plan. kedge-convert then fills the volumes that
 * kedged has created from it, or else converts the disks to images. */
#include "features/builds/worker/build.h"

#include "proto/resource/resource.h"
#include "base/derive.h"
#include "base/node_import.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define OVA                "appliance.ova"
#define LEFT_OUT           "# left out: "
#define LEFT_OUT_BYTES_MAX 12000

/* Without a @step, it writes images. */
static int convert(const struct build_spec *spec, const char *step, struct err *e)
{
	const char *argv[12] = {"kedge-convert", "import", OVA};
	size_t n = 3;

	CHECK((step ? setenv(NODE_IMPORT_STEP, step, 1) : unsetenv(NODE_IMPORT_STEP)) == 0);
	if (!step) {
		argv[n++] = "--output";
		argv[n++] = ".";
	}
	if (spec->networks[0]) {
		argv[n++] = "--network";
		argv[n++] = spec->networks;
	}
	if (spec->encrypts)
		argv[n++] = "--encrypt";
	if (spec->configuration[0]) {
		argv[n++] = "--configuration";
		argv[n] = spec->configuration;
	}
	return convert_start(argv, e);
}

static int pack_vm(const struct build_spec *spec, struct vm_spec *vm, size_t number, size_t count, struct pack *p,
		   struct err *e)
{
	char from[2 * NAME_BYTES_MAX], to[2 * NAME_BYTES_MAX];

	for (size_t i = 0; i < vm->n_disks; i++) {
		if (!vm->disks[i].image[0])
			continue;
		(void)snprintf(from, sizeof from, "%s.qcow2", vm->disks[i].image);
		(void)snprintf(to, sizeof to, BUILD_OUTPUTS "/%zu.%zu", number, i);
		if (rename(from, to) < 0)
			return err_set(e, -EINVAL, "%s: %s", from, strerror(errno));
		build_image_name(spec->id, strchr(to, '/') + 1, vm->disks[i].image);
	}
	(void)name_derive(to, UEFI_VM_NAME_MAX + 1, "%s-%s", spec->name, vm->name);
	text_fit(vm->name, sizeof vm->name, count > 1 ? to : spec->name);
	pack_map(p);
	shape_pack(&vm_kind, vm, true, p);
	pack_end(p);
	return 0;
}

/* Pack @note, with the VM's name @to in place of @from, which it has in its source. */
static void pack_note(const char *note, const char *from, const char *to, struct pack *p)
{
	const char *title_end = strstr(note, ": "), *at = note;
	const size_t n = strlen(from);
	struct buf text = {0};

	if (title_end && (strncmp(at, from, n) != 0 || at[n] != ':'))
		at = title_end + 2;
	if (n > 0 && strncmp(at, from, n) == 0 && at[n] == ':')
		buf_printf(&text, "%.*s%s%s", (int)(at - note), note, to, at + n);
	else
		buf_printf(&text, "%s", note);
	buf_append(&text, "", 1);
	pack_str(p, (const char *)text.data);
	buf_free(&text);
}

/* The other notes keep their titles, such as "changed: ". */
static void pack_left_out(char *text, const char *from, const char *to, struct pack *p)
{
	char *rest = text;

	pack_key(p, "left_out");
	pack_array(p);
	while (rest && strncmp(rest, "# ", 2) == 0 && rest - text < LEFT_OUT_BYTES_MAX) {
		const char *line = strsep(&rest, "\n");

		pack_note(line + (strncmp(line, LEFT_OUT, strlen(LEFT_OUT)) == 0 ? strlen(LEFT_OUT) : 2), from, to, p);
	}
	if (rest && rest[0] == '#')
		pack_str(p, "more, which kedge import --dry-run lists");
	pack_end(p);
}

static int write_plan(const struct build_spec *spec, bool runs, struct err *e)
{
	struct buf text = {0}, plan = {0};
	struct pack p = {.out = &plan};
	struct document *documents = NULL;
	char source_name[NAME_BYTES_MAX] = ""; /* of a single VM */
	size_t n = 0;
	int rc = file_read("vms.yaml", 1u << 20, &text, e) < 0 ||
				 documents_read("vms.yaml", ".", &text, NULL, &documents, &n, e) < 0
			 ? -EINVAL
			 : 0;

	pack_map(&p);
	pack_key(&p, "documents");
	pack_array(&p);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		if (documents[i].kind != &vm_kind)
			continue;
		documents[i].vm.run = runs;
		text_fit(source_name, sizeof source_name, n == 1 ? documents[i].vm.name : "");
		rc = pack_vm(spec, &documents[i].vm, i, n, &p, e);
	}
	pack_end(&p);
	buf_append(&text, "", 1);
	pack_left_out((char *)text.data, source_name, spec->name, &p);
	pack_end(&p);
	if (rc == 0)
		rc = file_replace(BUILD_PLAN, plan.data, plan.len, 0600, e);
	(void)unlink("vms.yaml");
	free(documents);
	buf_free(&plan);
	buf_free(&text);
	return rc;
}

static int obtain(const struct worker *w, const struct build_spec *spec, struct err *e)
{
	struct output file;
	int rc;

	if (!spec->url[0])
		return rename(BUILD_UPLOAD, OVA) < 0 ? err_set(e, -EIO, "rename the upload: %s", strerror(errno)) : 0;
	rc = output_open(OVA, CRYPTO_SHA256, 0, &file, e);
	return output_close(&file, rc < 0 ? rc : http_get(w, spec->url, output_write, &file, e), spec->digest, e);
}

/* Announces the plan. False: kedged wants images, because its node cannot run the VM. */
static bool has_volumes(void)
{
	uint8_t answer = 0;

	return send(WORKER_CHANNEL_FD, "", 1, MSG_NOSIGNAL) == 1 && recv(WORKER_CHANNEL_FD, &answer, 1, 0) == 1 &&
	       answer;
}

int import_run(const struct worker *w, const struct build_spec *spec, struct err *e)
{
	int rc = obtain(w, spec, e);

	if (rc == 0)
		rc = convert(spec, NODE_IMPORT_PLAN, e);
	if (rc == 0)
		rc = write_plan(spec, false, e);
	if (rc < 0)
		return rc;
	if (has_volumes())
		return convert(spec, NODE_IMPORT_WRITE, e);
	rc = convert(spec, NULL, e);
	(void)unlink(OVA);
	return rc < 0 ? rc : write_plan(spec, spec->runs, e);
}
