/* SPDX-License-Identifier: Apache-2.0
 * ID tokens: no input verifies without the private key, and any claims are read within bounds. */
#include "tests/fuzz/fuzz.h"
#include "base/codec.h"
#include "features/identity/worker/id_token.h"
#include "net/http/http.h"

#include <stdlib.h>
#include <string.h>

static const struct oidc_policy policy = {"i", "c", "sub", "groups", "realm.roles", "amr", "n", false, 1000};
static json_t *keys;

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {
		"eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6ImsifQ.e30.AAAA",
		"eyJhbGciOiJub25lIn0.e30.",
		("{\"iss\":\"i\",\"aud\":[\"c\"],\"sub\":\"s\",\"iat\":1000,\"exp\":2e3,\"nonce\":\"n\",\"amr\":"
		 "\"mfa\","
		 "\"groups\":[\"a\"],\"realm\":{\"roles\":[\"b\"]}}"),
	};

	if (i < ARRAY_LEN(seeds))
		buf_printf(ret, "%s", seeds[i]);
	return i < ARRAY_LEN(seeds);
}

/* The public key of RFC 7515, appendix A.3. */
void fuzz_begin(void)
{
	keys = json_pack("{s[{ss ss ss ss ss}]}", "keys", "kty", "EC", "crv", "P-256", "kid", "k", "x",
			 "f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU", "y",
			 "x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0");
}

/* What else a provider sends: redirects and errors. */
static void read_as_text(const uint8_t *p, size_t n)
{
	char *text = strndup((const char *)p, n);
	struct buf value = {0};
	struct err e = {0};

	(void)url_parameter(text, "code", &value);
	http_quote(p, n, (const char *[]){"kedge", NULL}, &e);
	CHECK(!text_mistake(e.text) && !strstr(e.text, "kedge"));
	buf_free(&value);
	free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	json_t *claims = json_loadb((const char *)p, n, 0, NULL);
	struct id_token token = {0};

	CHECK(id_token_verify(&policy, keys, (struct message_bin){p, n}, &token, NULL) < 0);
	if (claims && id_token_read_claims(&policy, claims, &token, NULL) == 0)
		CHECK(strcmp(token.user, id_token_text(claims, "sub")) == 0);
	id_token_add_userinfo(&policy, claims, &token);
	read_as_text(p, n);
	id_token_free(&token);
	json_decref(claims);
	return 0;
}
