/* SPDX-License-Identifier: Apache-2.0
 * Converts an uploaded VMDK, VHDX, VHD or VDI to qcow2. kedge-convert imports it as the only disk of a VM, and tells
 * the formats apart by their content. */
#include "features/builds/worker/build.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#define DISK "upload.vmdk"
#define VMX  "upload.vmx"

static const char *after_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : text;
}

int convert_start(const char **argv, struct err *e)
{
	char line[PATH_BYTES_MAX], prefix[NAME_BYTES_MAX];
	struct err failure = {0};
	int rc;

	if (access("/usr/bin/qemu-img", X_OK) < 0)
		return err_set(e, -EAGAIN, "cannot run qemu-img; install the package qemu-utils on this node");
	(void)snprintf(prefix, sizeof prefix, "kedge: import %.40s: ", argv[2]);
	rc = tool_start(argv, true, line, &failure);
	return rc < 0 ? err_set(e, rc, "%s", after_prefix(after_prefix(failure.text, prefix), DISK ": ")) : 0;
}

int convert_run(struct err *e)
{
	static const char vmx[] = "displayName = \"upload\"\nmemsize = \"1024\"\n"
				  "sata0:0.present = \"TRUE\"\nsata0:0.fileName = \"" DISK "\"\n";
	const char *argv[] = {"kedge-convert", "import", VMX, "--output", ".", NULL};
	int rc;

	if (rename(BUILD_UPLOAD, DISK) < 0)
		return err_set(e, -EIO, "rename the upload: %s", strerror(errno));
	rc = file_replace(VMX, vmx, strlen(vmx), 0600, e);
	if (rc == 0)
		rc = convert_start(argv, e);
	(void)unlink(DISK);
	if (rc == 0 && rename("upload.disk0.qcow2", BUILD_OUTPUTS "/image") < 0)
		rc = err_set(e, -EINVAL, "the conversion has no result: %s", strerror(errno));
	return rc;
}
