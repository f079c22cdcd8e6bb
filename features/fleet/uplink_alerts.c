/* SPDX-License-Identifier: Apache-2.0
 * Which alerts of a site are the fault of a rollout. */
#include "features/fleet/uplink.h"
#include "features/updates/kinds/host_update.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define MARK_BYTES 10

static void write_mark(const struct msgpack_object *alert, char ret[MARK_BYTES])
{
	struct {
		char code[NAME_BYTES_MAX], object[NAME_BYTES_MAX];
	} key = {0};

	(void)unpack_str(unpack_key(alert, "code"), key.code, sizeof key.code);
	(void)unpack_str(unpack_key(alert, "object"), key.object, sizeof key.object);
	(void)snprintf(ret, MARK_BYTES, "%08x ", crc32c(0, &key, sizeof key));
}

/* Alerts that do not fit will count as new. */
void uplink_note_alerts(const struct msgpack_object *alerts, char ret[FLEET_ALERT_SET_BYTES])
{
	ret[0] = '\0';
	for (size_t i = 0; i < unpack_count(alerts) && strlen(ret) + MARK_BYTES <= FLEET_ALERT_SET_BYTES; i++)
		write_mark(unpack_at(alerts, i), ret + strlen(ret));
}

static bool is_about_node(const struct msgpack_object *alert)
{
	char code[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(alert, "code"), code, sizeof code);
	return strncmp(code, "node-", strlen("node-")) == 0;
}

/* Is the object of @alert the one with @kind and @name, or a part of it? The disks of a VM are VM.DISK, and the members
 * of a set SET-NUMBER. For an alert without a kind, the name decides. */
static bool is_part(const struct msgpack_object *alert, const char *kind, const char *name)
{
	char object[NAME_BYTES_MAX] = "";
	size_t n = strlen(name);
	bool is_any = !unpack_key(alert, "object_kind"), is_volume = uplink_says(alert, "object_kind", "volume");

	(void)unpack_str(unpack_key(alert, "object"), object, sizeof object);
	if (strncmp(object, name, n) != 0)
		return false;
	if (object[n] == '.' && strcmp(kind, "vm") == 0)
		return is_any || is_volume;
	if (object[n] == '-' && strcmp(kind, "vm-set") == 0)
		return (is_any || is_volume || uplink_says(alert, "object_kind", "vm")) &&
		       isdigit((unsigned char)object[n + 1]);
	return !object[n] && (is_any || uplink_says(alert, "object_kind", kind));
}

static bool is_own(const struct fleet_record *r, const struct msgpack_object *alert)
{
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	const char *list = r->objects;

	if (is_about_node(alert))
		return strstr(list, HOST_UPDATE_KIND " ") != NULL;
	for (int n = 0; sscanf(list, "%63s %63s %n", kind, name, &n) == 2; list += n)
		if (is_part(alert, kind, name))
			return true;
	return false;
}

static bool is_new(const struct fleet_record *r, const struct msgpack_object *alert, bool is_due)
{
	char mark[MARK_BYTES];

	write_mark(alert, mark);
	return !unpack_key(alert, "advisory") && (!strstr(r->before, mark) || (is_due && !strstr(r->tolerated, mark)));
}

/* An alert that the cluster has not recorded yet may be transient. One that a node's trouble may have caused neither
 * passes nor fails the version. */
enum fleet_outcome uplink_judge_alerts(const struct fleet_record *r, const struct msgpack_object *alerts, bool is_due,
				       char ret[PATH_BYTES_MAX])
{
	enum fleet_outcome outcome = FLEET_PASSED;
	const struct msgpack_object *alert;
	bool has_lost_node = false;

	for (size_t i = 0; (alert = unpack_at(alerts, i)); i++)
		has_lost_node |= is_about_node(alert) && is_new(r, alert, false);
	for (size_t i = 0; (alert = unpack_at(alerts, i)); i++) {
		bool counts = is_own(r, alert);
		bool is_doubtful = has_lost_node && !is_about_node(alert);

		if (!is_new(r, alert, is_due) || (is_due && !counts))
			continue;
		outcome = FLEET_SOAKING;
		if (counts && unpack_is_str(unpack_key(alert, "since"))) {
			(void)unpack_str(unpack_key(alert, "text"), ret, PATH_BYTES_MAX);
			return is_doubtful ? FLEET_SOAKING : FLEET_ALERTED;
		}
	}
	return outcome;
}
