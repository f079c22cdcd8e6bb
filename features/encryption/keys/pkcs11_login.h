/* SPDX-License-Identifier: Apache-2.0
 * Sessions with a PKCS#11 token. Errors have the codes of features/encryption/keys/keys.h. */
#ifndef KEDGE_KEYS_PKCS11_LOGIN_H
#define KEDGE_KEYS_PKCS11_LOGIN_H

#include "base/base.h"

#include <p11-kit/p11-kit.h>
#include <p11-kit/uri.h>

/* Open a session with the one token that matches @uri. The PIN is sent at most once. */
[[nodiscard]] int pkcs11_log_in(CK_FUNCTION_LIST *module, const P11KitUri *uri, char *pin, CK_SESSION_HANDLE *ret,
				struct err *e);

/* The error for @rv, which is not CKR_OK. */
int pkcs11_failure(const char *step, CK_RV rv, struct err *e);

#endif
