/* SPDX-License-Identifier: Apache-2.0
 * kedge vm encrypt, and kedge volume encrypt. */
#include "features/encryption/cli/encryption.h"

#include "cli/objects/job.h"

#include <stdio.h>
#include <string.h>

static void print_encrypted(const struct msgpack_object *job, const char *volume)
{
	static const char *const texts[][2] = {
		{"in-place", "; its plain replicas are being overwritten in place"},
		{"flash", "; its plain replicas are being overwritten, but flash can keep copies until it is erased or "
			  "replaced"},
		{"copy-on-write",
		 "; a copy-on-write file system keeps its plaintext in free blocks until they are reused"},
		{"unknown", "; its plain replicas are being overwritten, but an SSD or a copy-on-write file system can "
			    "keep copies"},
	};
	const char *text = "";
	char reach[NAME_BYTES_MAX];

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		if (strcmp(text_of(job, "overwrite", reach, sizeof reach), texts[i][0]) == 0)
			text = texts[i][1];
	(void)printf("volume %s: encrypted%s\n", volume, text);
}

/* The jobs are independent, so a failure does not end the wait for the others. */
static int follow_jobs(const struct args *args, const struct msgpack_object *jobs, struct err *e)
{
	char id[NAME_BYTES_MAX], volume[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	int first = 0;

	for (size_t i = 0; i < unpack_count(jobs) && first != PROTO_E_NOT_YET; i++) {
		struct err error = {0};
		int rc;

		(void)text_of(unpack_at(jobs, i), "id", id, sizeof id);
		(void)text_of(unpack_at(jobs, i), "volume", volume, sizeof volume);
		rc = args->detach ? 0 : job_wait(args, id, node, &error);
		if (rc < 0 && first == 0) {
			*e = error;
			first = err_wrap(e, rc, "volume '%s'", volume);
		} else if (rc == 0 && !args->json && args->detach) {
			(void)printf("volume %s: job started (kedge job show %s)\n", volume, id);
		} else if (rc == 0 && !args->json) {
			print_encrypted(unpack_at(jobs, i), volume);
		}
	}
	return first;
}

static int convert(const struct args *args, const char *kind, const char *method, struct err *e)
{
	struct rpc_answer answer = {0};
	char vm[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_CHANGE, method, ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0)
		rc = follow_jobs(args, unpack_key(answer.result, "jobs"), e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && unpack_count(unpack_key(answer.result, "jobs")) == 0)
		(void)printf("%s %s: nothing is left to encrypt\n", kind, args->words[0]);
	else if (rc == 0 && !args->detach)
		(void)puts(
			"Blocks that were freed earlier are not reached. kedge encryption status lists what is left.");
	if (text_of(answer.result, "unencrypted_snapshots", vm, sizeof vm)[0])
		print_warning(
			"vm %s: its snapshots stay readable on a stolen node, and new ones are refused, until you "
			"delete them all (kedge snapshot ls %s)",
			vm, vm);
	rpc_free(&answer);
	return rc;
}

int command_vm_encrypt(const struct args *args, struct err *e)
{
	return convert(args, "vm", "vm.encrypt", e);
}

int command_volume_encrypt(const struct args *args, struct err *e)
{
	return convert(args, "volume", "volume.encrypt", e);
}
