/* SPDX-License-Identifier: Apache-2.0
 * The tables. The `tenant` columns always hold "default"; an object's project is in `resources`. */
#include "store/internal.h"

const char store_schema[] =
	"CREATE TABLE IF NOT EXISTS meta(id INTEGER PRIMARY KEY CHECK(id=1), applied INTEGER NOT NULL,"
	" version INTEGER NOT NULL, cluster TEXT NOT NULL, name TEXT NOT NULL, node_max INTEGER NOT NULL,"
	" gen_max INTEGER NOT NULL, event_max INTEGER NOT NULL, wall INTEGER NOT NULL);"
	"INSERT OR IGNORE INTO meta(id, applied, version, cluster, name, node_max, gen_max, event_max, wall)"
	" VALUES(1,0,1,'','',0,0,0,0);"
	"CREATE TABLE IF NOT EXISTS nodes(node INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE,"
	" address TEXT NOT NULL UNIQUE, zone TEXT NOT NULL, role TEXT NOT NULL, server INTEGER NOT NULL UNIQUE,"
	" joined INTEGER NOT NULL);"
	/* Level 7: numbers that differ from the node's ID, nodes that are being emptied, tokens that replace a node. */
	"CREATE TABLE IF NOT EXISTS node_numbers(node INTEGER PRIMARY KEY, number INTEGER NOT NULL);"
	"CREATE TABLE IF NOT EXISTS leaving_nodes(node INTEGER PRIMARY KEY);"
	"CREATE TABLE IF NOT EXISTS removals(node INTEGER PRIMARY KEY);" /* level 23 */
	"CREATE TABLE IF NOT EXISTS replacements(token TEXT PRIMARY KEY, number INTEGER NOT NULL) WITHOUT ROWID;"
	/* store/cluster/sleep.h (level 13). */
	"CREATE TABLE IF NOT EXISTS sleeping_nodes(node INTEGER PRIMARY KEY, revision INTEGER NOT NULL,"
	" phase INTEGER NOT NULL, boot INTEGER NOT NULL, since INTEGER NOT NULL, deadline INTEGER NOT NULL,"
	" automatic INTEGER NOT NULL, forced INTEGER NOT NULL, proven INTEGER NOT NULL,"
	" stands_in_for INTEGER NOT NULL, macs TEXT NOT NULL, failure TEXT NOT NULL);"
	"CREATE TABLE IF NOT EXISTS tokens(id TEXT PRIMARY KEY, secret TEXT NOT NULL, role TEXT NOT NULL,"
	" expires INTEGER NOT NULL, used INTEGER NOT NULL) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS vms(tenant TEXT NOT NULL, name TEXT NOT NULL UNIQUE, vcpus INTEGER NOT NULL,"
	" memory INTEGER NOT NULL, run INTEGER NOT NULL, kernel TEXT NOT NULL, initrd TEXT NOT NULL,"
	" cmdline TEXT NOT NULL, priority INTEGER NOT NULL, uuid TEXT NOT NULL UNIQUE, mac TEXT NOT NULL,"
	" machine TEXT NOT NULL, created INTEGER NOT NULL, is_export INTEGER NOT NULL, node INTEGER NOT NULL,"
	" PRIMARY KEY(tenant, name)) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS placements(tenant TEXT NOT NULL, vm TEXT NOT NULL UNIQUE, owner INTEGER NOT NULL,"
	" gen INTEGER NOT NULL, movable INTEGER NOT NULL, mver INTEGER NOT NULL, want_movable INTEGER NOT NULL,"
	" end_gen INTEGER NOT NULL, end_hard INTEGER NOT NULL, fails INTEGER NOT NULL, since INTEGER NOT NULL,"
	" reason TEXT NOT NULL, deleting INTEGER NOT NULL, confirmed INTEGER NOT NULL,"
	" PRIMARY KEY(tenant, vm)) WITHOUT ROWID;"
	/* docs/internals/replication.md, section 1 */
	"CREATE TABLE IF NOT EXISTS volumes(tenant TEXT NOT NULL, name TEXT NOT NULL UNIQUE, id TEXT NOT NULL UNIQUE,"
	" size INTEGER NOT NULL, replicas INTEGER NOT NULL, vm TEXT NOT NULL, disk INTEGER NOT NULL,"
	" version INTEGER NOT NULL, epoch INTEGER NOT NULL, primary_node INTEGER NOT NULL,"
	" primary_since INTEGER NOT NULL, fork INTEGER NOT NULL, cold INTEGER NOT NULL, vm_epoch INTEGER NOT NULL,"
	" deleting INTEGER NOT NULL, degraded INTEGER NOT NULL, created INTEGER NOT NULL,"
	" PRIMARY KEY(tenant, name)) WITHOUT ROWID;"
	"CREATE INDEX IF NOT EXISTS volumes_vm ON volumes(tenant, vm, disk, name);"
	"CREATE TABLE IF NOT EXISTS replicas(volume TEXT NOT NULL, node INTEGER NOT NULL, replica TEXT NOT NULL,"
	" in_sync INTEGER NOT NULL, incarnation INTEGER NOT NULL, reported INTEGER NOT NULL, lost INTEGER NOT NULL,"
	" leaving INTEGER NOT NULL, PRIMARY KEY(volume, node)) WITHOUT ROWID;"
	/* Volumes that are to grow, and for how many bytes of one a node has said that it has room. */
	/* What decides nothing here: a packed map of fields each (level 2). */
	/* Where guests answer, as their nodes have heard. */
	"CREATE TABLE IF NOT EXISTS addresses(tenant TEXT NOT NULL, vm TEXT NOT NULL, gen INTEGER NOT NULL,"
	" addresses TEXT NOT NULL, PRIMARY KEY(tenant, vm)) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS specs(tenant TEXT NOT NULL, kind TEXT NOT NULL, name TEXT NOT NULL,"
	" spec BLOB NOT NULL, PRIMARY KEY(tenant, kind, name)) WITHOUT ROWID;"
	/* store/objects/resource.h. Empty below level 6; from then on `specs` is empty. */
	"CREATE TABLE IF NOT EXISTS resources(kind TEXT NOT NULL, name TEXT NOT NULL, uid INTEGER NOT NULL,"
	" revision INTEGER NOT NULL, project TEXT NOT NULL DEFAULT 'default', owner_kind TEXT NOT NULL DEFAULT '',"
	" owner_name TEXT NOT NULL DEFAULT '', status BLOB NOT NULL DEFAULT x'', spec BLOB NOT NULL DEFAULT x'',"
	" secret BLOB NOT NULL DEFAULT x'', PRIMARY KEY(kind, name));"
	"CREATE TABLE IF NOT EXISTS refs(kind TEXT NOT NULL, name TEXT NOT NULL, to_kind TEXT NOT NULL,"
	" to_name TEXT NOT NULL, PRIMARY KEY(kind, name, to_kind, to_name)) WITHOUT ROWID;"
	"CREATE INDEX IF NOT EXISTS refs_to ON refs(to_kind, to_name, kind, name);"
	"CREATE TABLE IF NOT EXISTS jobs(id TEXT PRIMARY KEY, entry INTEGER NOT NULL, kind TEXT NOT NULL,"
	" object TEXT NOT NULL, actor TEXT NOT NULL, summary TEXT NOT NULL, error TEXT NOT NULL,"
	" state INTEGER NOT NULL, attempt INTEGER NOT NULL, node INTEGER NOT NULL, created INTEGER NOT NULL,"
	" updated INTEGER NOT NULL, spec BLOB NOT NULL);"
	/* store/objects/project.h (level 7): the owners of images and jobs, which are not resources. */
	"CREATE TABLE IF NOT EXISTS project_objects(kind TEXT NOT NULL, name TEXT NOT NULL, project TEXT NOT NULL,"
	" PRIMARY KEY(kind, name)) WITHOUT ROWID;"
	/* The largest size that the guest of a VM can have, if its definition was lowered since its start (level 7). */
	"CREATE TABLE IF NOT EXISTS guest_sizes(vm TEXT PRIMARY KEY, guest_vcpus INTEGER NOT NULL,"
	" guest_memory INTEGER NOT NULL) WITHOUT ROWID;"
	/* struct store_migration (level 7). */
	"CREATE TABLE IF NOT EXISTS migrations(vm TEXT PRIMARY KEY, id INTEGER NOT NULL, state INTEGER NOT NULL,"
	" source INTEGER NOT NULL, target INTEGER NOT NULL, time_limit INTEGER NOT NULL, started INTEGER NOT NULL,"
	" ended INTEGER NOT NULL, pause INTEGER NOT NULL, failure TEXT NOT NULL) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS growing(volume TEXT PRIMARY KEY, size INTEGER NOT NULL) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS rooms(volume TEXT NOT NULL, node INTEGER NOT NULL, size INTEGER NOT NULL,"
	" PRIMARY KEY(volume, node)) WITHOUT ROWID;"
	/* store/backups/snapshots.h (level 7). */
	"CREATE TABLE IF NOT EXISTS snapshot_copies(uuid TEXT NOT NULL, number INTEGER NOT NULL, id INTEGER NOT NULL,"
	" PRIMARY KEY(uuid, number)) WITHOUT ROWID;"
	/* store/backups/former_copies.h (level 21). */
	"CREATE TABLE IF NOT EXISTS former_copies(uuid TEXT NOT NULL, number INTEGER NOT NULL, id INTEGER NOT NULL,"
	" entry INTEGER NOT NULL, since INTEGER NOT NULL, points INTEGER NOT NULL, newest INTEGER NOT NULL,"
	" stored INTEGER NOT NULL, newest_point TEXT NOT NULL, state BLOB NOT NULL, PRIMARY KEY(uuid, number));"
	/* store/cluster/pki.h (level 7). */
	"CREATE TABLE IF NOT EXISTS certificates(id TEXT NOT NULL, name TEXT NOT NULL, role TEXT NOT NULL,"
	" expires INTEGER NOT NULL, issued INTEGER NOT NULL, revoked INTEGER NOT NULL, project TEXT NOT NULL,"
	" PRIMARY KEY(id, name)) WITHOUT ROWID;"
	/* store/backups/backup.h (level 7). */
	"CREATE TABLE IF NOT EXISTS repositories(target TEXT NOT NULL, uuid TEXT NOT NULL, vm TEXT NOT NULL,"
	" created INTEGER NOT NULL, version INTEGER DEFAULT 0, node INTEGER DEFAULT 0, gen INTEGER DEFAULT 0,"
	" revision INTEGER DEFAULT 0, read_fully INTEGER DEFAULT 0, points INTEGER DEFAULT 0,"
	" newest INTEGER DEFAULT 0, stored INTEGER DEFAULT 0, attempted INTEGER DEFAULT 0,"
	" collected INTEGER DEFAULT 0, verified INTEGER DEFAULT 0, failures INTEGER DEFAULT 0,"
	" needs_repair INTEGER DEFAULT 0, drill_started INTEGER DEFAULT 0, drill_passed INTEGER DEFAULT 0,"
	" drill_restore INTEGER DEFAULT 0, drill_boot INTEGER DEFAULT 0, base TEXT DEFAULT '', error TEXT DEFAULT '',"
	" damage TEXT DEFAULT '', tokens BLOB DEFAULT x'', state BLOB DEFAULT x'',"
	" newest_point TEXT DEFAULT '', prune_failures INTEGER DEFAULT 0, prune_error TEXT DEFAULT '',"
	" sample_started INTEGER DEFAULT 0, sampled INTEGER DEFAULT 0, project TEXT DEFAULT '',"
	" PRIMARY KEY(target, uuid));"
	"CREATE INDEX IF NOT EXISTS repositories_version ON repositories(version);"
	"CREATE TABLE IF NOT EXISTS restoring(volume TEXT PRIMARY KEY, job TEXT NOT NULL, disk INTEGER NOT NULL,"
	" vm TEXT NOT NULL, uuid TEXT NOT NULL, is_new INTEGER NOT NULL, start INTEGER NOT NULL) WITHOUT ROWID;"
	/* store/backups/backup_watch.h (level 13). */
	"CREATE TABLE IF NOT EXISTS backup_watches(target TEXT NOT NULL, uuid TEXT NOT NULL,"
	" held_before INTEGER NOT NULL, finding TEXT NOT NULL, disks INTEGER NOT NULL, usual BLOB NOT NULL,"
	" unusual BLOB NOT NULL, PRIMARY KEY(target, uuid)) WITHOUT ROWID;"
	/* store/backups/verified.h (level 22). */
	"CREATE TABLE IF NOT EXISTS verified_slices(target TEXT NOT NULL, uuid TEXT NOT NULL, next INTEGER NOT NULL,"
	" seconds BLOB NOT NULL, PRIMARY KEY(target, uuid)) WITHOUT ROWID;"
	/* store/backups/site.h (level 7). */
	"CREATE TABLE IF NOT EXISTS site_vms(vm TEXT PRIMARY KEY, version INTEGER DEFAULT 0, role INTEGER DEFAULT 0,"
	" request INTEGER DEFAULT 0, serial INTEGER DEFAULT 0, content BLOB);"
	/* struct store_seal (level 5). */
	"CREATE TABLE IF NOT EXISTS seals(volume TEXT NOT NULL, node INTEGER NOT NULL, name INTEGER NOT NULL,"
	" state INTEGER NOT NULL, copy_epoch INTEGER NOT NULL, synced_epoch INTEGER NOT NULL,"
	" PRIMARY KEY(volume, node)) WITHOUT ROWID;"
	/* struct store_opening (level 6). */
	"CREATE TABLE IF NOT EXISTS openings(volume TEXT NOT NULL, node INTEGER NOT NULL,"
	" active_epoch INTEGER NOT NULL, promised_epoch INTEGER NOT NULL, complete INTEGER NOT NULL,"
	" PRIMARY KEY(volume, node)) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS encrypted_volumes(volume TEXT PRIMARY KEY) WITHOUT ROWID;" /* level 8 */
	/* Pools other than the default one (level 18): of each replica, and as node 0 the one that is wanted. */
	"CREATE TABLE IF NOT EXISTS pools(volume TEXT NOT NULL, node INTEGER NOT NULL, pool TEXT NOT NULL,"
	" PRIMARY KEY(volume, node)) WITHOUT ROWID;"
	/* store/volumes/absent.h (level 20). */
	"CREATE TABLE IF NOT EXISTS absent(volume TEXT NOT NULL, replica TEXT NOT NULL, node TEXT NOT NULL,"
	" role INTEGER NOT NULL, epoch INTEGER NOT NULL, synced_epoch INTEGER NOT NULL,"
	" PRIMARY KEY(volume, replica)) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS key_ids(volume TEXT PRIMARY KEY, key_id TEXT NOT NULL) WITHOUT ROWID;"
	/* store/volumes/rewinds.h (level 20). */
	"CREATE TABLE IF NOT EXISTS rewinds(volume TEXT PRIMARY KEY, at INTEGER NOT NULL) WITHOUT ROWID;"
	/* Likewise (level 21). */
	"CREATE TABLE IF NOT EXISTS restored_copies(volume TEXT PRIMARY KEY, at INTEGER NOT NULL) WITHOUT ROWID;"
	/* store/volumes/successor.h (level 22). */
	"CREATE TABLE IF NOT EXISTS origins(volume TEXT PRIMARY KEY, origin TEXT NOT NULL,"
	" origin_fork INTEGER NOT NULL) WITHOUT ROWID;"
	/* store/volumes/fetch.h (level 21). */
	"CREATE TABLE IF NOT EXISTS fetches(volume TEXT PRIMARY KEY, state INTEGER NOT NULL, size INTEGER NOT NULL)"
	" WITHOUT ROWID;"
	/* store/volumes/volume_tuning.h (level 21). */
	"CREATE TABLE IF NOT EXISTS adaptive_volumes(volume TEXT PRIMARY KEY) WITHOUT ROWID;"
	/* store/volumes/findings.h (level 10). */
	"CREATE TABLE IF NOT EXISTS findings(volume TEXT PRIMARY KEY, undecided INTEGER NOT NULL,"
	" unreadable INTEGER NOT NULL, nodes INTEGER NOT NULL, repaired INTEGER NOT NULL, counter INTEGER NOT NULL,"
	" counted INTEGER NOT NULL) WITHOUT ROWID;"
	/* store/volumes/doubts.h (level 14). */
	"CREATE TABLE IF NOT EXISTS doubts(volume TEXT PRIMARY KEY, since INTEGER NOT NULL) WITHOUT ROWID;"
	/* store/vms/shutdown.h (level 15). */
	"CREATE TABLE IF NOT EXISTS shutdowns(vm TEXT PRIMARY KEY, timeout INTEGER NOT NULL, forced INTEGER NOT NULL)"
	" WITHOUT ROWID;"
	/* store/vms/boot_once.h (level 23). */
	"CREATE TABLE IF NOT EXISTS boots(vm TEXT PRIMARY KEY, image TEXT NOT NULL, begun INTEGER NOT NULL);"
	/* store/vms/failures.h (level 20). */
	"CREATE TABLE IF NOT EXISTS failures(vm TEXT PRIMARY KEY, once INTEGER NOT NULL, repeatedly INTEGER NOT NULL,"
	" longest_run INTEGER NOT NULL, cause TEXT NOT NULL) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS failing_nodes(node INTEGER PRIMARY KEY, failing_gen INTEGER NOT NULL,"
	" uuid TEXT NOT NULL, cause TEXT NOT NULL) WITHOUT ROWID;"
	/* store/cluster/unreliable.h (level 21). */
	"CREATE TABLE IF NOT EXISTS unreliable_nodes(node INTEGER, cause INTEGER, since INTEGER, renewed INTEGER,"
	" until INTEGER, detail TEXT, PRIMARY KEY(node, cause)) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS outages(node INTEGER PRIMARY KEY, since INTEGER, renewed INTEGER, until INTEGER,"
	" count INTEGER, longest INTEGER, id INTEGER, began INTEGER, ended INTEGER, ports TEXT);"
	"CREATE TABLE IF NOT EXISTS failure_codes(vm TEXT PRIMARY KEY, code INTEGER NOT NULL) WITHOUT ROWID;" /* level
														 21 */
	/* store/history/interruptions.h (level 20). Only a deleted VM has a name and a project here. */
	"CREATE TABLE IF NOT EXISTS guests(uuid TEXT PRIMARY KEY, last_name TEXT, last_project TEXT, since INTEGER,"
	" deleted INTEGER, booted INTEGER, boot_cause INTEGER, last_cause INTEGER, short_boots INTEGER, open INTEGER,"
	" up_since INTEGER, uses_network INTEGER) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS guest_labels(uuid TEXT PRIMARY KEY, labels BLOB);"
	"CREATE TABLE IF NOT EXISTS interruptions(id INTEGER PRIMARY KEY, incident INTEGER, entry INTEGER, uuid TEXT,"
	" cause INTEGER, ending INTEGER, detail TEXT, from_node TEXT, to_node TEXT, began INTEGER, uncertainty INTEGER,"
	" recorded INTEGER, placed INTEGER, starting INTEGER, booted INTEGER, ended INTEGER, is_failover INTEGER);"
	"CREATE INDEX IF NOT EXISTS interruptions_incident ON interruptions(incident, cause, entry);"
	"CREATE INDEX IF NOT EXISTS interruptions_uuid ON interruptions(uuid);"
	"CREATE INDEX IF NOT EXISTS interruptions_failover ON interruptions(id) WHERE is_failover;"
	"CREATE TABLE IF NOT EXISTS interruption_counts(counter TEXT PRIMARY KEY, value INTEGER) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS interruption_notes(id INTEGER PRIMARY KEY, is_planned INTEGER," /* level 21 */
	" is_of_window INTEGER, author TEXT, text TEXT, written INTEGER);"
	"CREATE TABLE IF NOT EXISTS downtime(uuid TEXT, month INTEGER, stopped INTEGER, planned INTEGER,"
	" unplanned INTEGER, interruptions INTEGER, days BLOB, PRIMARY KEY(uuid, month)) WITHOUT ROWID;"
	/* store/volumes/declaration.h (level 15). */
	"CREATE TABLE IF NOT EXISTS declarations(digest TEXT PRIMARY KEY, has_check INTEGER NOT NULL,"
	" volumes TEXT NOT NULL) WITHOUT ROWID;"
	/* store/vms/deleted.h (level 20). */
	"CREATE TABLE IF NOT EXISTS deleted_vms(uuid TEXT PRIMARY KEY, name TEXT NOT NULL, project TEXT NOT NULL,"
	" actor TEXT NOT NULL, kernel_digest TEXT NOT NULL, initrd_digest TEXT NOT NULL, entry INTEGER NOT NULL,"
	" deleted INTEGER NOT NULL, role INTEGER NOT NULL, has_disks INTEGER NOT NULL, bytes INTEGER NOT NULL,"
	" erase_at INTEGER DEFAULT 0, erase_delay INTEGER DEFAULT 0, snapshots INTEGER DEFAULT 0,"
	" source_flags INTEGER DEFAULT 0, put BLOB NOT NULL, spec BLOB, user_data BLOB, meta_data BLOB);"
	"CREATE INDEX IF NOT EXISTS deleted_vms_name ON deleted_vms(name, uuid);"
	"CREATE INDEX IF NOT EXISTS deleted_vms_value ON deleted_vms(has_disks, erase_at, entry, uuid, bytes);"
	"CREATE INDEX IF NOT EXISTS deleted_vms_due ON deleted_vms(uuid, erase_at) WHERE erase_at>0;"
	"CREATE TABLE IF NOT EXISTS deleted_disks(uuid TEXT NOT NULL, position INTEGER NOT NULL, volume TEXT NOT NULL,"
	" name TEXT NOT NULL, serial TEXT NOT NULL, erases INTEGER NOT NULL, PRIMARY KEY(uuid, position))"
	" WITHOUT ROWID;"
	"CREATE INDEX IF NOT EXISTS deleted_disks_volume ON deleted_disks(volume);"
	/* When volumes that nobody uses were used last (level 2), and when disks joined their VMs (level 23). */
	"CREATE TABLE IF NOT EXISTS idle(volume TEXT PRIMARY KEY, since INTEGER NOT NULL) WITHOUT ROWID;"
	/* On which nodes replicas shall be, as administrators named them. */
	"CREATE TABLE IF NOT EXISTS wanted(volume TEXT NOT NULL, number INTEGER NOT NULL, node INTEGER NOT NULL,"
	" PRIMARY KEY(volume, number)) WITHOUT ROWID;"
	/* Images, who holds which file, the files of VMs, what volumes are filled from. */
	"CREATE TABLE IF NOT EXISTS images(tenant TEXT NOT NULL, name TEXT NOT NULL, digest TEXT NOT NULL,"
	" bytes INTEGER NOT NULL, size INTEGER NOT NULL, format TEXT NOT NULL, copies INTEGER NOT NULL,"
	" created INTEGER NOT NULL, PRIMARY KEY(tenant, name)) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS uefi_images(name TEXT PRIMARY KEY) WITHOUT ROWID;" /* level 7 */
	"CREATE TABLE IF NOT EXISTS holders(digest TEXT NOT NULL, node INTEGER NOT NULL, PRIMARY KEY(digest, node))"
	" WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS vm_files(tenant TEXT NOT NULL, vm TEXT NOT NULL, kernel_digest TEXT NOT NULL,"
	" initrd_digest TEXT NOT NULL, user_data TEXT NOT NULL, meta_data TEXT NOT NULL, PRIMARY KEY(tenant, vm))"
	" WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS sources(volume TEXT PRIMARY KEY, image TEXT NOT NULL, digest TEXT NOT NULL,"
	" format TEXT NOT NULL, filled INTEGER NOT NULL) WITHOUT ROWID;"
	/* What needs an administrator, so that a new leader does not tell it again. Empty below level 2. */
	"CREATE TABLE IF NOT EXISTS alerts(key TEXT PRIMARY KEY, severity INTEGER NOT NULL, object TEXT NOT NULL,"
	" text TEXT NOT NULL, since INTEGER NOT NULL) WITHOUT ROWID;"
	"CREATE TABLE IF NOT EXISTS events(id INTEGER PRIMARY KEY, wall INTEGER NOT NULL, kind TEXT NOT NULL,"
	" object TEXT NOT NULL, text TEXT NOT NULL);"
	"CREATE TABLE IF NOT EXISTS sessions(id INTEGER PRIMARY KEY, last INTEGER NOT NULL, num_max INTEGER NOT NULL);"
	"CREATE INDEX IF NOT EXISTS sessions_last ON sessions(last, id);"
	/* Sessions that have more than one answer, in the order of their last use (level 10). */
	"CREATE TABLE IF NOT EXISTS windows(position INTEGER PRIMARY KEY, session INTEGER NOT NULL UNIQUE);"
	"CREATE TABLE IF NOT EXISTS answers(session INTEGER NOT NULL, num INTEGER NOT NULL, code INTEGER NOT NULL,"
	" text TEXT NOT NULL, PRIMARY KEY(session, num)) WITHOUT ROWID;";

/* Each names its columns, so that a later release, which has more of them, reads the same. Sentences are left out, and
 * so are sessions, which can be many: the hash is made each second. */
const char *const store_hashed[] = {
	"SELECT applied, cluster, name, node_max, gen_max, event_max, wall FROM meta",
	"SELECT node, name, address, zone, role, server, joined FROM nodes ORDER BY node",
	"SELECT id, secret, role, expires, used FROM tokens ORDER BY id",
	("SELECT tenant, name, vcpus, memory, run, kernel, initrd, cmdline, priority, uuid, mac, machine, created,"
	 " is_export, node FROM vms ORDER BY tenant, name"),
	("SELECT tenant, vm, owner, gen, movable, mver, want_movable, end_gen, end_hard, fails, since, deleting,"
	 " confirmed FROM placements ORDER BY tenant, vm"),
	("SELECT tenant, name, id, size, replicas, vm, disk, version, epoch, primary_node, primary_since, fork, cold,"
	 " vm_epoch, deleting, degraded, created FROM volumes ORDER BY tenant, name"),
	("SELECT volume, node, replica, in_sync, incarnation, reported, lost, leaving FROM replicas"
	 " ORDER BY volume, node"),
	"SELECT volume, size FROM growing ORDER BY volume",
	"SELECT volume, node, size FROM rooms ORDER BY volume, node",
	"SELECT volume, since FROM idle ORDER BY volume",
	"SELECT volume, number, node FROM wanted ORDER BY volume, number",
	"SELECT tenant, name, digest, bytes, size, format, copies, created FROM images ORDER BY tenant, name",
	"SELECT digest, node FROM holders ORDER BY digest, node",
	"SELECT tenant, vm, kernel_digest, initrd_digest, user_data, meta_data FROM vm_files ORDER BY tenant, vm",
	"SELECT volume, image, digest, format, filled FROM sources ORDER BY volume",
	"SELECT key, severity, object, since FROM alerts ORDER BY key",
	"SELECT tenant, vm, gen, addresses FROM addresses ORDER BY tenant, vm",
	"SELECT tenant, kind, name, spec FROM specs ORDER BY tenant, kind, name",
	"SELECT volume, node, name, state, copy_epoch, synced_epoch FROM seals ORDER BY volume, node",
	NULL};

/* Viewers can read the hash, so it must not depend on the column `secret`. The revision identifies its content. */
const char *const store_hashed_6[] = {
	"SELECT volume, node, active_epoch, promised_epoch, complete FROM openings ORDER BY 1, 2",
	"SELECT kind, name, uid, revision, project, owner_kind, owner_name, status, spec FROM resources ORDER BY 1, 2",
	"SELECT kind, name, to_kind, to_name FROM refs ORDER BY 1, 2, 3, 4",
	"SELECT id, entry, kind, object, state, attempt, node, updated FROM jobs ORDER BY 1",
	NULL,
};

const char *const store_hashed_7[] = {
	"SELECT target, uuid, vm, version, node, gen, revision, base, points, newest FROM repositories ORDER BY 1, 2",
	"SELECT volume, job, disk, vm, uuid, is_new, start FROM restoring ORDER BY 1",
	"SELECT vm, version, role, request, serial FROM site_vms ORDER BY 1",
	"SELECT vm, id, state, source, target, time_limit, started, ended, pause FROM migrations ORDER BY 1",
	"SELECT node, number FROM node_numbers ORDER BY 1",
	"SELECT node FROM leaving_nodes ORDER BY 1",
	"SELECT name FROM uefi_images ORDER BY 1",
	"SELECT token, number FROM replacements ORDER BY 1",
	"SELECT uuid, number, id FROM snapshot_copies ORDER BY 1, 2",
	"SELECT kind, name, project FROM project_objects ORDER BY 1, 2",
	"SELECT target, uuid, project FROM repositories ORDER BY 1, 2",
	"SELECT id, name, role, expires, issued, revoked, project FROM certificates ORDER BY 1, 2",
	"SELECT state, version FROM timing",
	"SELECT vm, guest_vcpus, guest_memory FROM guest_sizes ORDER BY 1",
	NULL,
};

const char *const store_hashed_8[] = {
	"SELECT volume FROM encrypted_volumes ORDER BY 1",
	NULL,
};

const char *const store_hashed_10[] = {
	"SELECT volume, undecided, unreadable, nodes, repaired, counter, counted FROM findings ORDER BY 1",
	NULL,
};

const char *const store_hashed_13[] = {
	"SELECT node, revision, phase, boot, proven, macs FROM sleeping_nodes ORDER BY 1",
	"SELECT target, uuid, held_before FROM backup_watches WHERE held_before ORDER BY 1, 2",
	NULL,
};

const char *const store_hashed_14[] = {
	"SELECT volume, since FROM doubts ORDER BY 1",
	NULL,
};

const char *const store_hashed_15[] = {
	"SELECT vm, timeout, forced FROM shutdowns ORDER BY 1",
	"SELECT digest, has_check FROM declarations ORDER BY 1",
	NULL,
};

const char *const store_hashed_18[] = {
	"SELECT volume, node, pool FROM pools ORDER BY 1, 2",
	NULL,
};

const char *const store_hashed_20[] = {
	"SELECT uuid, name, project, entry, role, bytes, erase_at, snapshots, source_flags FROM deleted_vms ORDER BY 1",
	"SELECT uuid, position, volume, erases FROM deleted_disks ORDER BY 1, 2",
	"SELECT volume, replica, node, role, epoch, synced_epoch FROM absent ORDER BY 1, 2",
	"SELECT volume, at FROM rewinds ORDER BY 1",
	"SELECT volume, key_id FROM key_ids ORDER BY 1",
	"SELECT vm, once, repeatedly, longest_run FROM failures ORDER BY 1",
	"SELECT node, failing_gen, uuid FROM failing_nodes ORDER BY 1",
	"SELECT counter, value FROM interruption_counts ORDER BY 1",
	"SELECT id, incident, uuid, cause, began, ended FROM interruptions ORDER BY 1 DESC LIMIT 16",
	NULL,
};

const char *const store_hashed_21[] = {
	"SELECT uuid, number, id, entry, points FROM former_copies ORDER BY 1, 2",
	"SELECT vm, code FROM failure_codes ORDER BY 1",
	"SELECT volume, at FROM restored_copies ORDER BY 1",
	"SELECT volume, state, size FROM fetches ORDER BY 1",
	"SELECT volume FROM adaptive_volumes ORDER BY 1",
	"SELECT id, is_planned, written FROM interruption_notes ORDER BY 1 DESC LIMIT 16",
	"SELECT node, cause, since, until FROM unreliable_nodes ORDER BY 1, 2",
	"SELECT node, until, count, longest, id FROM outages ORDER BY 1",
	NULL,
};

const char *const store_hashed_22[] = {
	"SELECT target, uuid, next FROM verified_slices ORDER BY 1, 2",
	"SELECT volume, origin, origin_fork FROM origins ORDER BY 1",
	NULL,
};

const char *const store_hashed_23[] = {
	"SELECT node FROM removals ORDER BY 1",
	"SELECT vm, image, begun FROM boots ORDER BY 1",
	NULL,
};
