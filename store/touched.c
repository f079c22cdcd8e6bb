/* SPDX-License-Identifier: Apache-2.0
 * Which VMs and volumes were changed. Triggers of the connection tell, so no change can be forgotten, and the file has
 * nothing of it. */
#include "store/internal.h"

#include <stdio.h>
#include <string.h>

#define RULE_KINDS "('vm', 'node-profile', 'placement-policy')"

/* A change that may alter the list itself, or its order, names nobody. */
static const char triggers[] =
	"CREATE TEMP TRIGGER vms_i AFTER INSERT ON main.vms BEGIN SELECT touch(0, NULL), touch(2, NULL); END;"
	"CREATE TEMP TRIGGER vms_d AFTER DELETE ON main.vms BEGIN SELECT touch(0, NULL), touch(2, NULL); END;"
	"CREATE TEMP TRIGGER specs_i AFTER INSERT ON main.specs BEGIN SELECT touch(2, NEW.name); END;"
	"CREATE TEMP TRIGGER specs_d AFTER DELETE ON main.specs BEGIN SELECT touch(2, OLD.name); END;"
	"CREATE TEMP TRIGGER specs_u AFTER UPDATE ON main.specs BEGIN SELECT touch(2, NEW.name); END;"
	"CREATE TEMP TRIGGER resources_d AFTER DELETE ON main.resources BEGIN SELECT touch(2, OLD.name); END;"
	"CREATE TEMP TRIGGER resources_u AFTER UPDATE OF spec ON main.resources BEGIN SELECT touch(2, NEW.name); END;"
	"CREATE TEMP TRIGGER rules_u AFTER UPDATE OF spec, project ON main.resources WHEN NEW.kind IN " RULE_KINDS
	" BEGIN SELECT touch(3, CASE NEW.kind WHEN 'vm' THEN NEW.name END); END;"
	"CREATE TEMP TRIGGER rules_d AFTER DELETE ON main.resources WHEN OLD.kind IN " RULE_KINDS
	" BEGIN SELECT touch(3, CASE OLD.kind WHEN 'vm' THEN OLD.name END); END;"
	"CREATE TEMP TRIGGER nodes_i AFTER INSERT ON main.nodes BEGIN SELECT touch(3, NULL); END;"
	"CREATE TEMP TRIGGER nodes_d AFTER DELETE ON main.nodes BEGIN SELECT touch(3, NULL); END;"
	"CREATE TEMP TRIGGER nodes_u AFTER UPDATE OF name, zone ON main.nodes BEGIN SELECT touch(3, NULL); END;"
	"CREATE TEMP TRIGGER vms_u AFTER UPDATE ON main.vms BEGIN SELECT touch(0, NEW.name); END;"
	"CREATE TEMP TRIGGER placements_i AFTER INSERT ON main.placements BEGIN SELECT touch(0, NEW.vm); END;"
	"CREATE TEMP TRIGGER placements_d AFTER DELETE ON main.placements BEGIN SELECT touch(0, OLD.vm); END;"
	"CREATE TEMP TRIGGER placements_u AFTER UPDATE ON main.placements BEGIN SELECT touch(0, NEW.vm); END;"
	"CREATE TEMP TRIGGER vm_files_i AFTER INSERT ON main.vm_files BEGIN SELECT touch(0, NEW.vm); END;"
	"CREATE TEMP TRIGGER vm_files_d AFTER DELETE ON main.vm_files BEGIN SELECT touch(0, OLD.vm); END;"
	"CREATE TEMP TRIGGER vm_files_u AFTER UPDATE ON main.vm_files BEGIN SELECT touch(0, NEW.vm); END;"
	"CREATE TEMP TRIGGER migrations_i AFTER INSERT ON main.migrations BEGIN SELECT touch(0, NEW.vm); END;"
	"CREATE TEMP TRIGGER migrations_u AFTER UPDATE ON main.migrations BEGIN SELECT touch(0, NEW.vm); END;"
	"CREATE TEMP TRIGGER volumes_i AFTER INSERT ON main.volumes BEGIN SELECT touch(1, NULL); END;"
	"CREATE TEMP TRIGGER volumes_d AFTER DELETE ON main.volumes BEGIN SELECT touch(1, NULL); END;"
	"CREATE TEMP TRIGGER volumes_u AFTER UPDATE ON main.volumes BEGIN SELECT touch(1,"
	" CASE WHEN NEW.vm = OLD.vm AND NEW.disk = OLD.disk THEN NEW.id END); END;";

/* All that else is said of a volume, by its id. */
static const char *const parts[] = {"replicas", "growing", "rooms", "idle", "wanted", "sources", "seals", "openings"};

static void touch_cb(sqlite3_context *context, int n, sqlite3_value **values)
{
	struct store *s = sqlite3_user_data(context);
	struct store_touched *t = &s->touched[sqlite3_value_int(values[0])];
	const char *key = (const char *)sqlite3_value_text(values[1]);

	CHECK(n == 2);
	for (size_t i = 0; key && i < t->n; i++)
		if (strcmp(t->keys[i], key) == 0)
			return;
	if (!key || t->n == STORE_TOUCHED_MAX)
		t->all = true;
	else if (!t->all)
		(void)snprintf(t->keys[t->n++], sizeof *t->keys, "%s", key);
}

void store_touch_all(struct store *s)
{
	for (size_t i = 0; i < ARRAY_LEN(s->touched); i++)
		s->touched[i] = (struct store_touched){.all = true};
}

void store_watch(struct store *s)
{
	static const struct {
		const char *when, *row;
	} events[] = {{"INSERT", "NEW"}, {"DELETE", "OLD"}, {"UPDATE", "NEW"}};
	struct buf text = {0};

	buf_append(&text, triggers, strlen(triggers));
	for (size_t i = 0; i < ARRAY_LEN(parts); i++)
		for (size_t k = 0; k < ARRAY_LEN(events); k++)
			buf_printf(&text,
				   "CREATE TEMP TRIGGER %s_%zu AFTER %s ON main.%s BEGIN SELECT touch(1, %s.volume); "
				   "END;",
				   parts[i], k, events[k].when, parts[i], events[k].row);
	buf_append(&text, "", 1);
	CHECK(sqlite3_create_function(s->q.db, "touch", 2, SQLITE_UTF8 | SQLITE_INNOCUOUS, s, touch_cb, NULL, NULL) ==
	      SQLITE_OK);
	CHECK(sqlite3_exec(s->q.db, (const char *)text.data, NULL, NULL, NULL) == SQLITE_OK);
	buf_free(&text);
	store_touch_all(s);
}

void store_take_touched(struct store *s, enum store_list list, struct store_touched *ret)
{
	*ret = s->touched[list];
	s->touched[list] = (struct store_touched){0};
}
