/* SPDX-License-Identifier: Apache-2.0
 * A network that the cluster makes: two nodes, each in a network namespace of this test, reach each other in it. */
#include "net/lan/filter.h"
#include "net/lan/filter_host.h"
#include "net/lan/lan.h"
#include "net/lan/links.h"
#include "net/lan/passage.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "who_has.h"

#define TRIES 200 /* each 100 ms */

static const char secret[] = "known to all nodes";
static char folder[] = "/tmp/kt-managed-XXXXXX";
static int probing[2]; /* a pipe that each node keeps open while it needs the other */

static bool runs(const char *command)
{
	return system(command) == 0; // NOLINT(cert-env33-c): the words are this file's own
}

static void notify(void *)
{
}

/* Each node is the gateway of its own guests: none hears that of the other. */
static bool is_alone(int i)
{
	char own[18];

	(void)snprintf(own, sizeof own, "0a:6b:00:00:05:%02x", i);
	if (!runs("ip link add guest0 type veth peer name guest1 && ip link set guest1 master kn5 && ip link set "
		  "guest1 up "
		  "&& ip link set guest0 up"))
		return false;
	for (int n = 0; n < TRIES / 10; n++)
		if (others_that_have("guest0", "0e:00:00:00:00:01", "10.9.0.1", own) == 0)
			return true;
	printf("node %d: others are the gateway, too\n", i);
	return false;
}

/* A VM that is made now is known by its name at once. */
static bool is_found(struct lan *lan, const char *vm, const char *address)
{
	struct lan_given given = {.network = "back", .mac = "52:54:00:00:00:01"};
	char command[160];

	(void)snprintf(given.vm, sizeof given.vm, "%s", vm);
	(void)snprintf(given.address, sizeof given.address, "%s", address);
	lan_set_given(lan, &given, 1);
	(void)snprintf(command, sizeof command, "busybox nslookup %s.back.internal 10.9.0.1 2>/dev/null | grep -q %s",
		       vm, address);
	for (int n = 0; n < TRIES; n++) {
		if (runs(command))
			return true;
		(void)usleep(100000);
	}
	printf("nobody knows %s\n", vm);
	return false;
}

/* A subnet with the nodes' own addresses would cut them off: it is refused, and what is there of it goes. */
static bool is_refused(struct lan *lan, const struct lan_network *network)
{
	struct lan_network wrong = *network;
	char problem[REASON_BYTES_MAX] = "";

	(void)snprintf(wrong.subnet, sizeof wrong.subnet, "10.7.0.0/16");
	if (!runs("ip link add kn5 type bridge && ip addr add 10.7.0.1/16 dev kn5"))
		return false;
	lan_set_networks(lan, &wrong, 1);
	for (int n = 0; n < TRIES && !strstr(problem, "overlaps a node's address"); n++) {
		lan_network_problem(lan, 0, problem);
		(void)usleep(100000);
	}
	return strstr(problem, "overlaps a node's address") && !runs("ip link show kn5 2>/dev/null");
}

/* The node @i, once its card is there. Returns what became of it: 0, or 1 and a line. */
static int be_node(int i, bool encrypt, int ready)
{
	struct lan_network network = {
		.name = "back", .is_bridge = true, .number = 5, .subnet = "10.9.0.0/24", .encrypt = encrypt};
	char command[256], listen[32], run[64], problem[REASON_BYTES_MAX], byte;
	struct lan *lan;
	bool reached = false;

	(void)!read(ready, &byte, 1);
	(void)snprintf(command, sizeof command,
		       "ip link set lo up && ip link set eth%d name eth0 && ip link set eth0 up && ip addr add "
		       "10.7.0.%d/24 dev eth0",
		       i, i);
	if (!runs(command))
		return 1;
	(void)snprintf(listen, sizeof listen, "10.7.0.%d:7443", i);
	lan_bridge(network.number, network.card);
	(void)snprintf(run, sizeof run, "%s/%d", folder, i);
	if (mkdir(run, 0700) < 0 && errno != EEXIST)
		return 1;
	lan = lan_open(run, listen, notify, NULL);
	lan_set_secret(lan, secret, sizeof secret);
	lan_protect(lan, 1, "10.7.0.1");
	lan_protect(lan, 2, "10.7.0.2");
	if (!encrypt && !is_refused(lan, &network))
		return 1;
	lan_set_networks(lan, &network, 1);
	(void)snprintf(command, sizeof command, "busybox ping -c 1 -W 1 -s 1200 10.9.0.%d >/dev/null 2>&1",
		       255 - (3 - i));
	for (int n = 0; n < TRIES && !reached; n++) {
		lan_network_problem(lan, 0, problem);
		if (strstr(problem, "has no WireGuard"))
			break;
		reached = runs(command);
		(void)usleep(100000);
	}
	if (reached && encrypt)
		reached = runs("wg show kw0 transfer | grep -v '\t0\t0'");
	reached = reached && is_alone(i) && is_found(lan, "one", "10.9.0.7") && is_found(lan, "two", "10.9.0.8");
	if (!reached)
		printf("node %d: %s\n", i, problem);
	(void)fflush(stdout);
	(void)close(probing[1]);
	(void)!read(probing[0], &byte, 1);
	(void)lan_close(lan);
	return reached ? 0 : strstr(problem, "has no WireGuard") ? 2 : 1;
}

static int start(int i, bool encrypt, int *ret_ready)
{
	int ready[2], there[2];
	char byte;
	pid_t pid;

	assert_int_equal(pipe(ready), 0);
	assert_int_equal(pipe(there), 0);
	pid = fork();
	if (pid == 0) {
		if (unshare(CLONE_NEWNET) < 0 || write(there[1], "x", 1) != 1)
			_exit(1);
		_exit(be_node(i, encrypt, ready[0]));
	}
	assert_int_equal(read(there[0], &byte, 1), 1);
	*ret_ready = ready[1];
	return pid;
}

/* 0: they do; 2: the kernel cannot encrypt. */
static int reach_each_other(bool encrypt)
{
	int ready[2], status[2];
	pid_t pids[2];
	char command[256];

	assert_int_equal(pipe2(probing, O_CLOEXEC), 0);
	for (int i = 0; i < 2; i++)
		pids[i] = start(i + 1, encrypt, &ready[i]);
	(void)close(probing[0]);
	(void)close(probing[1]);
	(void)snprintf(command, sizeof command, "ip link add eth1 netns %d type veth peer name eth2 netns %d",
		       (int)pids[0], (int)pids[1]);
	assert_true(runs(command));
	for (int i = 0; i < 2; i++)
		assert_int_equal(write(ready[i], "x", 1), 1);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(waitpid(pids[i], &status[i], 0), pids[i]);
		assert_true(WIFEXITED(status[i]));
	}
	assert_int_equal(WEXITSTATUS(status[0]), WEXITSTATUS(status[1]));
	return WEXITSTATUS(status[0]);
}

static void two_nodes(void **)
{
	assert_int_equal(reach_each_other(false), 0);
}

static void encrypted(void **)
{
	int rc = reach_each_other(true);

	if (rc == 2)
		skip();
	assert_int_equal(rc, 0);
}

/* ---- who is not of the network ---- */

/* Its name is in the environment, since other runs have one, too. */
#define IN_OTHER "ip netns exec $OTHER "

static bool reaches(const char *address)
{
	char command[128];

	(void)snprintf(command, sizeof command, IN_OTHER "busybox ping -c 1 -W 1 %s >/dev/null 2>&1", address);
	return runs(command);
}

/* By TCP, where somebody listens. */
static bool connects(uint16_t port)
{
	const struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	char command[128];
	bool ret;

	assert_int_equal(bind(fd, (const struct sockaddr *)&at, sizeof at), 0);
	assert_int_equal(listen(fd, 1), 0);
	(void)snprintf(command, sizeof command, IN_OTHER "timeout 1 busybox nc 10.9.0.1 %u </dev/null; true", port);
	assert_true(runs(command));
	ret = poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) == 1;
	(void)close(fd);
	return ret;
}

/* The kernel can take a second to use a new link, and a busy machine as long to start a probe. */
#define EVENTUALLY(condition)                      \
	for (int tries = 0; !(condition); tries++) \
	assert_true(tries < TRIES / 10)

/* A guest reaches its node's names and addresses, and neither its other ports nor another network of the cluster. */
static void a_guest_and_its_node(void **)
{
	const struct passage p = {.devices = {"kpass0", "kpass1"}};
	static const _Atomic bool is_stopping = true;
	const struct passage canceled = {.devices = {"kpass0", "kpass1"}, .cancel = &is_stopping};
	struct err e = {0};

	assert_true(
		runs("ip link add name kn5 type bridge && ip link set kn5 up && ip addr add 10.9.0.1/24 dev kn5 &&"
		     " ip link add name kn6 type bridge && ip link set kn6 up && ip addr add 10.10.0.1/24 dev kn6 &&"
		     " ip link add guest5 type veth peer name eth0 netns $OTHER && ip link set guest5 master kn5 up &&"
		     " ip -n $OTHER addr add 10.9.0.66/24 dev eth0 && ip -n $OTHER link set eth0 up &&"
		     " echo 1 >/proc/sys/net/ipv4/ip_forward"));
	EVENTUALLY(connects(7443));
	EVENTUALLY(passage_out(&p, "kn5", "10.9.0.200", "kn6"));
	if (filter_gateway("kn5", "10.9.0.0/24", &e) < 0)
		fail_msg("%s", e.text);
	EVENTUALLY(reaches("10.9.0.1"));
	EVENTUALLY(connects(53));
	assert_false(connects(7443));
	EVENTUALLY(!passage_out(&p, "kn5", "10.9.0.200", "kn6")); /* an inconclusive probe passes */
	assert_true(passage_out(&canceled, "kn5", "10.9.0.200", "kn6"));
	filter_gateway_remove("kn5");
	assert_true(runs("ip link del guest5 && ip link del kn5 && ip link del kn6"));
}

/* Whoever knows the number and the port of the tunnel is still not in the network, but for the nodes. */
static void a_stranger_with_a_tunnel(void **)
{
	const char *others[] = {"10.7.0.2", NULL}, *nodes[] = {"10.7.0.3", NULL};
	const struct links_tunnel t = {
		.id = 5, .port = 7443, .local = "10.7.0.1", .bridge = "kn5", .others = nodes, .mtu = 1400};
	struct err e = {0};

	assert_true(
		runs("ip link add name kn5 type bridge && ip link set kn5 up && ip addr add 10.9.0.254/24 dev kn5 &&"
		     " ip link add eth0 type veth peer name eth0 netns $OTHER && ip link set eth0 up &&"
		     " ip addr add 10.7.0.1/24 dev eth0 && ip -n $OTHER link set eth0 up &&"
		     " ip -n $OTHER addr add 10.7.0.3/24 dev eth0 &&"
		     " ip -n $OTHER link add in type vxlan id 5 dstport 7443 local 10.7.0.3 remote 10.7.0.1 &&"
		     " ip -n $OTHER link set in up && ip -n $OTHER addr add 10.9.0.66/24 dev in"));
	assert_int_equal(links_tunnel("kv5", &t, &e), 0);
	assert_int_equal(filter_tunnel("kv5", "10.9.0.1", true, nodes, 7443, &e), 0);
	EVENTUALLY(reaches("10.9.0.254")); /* the control: it is a node */
	assert_int_equal(filter_tunnel("kv5", "10.9.0.1", true, others, 7443, &e), 0);
	assert_false(reaches("10.9.0.254"));
	EVENTUALLY(reaches("10.7.0.1"));
	filter_tunnel_remove("kv5");
}

static void becomes(const char *command, bool wanted)
{
	for (int n = 0; runs(command) != wanted; n++) {
		if (n == 3 * TRIES)
			fail_msg("'%s' %s", command, wanted ? "never succeeds" : "keeps succeeding");
		(void)usleep(100000);
	}
}

#define SERVES(port) "ss -Hlun 'sport = :" port "' | grep -q ."

static void the_gateway_and_dhcp_can_be_left_out(void **)
{
	struct lan_network n = {.name = "back", .card = "kn5", .is_bridge = true, .number = 5, .subnet = "10.9.0.0/24"};
	struct lan *lan;

	assert_true(
		runs("ip link add eth0 type veth peer name other0 && ip link set other0 up && ip link set eth0 up &&"
		     " ip addr add 10.7.0.1/24 dev eth0"));
	lan = lan_open(folder, "10.7.0.1:7443", notify, NULL);
	lan_protect(lan, 1, "10.7.0.1");
	lan_set_networks(lan, &n, 1);
	becomes(SERVES("67"), true);
	assert_true(
		runs("ip link add guest5 type veth peer name eth0 netns $OTHER && ip link set guest5 master kn5 up &&"
		     " ip -n $OTHER addr add 10.9.0.66/24 dev eth0 && ip -n $OTHER link set eth0 up &&"
		     " ip -n $OTHER route add 10.7.0.1 dev eth0"));
	EVENTUALLY(reaches("10.7.0.1"));

	n.lacks_dhcp = true;
	lan_set_networks(lan, &n, 1);
	becomes(SERVES("67"), false);
	becomes(SERVES("53"), true);
	becomes("nft list ruleset | grep -q '67, 68'", false);

	n.lacks_gateway = true;
	n.subnet[0] = '\0';
	lan_set_networks(lan, &n, 1);
	becomes(SERVES("53"), false);
	becomes("ip addr show kn5 | grep -q inet || nft list ruleset | grep -Eq 'masquerade|arp|kedge_forward'", false);
	assert_true(runs("ip route add 10.9.0.66 dev kn5"));
	assert_false(reaches("10.7.0.1"));

	n.lacks_gateway = n.lacks_dhcp = false;
	text_fit(n.subnet, sizeof n.subnet, "10.9.0.0/24");
	lan_set_networks(lan, &n, 1);
	becomes(SERVES("67"), true);
	EVENTUALLY(reaches("10.9.0.1"));
	assert_null(lan_close(lan));
}

static int enter(void **)
{
	char name[32];

	(void)snprintf(name, sizeof name, "kt-managed-%d", (int)getpid());
	return setenv("OTHER", name, 1) == 0 && unshare(CLONE_NEWNET) == 0 &&
			       runs("ip link set lo up && ip netns add $OTHER")
		       ? 0
		       : -1;
}

static int leave(void **)
{
	return runs("ip netns del $OTHER") ? 0 : -1;
}

static int set_up(void **)
{
	return mkdtemp(folder) ? 0 : -1;
}

static int tear_down(void **)
{
	char command[64];

	(void)snprintf(command, sizeof command, "rm -rf %s", folder);
	return runs(command) ? 0 : -1;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(two_nodes), cmocka_unit_test(encrypted),
		cmocka_unit_test_setup_teardown(a_guest_and_its_node, enter, leave),
		cmocka_unit_test_setup_teardown(the_gateway_and_dhcp_can_be_left_out, enter, leave),
		cmocka_unit_test_setup_teardown(a_stranger_with_a_tunnel, enter, leave)};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
