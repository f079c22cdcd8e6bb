/* SPDX-License-Identifier: Apache-2.0
 * Logins to a simulated token, for the failures that SoftHSM does not produce. */
#include "features/encryption/keys/pkcs11_login.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const struct row {
	CK_FLAGS before, after;
	CK_RV login;
	int expected;
	unsigned attempts;
} *current, rows[] = {
		    {0, 0, CKR_OK, 0, 1},
		    {CKF_USER_PIN_COUNT_LOW, 0, CKR_OK, 0, 1},
		    {0, 0, CKR_PIN_INCORRECT, -EKEYREJECTED, 1},
		    {0, 0, CKR_PIN_LEN_RANGE, -EKEYREJECTED, 1},
		    {0, CKF_USER_PIN_COUNT_LOW, CKR_GENERAL_ERROR, -EKEYREJECTED, 1},
		    {CKF_USER_PIN_COUNT_LOW, CKF_USER_PIN_COUNT_LOW, CKR_GENERAL_ERROR, -EAGAIN, 1},
		    {0, 0, CKR_FUNCTION_FAILED, -EAGAIN, 1},
		    {0, 0, CKR_DEVICE_REMOVED, -EAGAIN, 1},
		    {0, 0, CKR_PIN_LOCKED, -EINVAL, 1},
		    {CKF_USER_PIN_FINAL_TRY, 0, CKR_OK, -EINVAL, 0},
		    {CKF_USER_PIN_LOCKED, 0, CKR_OK, -EINVAL, 0},
};
static unsigned attempts;

static CK_RV get_slots(CK_BBOOL present, CK_SLOT_ID *ret, CK_ULONG *ret_n)
{
	(void)present;
	*ret = 1;
	*ret_n = 1;
	return CKR_OK;
}

static CK_RV get_token(CK_SLOT_ID slot, CK_TOKEN_INFO *ret)
{
	(void)slot;
	*ret = (CK_TOKEN_INFO){.flags = attempts ? current->after : current->before};
	return CKR_OK;
}

static CK_RV open_session(CK_SLOT_ID slot, CK_FLAGS flags, void *ctx, CK_NOTIFY notify, CK_SESSION_HANDLE *ret)
{
	(void)flags;
	(void)ctx;
	(void)notify;
	*ret = slot;
	return CKR_OK;
}

static CK_RV log_in(CK_SESSION_HANDLE session, CK_USER_TYPE user, CK_UTF8CHAR *pin, CK_ULONG n)
{
	(void)session;
	(void)user;
	(void)pin;
	(void)n;
	attempts++;
	return current->login;
}

static void only_a_counted_attempt_is_a_rejection(void **state)
{
	CK_FUNCTION_LIST module = {.C_GetSlotList = get_slots,
				   .C_GetTokenInfo = get_token,
				   .C_OpenSession = open_session,
				   .C_Login = log_in};
	P11KitUri *uri = p11_kit_uri_new();
	CK_SESSION_HANDLE session;
	char pin[] = "1234";

	(void)state;
	for (current = rows; current < rows + ARRAY_LEN(rows); current++) {
		attempts = 0;
		assert_int_equal(pkcs11_log_in(&module, uri, pin, &session, NULL), current->expected);
		assert_int_equal(attempts, current->attempts);
	}
	p11_kit_uri_free(uri);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_counted_attempt_is_a_rejection)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
