/* SPDX-License-Identifier: Apache-2.0
 * Kernel state that another program changes is restored and reported. Each test has its own network namespace. */
#include "net/lan/bridge.h"
#include "net/lan/holder.h"
#include "net/lan/links.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "lan_fixture.h"

#define TRIES    1500
#define PAUSE_US 20000
#define EVENTUALLY(condition)                          \
	for (int attempt = 0; !(condition); attempt++) \
	pause_or_fail(attempt, #condition)

static const struct lan_limits limits = {
	.address = "10.7.0.57",
	.n = 2,
	.rules = {{.in = true, .first = 22, .last = 22}, {.net = "fd00::/8", .is_udp = true, .first = 53, .last = 60}}};

static char dir[32], root[64], device[IFNAMSIZ], reports[4096];
static struct lan *lan;
static int tap;

enum { RUNNING, PAUSING, PAUSED };
static atomic_int thread;

static void pause_or_fail(int attempt, const char *condition)
{
	if (attempt == TRIES)
		fail_msg("timed out waiting for %s; reported: %s", condition, reports);
	(void)usleep(PAUSE_US);
}

static void start(void)
{
	lan = lan_open(root, "10.7.0.1:7443", notify, NULL);
	lan_set_secret(lan, "secret", 6);
	lan_protect(lan, 1, "10.7.0.1");
	lan_protect(lan, 2, "10.7.0.2");
}

static int32_t holder(void)
{
	int32_t pids[2];

	return process_find_programs(HOLDER_PROGRAM, root, pids, 2) == 1 ? pids[0] : 0;
}

/* Commands find the data directory in $DATA, the guest's device in $GUEST and the node's macvlan in $OWN. */
static int enter(void **state)
{
	char own[IFNAMSIZ];

	text_fit(dir, sizeof dir, "/tmp/kt-lan-XXXXXX");
	if (set_up(state) < 0 || !mkdtemp(dir))
		return -1;
	(void)snprintf(root, sizeof root, "%s/libvirt", dir);
	lan_device(root, "web", 0, device);
	lan_device(root, "/eth0", 0, own);
	if (setenv("DATA", dir, 1) < 0 || setenv("GUEST", device, 1) < 0 || setenv("OWN", own, 1) < 0)
		return -1;
	run("mkdir $DATA/run $DATA/libvirt && echo 0 >/proc/sys/net/ipv4/ip_forward");
	reports[0] = '\0';
	tap = -1;
	start();
	return 0;
}

static int leave(void **state)
{
	thread = RUNNING;
	run("rm -r $DATA");
	lan = lan_close(lan);
	if (tap >= 0)
		(void)close(tap);
	lan_device_remove(device);
	EVENTUALLY(holder() == 0);
	return tear_down(state);
}

static bool reported(const char *what)
{
	struct lan_event ev;

	while (lan_poll(lan, &ev))
		if (ev.kind != LAN_ADDRESS)
			(void)snprintf(reports + strlen(reports), sizeof reports - strlen(reports), "%s; ",
				       ev.kind == LAN_RESTORED ? ev.text : "lost device");
	return strstr(reports, what) != NULL;
}

/* A change of this setting makes the thread check now instead of at its next interval. */
static void hurry(void)
{
	static bool toggle;

	toggle = !toggle;
	lan_set_unused(lan, toggle);
	lan_unwatch(lan, "");
}

/* The thread calls this function at the start of each turn, before it repairs anything. */
struct card;
bool __real_lan_solicit_departed(struct lan *of, const struct card *cards);
bool __wrap_lan_solicit_departed(struct lan *of, const struct card *cards);

bool __wrap_lan_solicit_departed(struct lan *of, const struct card *cards)
{
	(void)atomic_compare_exchange_strong(&thread, &(int){PAUSING}, PAUSED);
	while (thread == PAUSED)
		(void)usleep(PAUSE_US);
	return __real_lan_solicit_departed(of, cards);
}

/* A turn that is still setting up a device would repair the damage without a report. */
static void damage_between_turns(const char *damage)
{
	thread = PAUSING;
	hurry();
	EVENTUALLY(thread == PAUSED);
	(void)reported("");
	reports[0] = '\0';
	run(damage);
	hurry();
	thread = RUNNING;
}

/* The command @show prints @expected before and after @damage, and the repair is reported as @report. */
static void is_restored(const char *damage, const char *report, const char *show, const char *expected)
{
	EVENTUALLY(says(show, expected));
	damage_between_turns(damage);
	EVENTUALLY(reported(report));
	EVENTUALLY(says(show, expected));
}

static void add_guest(const struct lan_place *place)
{
	assert_int_equal(lan_device_make(device, place, MAC, "web", NULL), 0);
	assert_int_equal(lan_device_guard(device, MAC, &limits, NULL), 0);
	tap = place->is_bridge ? bridge_tap_open(device, NULL) : open_tap(device);
	assert_int_equal(lan_device_up(device, NULL), 0);
	lan_watch(lan, "web", device, MAC, "");
	(void)heard(lan, tap, MAC, "10.7.0.57");
	hurry();
	EVENTUALLY(holder());
}

/* ---- nftables ---- */

static void tables(void **)
{
	const char *guest = "nft list table netdev $GUEST";

	assert_int_equal(holder(), 0);
	add_guest(&eth0);
	is_restored("nft flush ruleset", "nftables", guest, "dport 22");
	is_restored("nft flush chain netdev $GUEST to", "nftables", guest, "dport 22");
	is_restored("nft flush set netdev $OWN guests", "nftables", "nft list table netdev $OWN", MAC);
	is_restored("nft add table ip other && ip link set $GUEST down", "NIC", "ip link show $GUEST", ",UP");
	is_restored("nft delete table ip other && ip route del 10.7.0.57", "route", "ip route", "10.7.0.57");
	assert_false(reported("nftables"));
	lan_unwatch(lan, "web");
	lan_device_remove(device);
	EVENTUALLY(!says("nft list tables", "table") && holder() == 0);
}

static void tables_outlive_the_agent(void **)
{
	add_guest(&eth0);
	run("nft list table netdev $GUEST >$DATA/before");
	lan = lan_close(lan);
	run("nft flush ruleset");
	assert_true(says("nft list ruleset", "dport 22"));
	start();
	EVENTUALLY(reported("nftables"));
	run("nft list table netdev $GUEST | diff $DATA/before -");
	assert_int_equal(lan_device_guard(device, MAC, &no_limits, NULL), 0);
	assert_false(says("nft list ruleset | grep 'dport 22'", "dport"));
}

static void a_failed_holder_is_replaced(void **)
{
	int32_t pid;

	add_guest(&eth0);
	EVENTUALLY((pid = holder()) != 0 && getsid(pid) == pid);
	assert_int_equal(kill(pid, SIGSTOP), 0);
	lan = lan_close(lan);
	start();
	assert_int_equal(lan_device_guard(device, MAC, &no_limits, NULL), 0);
	EVENTUALLY(!says("nft list ruleset | grep 'dport 22'", "dport"));
	EVENTUALLY(holder() != pid && holder() != 0);
}

/* An older kedged listens on the control socket but never connects to the holder. */
static void a_rollback_unlocks_the_tables(void **)
{
	struct sockaddr_un at = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	add_guest(&eth0);
	lan = lan_close(lan);
	assert_true(says("nft list tables", "locked"));
	(void)snprintf(at.sun_path, sizeof at.sun_path, "%s/run/ctl.sock", dir);
	assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
	assert_int_equal(listen(fd, 16), 0);
	EVENTUALLY(!says("nft list tables", "locked"));
	assert_true(says("nft list table netdev $GUEST", "dport 22"));
	(void)close(fd);
}

/* ---- devices ---- */

static void the_route_to_a_guest(void **)
{
	char mac[18];

	add_guest(&eth0);
	links_address(getenv("OWN"), mac);
	is_restored("ip link del $OWN", "macvlan", "ip link show $OWN", mac);
	is_restored("ip link set $OWN down", "macvlan", "ip route", "10.7.0.57");
	is_restored("echo 0 >/proc/sys/net/ipv4/conf/$OWN/arp_filter", "macvlan",
		    "cat /proc/sys/net/ipv4/conf/$OWN/arp_filter", "1");
	is_restored("ip link set $GUEST arp on", "NIC", "ip link show $GUEST", "NOARP");
	is_restored("ip neigh del 10.7.0.57 dev $OWN", "route", "ip neigh", MAC);

	lan = lan_close(lan);
	run("ip route add 10.7.0.58 dev $OWN proto static && ip neigh add 10.7.0.58 dev $OWN lladdr " OTHER);
	start();
	lan_watch(lan, "web", device, MAC, "");
	lan_guests_adopted(lan);
	EVENTUALLY(!says("ip route", "10.7.0.58")); /* of a guest that exited meanwhile */
	is_restored("ip route del 10.7.0.57", "route", "ip route", "10.7.0.57");
}

static bool is_reported_lost(void)
{
	hurry();
	return reported("lost device");
}

/* The thread then never learns the device's uplink. */
static void a_device_lost_before_its_first_check(void **)
{
	lan_watch(lan, "web", device, MAC, "");
	EVENTUALLY(is_reported_lost());
}

static void a_port_detached_before_its_first_check(void **)
{
	run("ip tuntap add $GUEST mode tap");
	lan_watch(lan, "web", device, MAC, "");
	EVENTUALLY(is_reported_lost());
}

static void vlans(void **)
{
	const struct lan_network network = {.name = "tills", .card = "eth0", .vlan = 20};
	const char *show = "bridge vlan show dev $GUEST";

	if (says("ip link add br0 up type bridge vlan_filtering 1 2>&1 || echo failed", "failed"))
		skip();
	lan_set_networks(lan, &network, 1);
	add_guest(&(struct lan_place){.card = "br0", .is_bridge = true, .vlan = 30});
	is_restored("ip link set $GUEST nomaster", "bridge port", show, "30 PVID");
	is_restored("bridge vlan add dev $GUEST vid 7 pvid", "bridge port", show, "30 PVID");
	is_restored("ip link del eth0.20", "VLAN", "ip link show eth0.20", ",UP");
}

static void carrier(void **)
{
	const struct lan_network network = {.name = "tills", .card = "br0", .is_bridge = true};
	char doubt[REASON_BYTES_MAX];

	run("ip link add br0 up type bridge && ip link add eth1 up master br0 type veth peer name other1");
	add_guest(&(struct lan_place){.card = "br0", .is_bridge = true});
	lan_set_networks(lan, &network, 1);
	EVENTUALLY(lan_network_is_unplugged(lan, 0));
	lan_network_doubt(lan, 0, doubt);
	assert_non_null(strstr(doubt, "'br0' has no carrier"));
	assert_false(lan_network_is_unplugged(lan, 1));
	run("ip link set other1 up && ip link set other0 down");
	hurry();
	EVENTUALLY(!lan_network_is_unplugged(lan, 0) && lan_network_is_unplugged(lan, 1));
}

/* ---- managed networks ---- */

static struct lan_network managed(uint8_t number, bool encrypt)
{
	struct lan_network n = {.is_bridge = true, .number = number, .encrypt = encrypt};

	(void)snprintf(n.name, sizeof n.name, "net%u", number);
	(void)snprintf(n.subnet, sizeof n.subnet, "10.9.%u.0/24", number);
	lan_bridge(number, n.card);
	return n;
}

static void a_managed_network(void **)
{
	const struct lan_network network = managed(1, false);
	const char *forwarding = "cat /proc/sys/net/ipv4/conf/eth0/forwarding";

	lan_set_networks(lan, &network, 1);
	EVENTUALLY(says(forwarding, "1"));
	add_guest(&(struct lan_place){.card = "kn1", .is_bridge = true});
	is_restored("ip link del kn1", "bridge port", "ip link show $GUEST", "master kn1");
	is_restored("ip link set kn1 down", "net1", "ip link show kn1", ",UP");
	is_restored("ip link set kv1 nomaster", "net1", "ip link show kv1", "master kn1");
	is_restored("bridge fdb del 00:00:00:00:00:00 dev kv1", "net1", "bridge fdb show dev kv1", "10.7.0.2");
	is_restored("ip addr del 10.9.1.1/24 dev kn1", "net1", "ip addr show kn1", "10.9.1.1/24");
	is_restored("ip route del 10.9.1.0/24", "net1", "ip route", "src 10.9.1.254");
	is_restored("nft flush ruleset", "nftables", "nft list table ip kn1", "masquerade");
	is_restored("echo 0 >/proc/sys/net/ipv4/conf/eth0/forwarding", "forwarding", forwarding, "1");
	assert_false(reported("net1"));

	run("echo 1 >/proc/sys/net/ipv4/ip_forward"); /* the administrator wants a router */
	hurry();
	EVENTUALLY(!says("nft list tables", "kedge_forward"));
	is_restored("echo 0 >/proc/sys/net/ipv4/ip_forward", "forwarding", forwarding, "1");
	assert_true(says("nft list tables", "kedge_forward"));
	lan_set_networks(lan, &network, 0);
	EVENTUALLY(says(forwarding, "0") && !says("nft list tables", "kedge_forward"));
}

static void set_encryption(bool first, bool second)
{
	struct lan_network networks[] = {managed(2, second), managed(1, first)};

	lan_assign_ports(networks, 2);
	lan_set_networks(lan, networks, 2);
}

static bool has_ports(const char *first, const char *second, const char *wireguard)
{
	return says("ip -d link show up dev kv1 2>&1", first) && says("ip -d link show up dev kv2 2>&1", second) &&
	       says("wg show kw0 listen-port 2>&1", wireguard);
}

static void encrypted_and_plain_networks(void **)
{
	if (links_wireguard("probe", NULL) < 0)
		skip();
	set_encryption(false, true);
	EVENTUALLY(has_ports("dstport 7443", "dstport 4789", "7444"));
	set_encryption(true, false);
	EVENTUALLY(has_ports("dstport 4789", "dstport 7444", "7443"));
	set_encryption(false, false);
	EVENTUALLY(has_ports("dstport 7443", "dstport 7443", "No such device"));
	set_encryption(true, true);
	EVENTUALLY(has_ports("dstport 4789", "dstport 4789", "7443"));
	assert_false(reported(";"));
	is_restored("ip link del kw0", "WireGuard", "wg show kw0", "10.7.0.2:7443");
	is_restored("wg set kw0 peer $(wg show kw0 peers) remove", "WireGuard", "wg show kw0", "10.7.0.2:7443");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, enter, leave)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(tables),
		TEST(tables_outlive_the_agent),
		TEST(a_failed_holder_is_replaced),
		TEST(a_rollback_unlocks_the_tables),
		TEST(the_route_to_a_guest),
		TEST(a_device_lost_before_its_first_check),
		TEST(a_port_detached_before_its_first_check),
		TEST(vlans),
		TEST(carrier),
		TEST(a_managed_network),
		TEST(encrypted_and_plain_networks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
