/* SPDX-License-Identifier: Apache-2.0
 * Adds Microsoft's 2023 CAs to the secure boot variables. */
#include "hypervisor/firmware/firmware.h"

#include <endian.h>
#include <string.h>
#include <uefi_certificates.h>

#define GUID_SECURITY  "\xcb\xb2\x19\xd7\x3a\x3d\x96\x45\xa3\xbc\xda\xd0\x0e\x67\x65\x6f"
#define GUID_X509      "\xa1\x59\xc0\xa5\xe4\x94\xa7\x4a\x87\xb5\xab\x15\x5c\x2b\xf0\x72"
#define GUID_MICROSOFT "\xbd\x9a\xfa\x77\x59\x03\x32\x4d\xbd\x60\x28\xf4\xe7\x8f\x78\x4b"

#define KEK GUID_GLOBAL "K\0E\0K\0\0"
#define DB  GUID_SECURITY "d\0b\0\0"

#define LIST_HEADER_BYTES 28 /* of an EFI_SIGNATURE_LIST */

static const struct authority {
	struct variable_name variable;
	const char *predecessor; /* a guest that does not trust it has chosen its own keys */
	const uint8_t *der;
	size_t der_bytes;
} authorities[] = {
	{{KEK, sizeof KEK},
	 "Microsoft Corporation KEK CA 2011",
	 MicrosoftCorporationKEK2KCA2023,
	 sizeof MicrosoftCorporationKEK2KCA2023},
	{{DB, sizeof DB}, "Microsoft Windows Production PCA 2011", WindowsUEFICA2023, sizeof WindowsUEFICA2023},
	{{DB, sizeof DB}, "Microsoft Corporation UEFI CA 2011", MicrosoftUEFICA2023, sizeof MicrosoftUEFICA2023},
};

static int enroll(struct state *s, const struct authority *a, struct err *e)
{
	uint32_t signature_bytes = (uint32_t)(GUID_BYTES + a->der_bytes);
	const uint32_t sizes[] = {htole32(LIST_HEADER_BYTES + signature_bytes), 0, htole32(signature_bytes)};
	struct buf lists = {0};
	int rc = 0;

	variable_get(s, &a->variable, &lists);
	if (lists.len > 0 && memmem(lists.data, lists.len, a->predecessor, strlen(a->predecessor)) &&
	    !memmem(lists.data, lists.len, a->der, a->der_bytes)) {
		buf_append(&lists, GUID_X509, GUID_BYTES);
		buf_append(&lists, sizes, sizeof sizes);
		buf_append(&lists, GUID_MICROSOFT, GUID_BYTES);
		buf_append(&lists, a->der, a->der_bytes);
		rc = variable_set(s, &a->variable, &lists, e);
	}
	buf_free(&lists);
	return rc;
}

int enroll_2023_authorities(struct state *s, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; i < ARRAY_LEN(authorities) && rc == 0; i++)
		rc = enroll(s, &authorities[i], e);
	return rc < 0 ? rc : state_flush(s, e);
}
