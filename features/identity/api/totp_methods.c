/* SPDX-License-Identifier: Apache-2.0
 * The methods of two-factor login that change nothing. user_credentials.c has the others. */
#include "features/identity/api/second_factor.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/dry_run.h"
#include "base/cluster_name.h"
#include "base/codec.h"
#include "features/identity/api/users.h"
#include "features/identity/api/feature.h"

#include <qrencode.h>
#include <stdio.h>
#include <string.h>

#define QR_WIDTH_MAX 177 /* modules, in version 40 */

const struct param params_user_new_totp[] = {
	{"user", PARAM_STRING, .help = "the name that the authenticator shows; by default the caller's"},
	{0},
};

struct totp_offer {
	const char *secret, *uri;
};

static void put_qr_code(const void *offer, struct result_out *out)
{
	QRcode *qr = QRcode_encodeString(((const struct totp_offer *)offer)->uri, 0, QR_ECLEVEL_L, QR_MODE_8, 1);
	char row[QR_WIDTH_MAX + 1] = "";

	CHECK(qr && qr->width <= QR_WIDTH_MAX);
	for (int y = 0; y < qr->width; y++) {
		for (int x = 0; x < qr->width; x++)
			row[x] = qr->data[y * qr->width + x] & 1 ? '1' : '0';
		result_put_text(out, row);
	}
	QRcode_free(qr);
}

#define S struct totp_offer
static const struct result_key offer_keys[] = {
	{"secret", RESULT_STRING, FROM(secret), .help = "it is not stored until it is sent back with a code"},
	{"uri", RESULT_STRING, FROM(uri)},
	{"qr", RESULT_STRING | AS_LIST, .put = put_qr_code,
	 .help = "the URI as a QR code without its margin: a string for each row, with 1 for a dark module"},
	{0},
};
#undef S
const struct result totp_offer_result = {"TotpOffer", offer_keys};

/* Nothing is stored: the client sends the secret back with a code. */
static void pack_offer(struct api *api, const char *user, struct pack *p)
{
	char secret[TOTP_SECRET_BYTES_MAX];
	struct store_cluster cluster = {0};
	char name[NAME_BYTES_MAX];
	struct buf uri = {0};

	store_cluster(api->store, &cluster);
	cluster_name_outside(cluster.name, cluster.cluster, name);
	totp_secret_new(secret);
	buf_printf(&uri, "otpauth://totp/Kedge:");
	percent_append(user, PERCENT_COMPONENT, &uri);
	buf_printf(&uri, "@%.63s?secret=%s&issuer=Kedge", name, secret);
	buf_append(&uri, "", 1);
	result_pack(p, &totp_offer_result, &(struct totp_offer){secret, (const char *)uri.data});
	buf_free(&uri);
}

int second_factor_offer(struct api *api, const struct msgpack_object *params, const char *from, struct pack *p,
			struct err *e)
{
	char user[PRINCIPAL_BYTES_MAX];

	if (!unpack_str(unpack_key(params, "user"), user, sizeof user))
		return err_set(e, PROTO_E_INVALID, "expected a user of at most %zu bytes", sizeof user - 1);
	if (users_charge(api, from, NULL, e) < 0)
		return PROTO_E_TOO_MANY;
	pack_offer(api, user, p);
	return 0;
}

void method_user_new_totp(struct api *api, struct request *r)
{
	const struct msgpack_object *given = unpack_key(r->params, "user");
	char user[PRINCIPAL_BYTES_MAX];
	struct buf result = {0};
	struct pack p = {.out = &result};

	text_fit(user, sizeof user, r->who.name);
	if ((given && !unpack_str(given, user, sizeof user)) || !name_is_valid(user)) {
		ctl_answer(r, PROTO_E_INVALID,
			   "specify a local user (kedge user ls); users of Active Directory enrol when they log in",
			   NULL);
		return;
	}
	pack_offer(api, user, &p);
	ctl_answer(r, 0, "", &result);
	buf_free(&result);
}

int method_dry_run_reset_totp(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct second_factor_claim claim;
	char name[NAME_BYTES_MAX] = "";
	struct store_resource row;
	struct buf effects = {0};

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (!store_resource(api->store, user_kind.name, name, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "user '%s' not found (kedge user ls)", name);
	second_factor_load(api, resource_key(user_kind.name, name), &claim);
	if (claim.secret[0])
		effect_add(&effects, EFFECT_UNPROTECT, user_kind.name, name,
			   "loses two-factor login, and all sessions");
	explicit_bzero(&claim, sizeof claim);
	dry_run_pack(&effects, NULL, out);
	buf_free(&effects);
	return 0;
}
