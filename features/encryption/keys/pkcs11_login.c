/* SPDX-License-Identifier: Apache-2.0
 * Logging in to a PKCS#11 token without locking it. */
#include "features/encryption/keys/pkcs11_login.h"

#include "features/encryption/keys/protocol.h"

#include <errno.h>
#include <string.h>

#define SLOTS_MAX   256
#define LAST_TRIES  (CKF_USER_PIN_LOCKED | CKF_USER_PIN_FINAL_TRY)
#define PIN_COUNTER (LAST_TRIES | CKF_USER_PIN_COUNT_LOW)

int pkcs11_failure(const char *step, CK_RV rv, struct err *e)
{
	bool is_temporary = rv == CKR_DEVICE_ERROR || rv == CKR_DEVICE_REMOVED || rv == CKR_TOKEN_NOT_PRESENT ||
			    rv == CKR_SESSION_CLOSED || rv == CKR_SESSION_HANDLE_INVALID || rv == CKR_SESSION_COUNT ||
			    rv == CKR_HOST_MEMORY || rv == CKR_DEVICE_MEMORY;

	return err_set(e, is_temporary ? -EAGAIN : -EINVAL, "%s: %s (0x%lx)", step, p11_kit_strerror(rv), rv);
}

/* The PIN goes to one token only: another would count it as a failed attempt. */
static int find_slot(CK_FUNCTION_LIST *module, const P11KitUri *uri, CK_SLOT_ID *ret, CK_FLAGS *ret_flags,
		     struct err *e)
{
	CK_SLOT_ID slots[SLOTS_MAX];
	CK_ULONG n = SLOTS_MAX, matches = 0;
	CK_RV rv = module->C_GetSlotList(CK_TRUE, slots, &n);

	if (rv != CKR_OK)
		return err_set(e, -EAGAIN, "list the tokens: %s", p11_kit_strerror(rv));
	for (CK_ULONG i = 0; i < n; i++) {
		CK_TOKEN_INFO info;

		if (module->C_GetTokenInfo(slots[i], &info) != CKR_OK || !p11_kit_uri_match_token_info(uri, &info))
			continue;
		*ret = slots[i];
		*ret_flags = info.flags;
		matches++;
	}
	if (matches == 0)
		return err_set(e, -EAGAIN, "the token is not present, or the user " KEYS_PROGRAM " cannot access it");
	return matches == 1 ? 0 : err_set(e, -EINVAL, "several tokens match key: add serial= to it");
}

/* Some modules report a wrong PIN as a general error. The token's flags then show that it has counted an attempt. */
static bool is_pin_rejected(CK_FUNCTION_LIST *module, CK_SLOT_ID slot, CK_FLAGS before, CK_RV rv)
{
	CK_TOKEN_INFO info;

	if (rv == CKR_PIN_INCORRECT || rv == CKR_PIN_INVALID || rv == CKR_PIN_LEN_RANGE)
		return true;
	return module->C_GetTokenInfo(slot, &info) == CKR_OK && (info.flags & ~before & PIN_COUNTER);
}

int pkcs11_log_in(CK_FUNCTION_LIST *module, const P11KitUri *uri, char *pin, CK_SESSION_HANDLE *ret, struct err *e)
{
	CK_SLOT_ID slot = 0;
	CK_FLAGS flags = 0;
	int rc = find_slot(module, uri, &slot, &flags, e);
	CK_RV rv;

	if (rc < 0)
		return rc;
	if (flags & LAST_TRIES)
		return err_set(e, -EINVAL, "the token %s: reset its PIN counter with the vendor's tool",
			       flags & CKF_USER_PIN_LOCKED ? "is locked" : "would lock after one more wrong PIN");
	rv = module->C_OpenSession(slot, CKF_SERIAL_SESSION, NULL, NULL, ret);
	if (rv != CKR_OK)
		return pkcs11_failure("open a session", rv, e);
	rv = module->C_Login(*ret, CKU_USER, (CK_UTF8CHAR *)pin, strlen(pin));
	if (rv == CKR_OK || rv == CKR_USER_ALREADY_LOGGED_IN)
		return 0;
	if (is_pin_rejected(module, slot, flags, rv))
		return err_set(e, -EKEYREJECTED, "the token rejected the PIN (%s): update the secret",
			       p11_kit_strerror(rv));
	if (rv == CKR_GENERAL_ERROR || rv == CKR_FUNCTION_FAILED)
		return err_set(e, -EAGAIN, "log in: %s (0x%lx)", p11_kit_strerror(rv), rv);
	return pkcs11_failure("log in", rv, e);
}
