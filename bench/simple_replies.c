/* SPDX-License-Identifier: Apache-2.0
 * Preloaded into fio by encryption.py, so that libnbd requests no structured replies. With them, qemu-nbd asks for the
 * block status before each read, which costs a round trip with the raw driver and none with the LUKS driver. */
#include <dlfcn.h>
#include <libnbd.h>
#include <stdlib.h>
#include <string.h>

struct nbd_handle *nbd_create(void)
{
	void *symbol = dlsym(RTLD_NEXT, "nbd_create");
	struct nbd_handle *(*create)(void);
	struct nbd_handle *h;

	memcpy(&create, &symbol, sizeof create);
	h = create();
	if (h && nbd_set_request_structured_replies(h, false) < 0)
		abort();
	return h;
}
