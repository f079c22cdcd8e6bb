/* SPDX-License-Identifier: Apache-2.0
 * Configures the NICs, the host name and the resolver. busybox does the work; /dhcp is its script. */
#include "features/containers/init/init.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

static void write_file(const char *path, const char *content)
{
	FILE *f = fopen(path, "ae");

	if (!f || fputs(content, f) < 0 || fclose(f) != 0)
		fail("write %s", path);
}

static void set_up(const char *device)
{
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct ifreq request = {.ifr_flags = IFF_UP | IFF_BROADCAST | IFF_MULTICAST};

	(void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", device);
	if (ioctl(fd, SIOCSIFFLAGS, &request) < 0)
		fail("enable the NIC %s", device);
	(void)close(fd);
}

/* The value of @key among the records that follow the NIC's, or NULL. */
static const char *setting_of(const char *nic, const char *key)
{
	for (const char *r = record_next(nic); *r && !record_value(r, "nic"); r = record_next(r))
		if (record_value(r, key))
			return record_value(r, key);
	return NULL;
}

/* DHCP delays the program by at most 5 s, and then continues in the background. */
static void configure(const char *nic, const char *hostname)
{
	const char *device = devices_find_nic(record_value(nic, "nic"));
	const char *address = setting_of(nic, "address"), *gateway = setting_of(nic, "gateway");
	bool is_done = device != NULL;

	if (is_done)
		set_up(device);
	if (is_done && !address)
		is_done = busybox("udhcpc", "-i", device, "-s", "/dhcp", "-b", "-t", "20", "-T", "1", "-A", "5", "-O",
				  "mtu", "-x", text("hostname:%s", hostname), NULL);
	if (is_done && address)
		is_done = busybox("ip", "address", "add", address, "dev", device, NULL);
	if (is_done && address && gateway)
		is_done = busybox("ip", "route", "append", "default", "via", gateway, "dev", device, NULL);
	if (!is_done)
		say("cannot configure the NIC %s", record_value(nic, "nic"));
}

/* The route is more specific than that of the loopback device, in the same table, `local`. */
static void add_resolver(void)
{
	static const char no_ipv6[] = "/proc/sys/net/ipv6/conf/" RESOLVER_DEVICE "/disable_ipv6";

	if (resolver_start()) {
		if (access(no_ipv6, F_OK) == 0)
			write_file(no_ipv6, "1");
		write_file("/proc/sys/net/ipv4/conf/" RESOLVER_DEVICE "/route_localnet", "1");
		set_up(RESOLVER_DEVICE);
		if (busybox("ip", "route", "add", RESOLVER_ADDRESS "/32", "dev", RESOLVER_DEVICE, "src", "127.0.0.1",
			    "table", "255", NULL))
			return;
	}
	say("cannot provide DNS at " RESOLVER_ADDRESS);
}

/* The services of a container share its address. The script /hosts gives it to the names in the file `names`. */
static const char *list_names(void)
{
	const char *lines = "";

	FOR_EACH_SERVICE (s)
		for (const char *r = s->settings; *r; r = record_next(r)) {
			const char *name = strchr(r, '=');

			if (!record_value(r, "hostname") && !record_value(r, "name") && !record_value(r, "service") &&
			    !record_value(r, "alias"))
				continue;
			name++;
			write_file("/run/names", text("%s\n", name));
			lines = text("%s127.0.1.1 %s\n", lines, name);
		}
	return lines;
}

/* The script /hosts appends hosts.extra whenever it rewrites the file. */
static void write_hosts(const char *settings)
{
	const char *extra = "";

	for (const char *r = settings; *r; r = record_next(r)) {
		const char *name = record_value(r, "host"), *equals = name ? strchr(name, '=') : NULL;

		if (equals)
			extra = text("%s%s %.*s\n", extra, equals + 1, (int)(equals - name), name);
	}
	write_file("/run/hosts.extra", extra);
	write_file("/run/hosts", text("127.0.0.1 localhost\n::1 localhost\n%s%s", list_names(), extra));
}

/* Only kedge-init's resolver can tell the names of managed networks from those for the outer servers. */
static void write_resolver(const char *settings)
{
	const char *resolver = "", *search = "";

	for (const char *r = settings; *r; r = record_next(r)) {
		if (record_value(r, "dns"))
			resolver = text("%snameserver %s\n", resolver, record_value(r, "dns"));
		if (record_value(r, "outer-dns"))
			write_file("/run/resolv.outer", text("nameserver %s\n", record_value(r, "outer-dns")));
		if (record_value(r, "search"))
			search = text("%s %s", search, record_value(r, "search"));
	}
	if (!resolver[0] && records_find(settings, "outer-dns", NULL))
		resolver = "nameserver " RESOLVER_ADDRESS "\n";
	if (search[0])
		resolver = text("%ssearch%s\n", resolver, search);
	write_file("/run/resolv.static", resolver);
	write_file("/run/resolv.conf", resolver);
}

/* A setting that this kernel lacks is no reason not to run. */
static void set_sysctl(const char *entry)
{
	const char *value = strchr(entry, '=') + 1;
	char *path = text("/proc/sys/%.*s", (int)(value - 1 - entry), entry);
	int fd;

	for (char *dot = path; (dot = strchr(dot, '.'));)
		*dot = '/';
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0 || write(fd, value, strlen(value)) < 0)
		say("cannot set the sysctl %s: %s", entry, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
}

static void bind_files(const struct service *s, const char *hostname)
{
	const char *own = text("hostname.%s", s->name);

	write_file(text("/run/%s", own), text("%s\n", records_find(s->settings, "hostname", hostname)));
	root_bind_file(s, own, "/etc/hostname");
	root_bind_file(s, "resolv.conf", "/etc/resolv.conf");
	root_bind_file(s, "hosts", "/etc/hosts");
}

void network_begin(void)
{
	const char *settings = services->settings, *hostname = records_find(settings, "hostname", "container");

	if (sethostname(hostname, strlen(hostname)) < 0)
		fail("set the host name");
	write_resolver(settings);
	write_hosts(settings);
	write_file("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0"); /* as container runtimes do */
	write_file("/proc/sys/net/ipv4/ping_group_range", "0 2147483647");
	for (const char *r = settings; *r; r = record_next(r))
		if (record_value(r, "sysctl"))
			set_sysctl(record_value(r, "sysctl"));
	FOR_EACH_SERVICE (s)
		bind_files(s, hostname);
	set_up("lo");
	add_resolver();
	for (const char *r = settings; *r; r = record_next(r))
		if (record_value(r, "nic"))
			configure(r, hostname);
	(void)busybox("sh", "/hosts", NULL); /* some servers listen on the address of their host name */
}
