/* SPDX-License-Identifier: Apache-2.0
 * Turns the error response of an S3 or Azure server into an error code, and a message with the remedy. */
#include "base/date.h"
#include "base/mask.h"
#include "features/backup/repository/target.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static constexpr size_t QUOTE_BYTES_MAX = 128;

/* Maps HTTP statuses and the server's error codes to a result and a remedy. The first matching row applies. A status of
 * 0 and an empty code match anything. */
static const struct {
	long status;
	const char *code;
	int rc;
	const char *remedy;
} refusals[] = {
	{0, "Quota", -ENOSPC, "; raise the quota"},
	{507, "", -ENOSPC, "; free space there, or enlarge it"},
	{0, "RequestTimeTooSkewed", -EIO, "; correct this node's clock"},
	{400, "RequestTimeout", -EAGAIN, ""},
	{400, "IncompleteBody", -EAGAIN, ""},
	{400, "SHA256Mismatch", -EAGAIN, ""},
	{400, "BadDigest", -EAGAIN, ""},
	{400, "Authorization", -EACCES, "; check the target's region and credentials"},
	{401, "", -EACCES, "; check the target's credentials"},
	{403, "AuthorizationPermissionMismatch", -EACCES,
	 "; the SAS token needs the permissions read, create, write, delete and list"},
	{403, "AuthorizationResourceTypeMismatch", -EACCES, "; use a SAS token for the container"},
	{403, "AuthorizationSourceIPMismatch", -EACCES, "; the SAS token does not allow this site's IP address"},
	{403, "AuthorizationProtocolMismatch", -EACCES, "; the SAS token requires an https URL"},
	{403, "KeyBasedAuthenticationNotPermitted", -EACCES, "; allow Shared Key access in the storage account"},
	{403, "AuthorizationFailure", -EACCES, "; check the secret, and the storage account's firewall"},
	{403, "AuthenticationFailed", -EACCES,
	 "; the secret is incomplete, revoked, or for another account or container"},
	{403, "InvalidObjectState", -EACCES, "; restore the files from the archive storage class"},
	{403, "", -EACCES, "; check the target's credentials and permissions"},
	{404, "NoSuchBucket", -EINVAL, "; create the bucket or correct the target's URL"},
	{404, "ContainerNotFound", -EINVAL, "; create the container or correct the target's URL"},
	{404, "NoSuchLifecycleConfiguration", -ENODATA, ""},
	{404, "NoSuchKey", -ENOENT, ""},
	{404, "BlobNotFound", -ENOENT, ""},
	{404, "", -EIO, "; check the target's URL"},
	{408, "", -EAGAIN, ""},
	{409, "BlobArchived", -EACCES, "; rehydrate the blobs from the archive tier"},
	{409, "BlobImmutable", -EACCES,
	 "; an immutable container cannot be used, so protect it with versioning instead"},
	{416, "", -EBADMSG, ": the file is truncated"},
	{429, "", -EAGAIN, ""},
	{501, "", -EIO, ""},
};

/* Returns the index of the first matching row of `refusals`, or the number of rows. */
static size_t find_refusal(long status, const char *code)
{
	size_t i = 0;

	while (i < ARRAY_LEN(refusals) &&
	       !((!refusals[i].status || refusals[i].status == status) && strstr(code, refusals[i].code)))
		i++;
	return i;
}

/* Writes the first line of the server's own message, in parentheses, or "". */
static void quote_message(const struct repository_location *l, const struct buf *body, char ret[QUOTE_BYTES_MAX + 8])
{
	char message[4 * QUOTE_BYTES_MAX], shown[QUOTE_BYTES_MAX];

	listing_text(body, (const char *const[]){"Message", NULL}, message, sizeof message);
	message[strcspn(message, "\r\n")] = '\0';
	mask_secret(message, l->secret);
	mask_text(message, "");
	text_fit(shown, sizeof shown, message);
	(void)snprintf(ret, QUOTE_BYTES_MAX + 8, "%s%s%s", shown[0] ? " (\"" : "", shown, shown[0] ? "\")" : "");
}

int target_explain_refusal(const struct repository_location *l, long status, const struct buf *body, bool is_about_file,
			   struct err *e)
{
	const char *remedy = status / 100 == 3 ? "; use the endpoint of the bucket's region" : "";
	char code[64], quote[QUOTE_BYTES_MAX + 8] = "", day[16];
	int rc = status >= 500 ? -EAGAIN : -EIO;
	usec_t expiry = azure_token_expiry(l);
	size_t row;

	if (status == 403 && expiry && expiry <= clock_wall() && date_format(expiry, DATE_DAY, day, sizeof day))
		return err_set(e, -EACCES, "the SAS token expired on %s; store a new one in the target's secret", day);
	listing_error_code(body, code, sizeof code);
	row = find_refusal(status, code);
	if (row < ARRAY_LEN(refusals)) {
		rc = refusals[row].rc;
		remedy = refusals[row].remedy;
	}
	if (rc == -ENOENT && !is_about_file) {
		rc = -EINVAL;
		remedy = "; url must end at the bucket or container, and a directory in it belongs in prefix";
	}
	if (rc == -EACCES || rc == -EIO)
		quote_message(l, body, quote);
	return err_set(e, rc, "HTTP status %ld%s%s%s%s", status, code[0] ? " " : "", code, remedy, quote);
}
