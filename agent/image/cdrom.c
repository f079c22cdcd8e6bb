/* SPDX-License-Identifier: Apache-2.0
 * The images in CD-ROM drives. Every node fetches them ahead of time (store_files()), and QEMU reads the local file.
 * Unlike a kernel, a medium is not verified again before a start: that would add its size to each failover. */
#include "agent/image/images_internal.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

void images_cdrom_path(struct images *im, const char *name, char ret[PATH_BYTES_MAX])
{
	struct store_image image;

	ret[0] = '\0';
	if (store_image(im->config.store, name, &image) && strcmp(image.format, "raw") == 0 &&
	    image_find(im, image.digest) && image_is_for_qemu(im, image_find(im, image.digest)))
		images_path(im, image.digest, ret);
	if (ret[0] && access(ret, R_OK) < 0) { /* QEMU would refuse to start */
		image_check(im, image_find(im, image.digest));
		ret[0] = '\0';
	}
}

static bool is_coming(struct images *im, const char *digest)
{
	struct image *here = image_find(im, digest);

	if (here)
		return !image_is_for_qemu(im, here) && here->conversion;
	image_fetch_begin(im, digest);
	for (size_t i = 0; i < im->n_troubles; i++)
		if (strcmp(im->troubles[i].digest, digest) == 0 && im->troubles[i].tries > 0)
			return false;
	return im->fetch != NULL;
}

bool images_cdroms_ready(struct images *im, const struct store_vm *vm)
{
	bool is_failover = vm->owner == im->config.self && !vm->confirmed;
	char digests[VM_CDROMS_MAX][DIGEST_BYTES_MAX];
	size_t n = is_failover ? 0 : store_vm_cdroms(im->config.store, vm->spec.name, digests);

	for (size_t i = 0; i < n; i++)
		if (is_coming(im, digests[i]))
			return false;
	return true;
}

void images_cdroms_describe(struct images *im, const struct store_vm *vm, char ret[REASON_BYTES_MAX])
{
	char digests[VM_CDROMS_MAX][DIGEST_BYTES_MAX], how[REASON_BYTES_MAX];
	size_t n = store_vm_cdroms(im->config.store, vm->spec.name, digests);

	for (size_t i = 0; i < n; i++) {
		const struct image *here = image_find(im, digests[i]);

		if (here && !here->is_encrypted)
			continue;
		if (here)
			text_fit(how, sizeof how, "being decrypted, which needs space for a second copy");
		else
			image_fetch_describe(im, digests[i], how);
		(void)snprintf(ret, REASON_BYTES_MAX, "the CD-ROM is %.100s", how);
	}
}
