/* SPDX-License-Identifier: Apache-2.0
 * The findings about a bucket or container: its expiry rules, versions and locks, and the end of its credentials. */
#include "features/backup/target_rules.h"

#include <stdio.h>

#define DAYS(n) (n), (n) == 1 ? "day" : "days" /* the arguments for "%u %s" */

static constexpr usec_t CREDENTIALS_NOTICE = 21 * 86400 * USEC_PER_SEC;

bool bucket_describe_loss(const struct bucket_rules *rules, char ret[BACKUP_TEXT_BYTES_MAX])
{
	char when[32] = "on a fixed date";

	if (rules->expiry_days)
		(void)snprintf(when, sizeof when, "after %u %s", DAYS(rules->expiry_days));
	(void)snprintf(
		ret, BACKUP_TEXT_BYTES_MAX,
		"the bucket's lifecycle rule '%s' %s files %s, although the newest points need old files; remove "
		"it, or limit it to noncurrent versions",
		rules->expiry_rule, rules->archives ? "archives" : "deletes", when);
	return rules->expiry_rule[0] != '\0';
}

bool bucket_describe_waste(const struct bucket_rules *rules, char ret[BACKUP_TEXT_BYTES_MAX])
{
	text_fit(ret, BACKUP_TEXT_BYTES_MAX,
		 "the bucket keeps deleted files as versions, so retention frees no space; add a lifecycle rule that "
		 "expires noncurrent versions");
	return rules->has_versions && rules->has_read_lifecycle && !rules->versions_days;
}

/* Returns why the protection that the bucket has does not hold against whoever controls the cluster, or NULL. */
static const char *find_weakness(const struct bucket_rules *rules)
{
	if (rules->is_lock_enabled && !rules->lock_days)
		return "the bucket has Object Lock, but locks no file; give it a default retention";
	if (rules->is_lock_enabled && !rules->extends_lock)
		return "Kedge cannot extend the locks of old files that points need; allow "
		       "s3:GetBucketObjectLockConfiguration";
	if (rules->can_erase_versions)
		return "the target's credentials can erase versions, so these do not protect against someone who "
		       "controls the cluster; use credentials without that permission";
	return nullptr;
}

bool bucket_describe_risk(const struct bucket_rules *rules, char ret[BACKUP_TEXT_BYTES_MAX])
{
	const char *weakness = find_weakness(rules);
	char time[32];

	if (rules->credentials_expire && rules->credentials_expire < clock_cluster() + CREDENTIALS_NOTICE) {
		clock_format(rules->credentials_expire, time, sizeof time);
		(void)snprintf(ret, BACKUP_TEXT_BYTES_MAX,
			       "the SAS token expires on %.10s; store a new one in the target's secret", time);
		return true;
	}
	text_fit(ret, BACKUP_TEXT_BYTES_MAX, weakness ? weakness : "");
	return weakness != nullptr;
}

static void summarize_expiry(const struct bucket_rules *rules, struct buf *ret)
{
	if (rules->expiry_rule[0])
		buf_printf(ret, "files expire by the rule '%s'", rules->expiry_rule);
	else
		buf_printf(ret, "%s",
			   rules->has_read_lifecycle ? "no files expire" : "lifecycle rules are not readable");
	if (!rules->has_versions)
		buf_printf(ret, "; no versions");
	else if (rules->versions_days)
		buf_printf(ret, "; versions are kept for %u %s", DAYS(rules->versions_days));
	else
		buf_printf(ret, "; versions are kept");
	if (rules->has_versions)
		buf_printf(ret, ", and the cluster %s erase them", rules->can_erase_versions ? "can" : "cannot");
}

static void put_summary(const void *row, struct result_out *out)
{
	const struct bucket_rules *rules = row;
	struct buf text = {0};

	summarize_expiry(rules, &text);
	if (rules->lock_days)
		buf_printf(&text, "; files are locked for %u %s (%s), %s", DAYS(rules->lock_days), rules->lock_mode,
			   rules->extends_lock ? "which Kedge extends" : "from their upload only");
	else
		buf_printf(&text, "; no lock");
	result_put_text(out, (const char *)text.data);
	buf_free(&text);
}

#define S struct bucket_rules
static const struct result_key bucket_keys[] = {
	{"summary", RESULT_STRING, .put = put_summary, .help = "the following keys, for people"},
	{"lifecycle_readable", RESULT_BOOLEAN, FROM(has_read_lifecycle),
	 .help = "false on Azure, and without s3:GetLifecycleConfiguration; rules may then be unknown"},
	{"expiry_rule", RESULT_STRING | OR_NULL, FROM(expiry_rule),
	 .help = "the ID of a rule that deletes or archives current files"},
	{"expiry_days", RESULT_INTEGER | OR_ABSENT, FROM(expiry_days)},
	{"versions", RESULT_BOOLEAN, FROM(has_versions), .help = "deleted files remain as versions"},
	{"versions_days", RESULT_INTEGER | OR_ABSENT, FROM(versions_days), .help = "until a rule deletes those"},
	{"versions_erasable", RESULT_BOOLEAN, FROM(can_erase_versions), .help = "with the target's credentials"},
	{"lock_days", RESULT_INTEGER | OR_ABSENT, FROM(lock_days), .help = "for which a new file is locked"},
	{"lock_mode", RESULT_STRING | OR_ABSENT, FROM(lock_mode)},
	{"lock_extended", RESULT_BOOLEAN, FROM(extends_lock), .help = "while points need the file"},
	{"credentials_expire", RESULT_TIME | OR_ABSENT, FROM(credentials_expire), .help = "of a SAS token"},
	{0},
};
#undef S
const struct result bucket_rules_result = {"BucketRules", bucket_keys};
