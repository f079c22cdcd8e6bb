/* SPDX-License-Identifier: Apache-2.0
 * Forwards DNS queries over UDP from Docker's resolver address to the servers of all NICs. They arrive through a TUN
 * device, because a socket on port 53 would keep a DNS server in the container from starting. */
#include "features/containers/init/init.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/udp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define DNS_PORT      53
#define LOCAL_LABEL   "\10internal"
#define MESSAGE_BYTES 4096
#define SERVERS_MAX   8
#define QUERIES_MAX   64 /* in progress; further ones wait */
#define FIRST_WAIT_MS 4000
#define OTHER_WAIT_MS 1000 /* after a response without an answer */

/* Offsets in a message (RFC 1035, 4.1.1). */
enum { FLAGS = 2, CODE = 3, ANSWERS = 6, QUESTION = 12 };

struct packet {
	struct iphdr ip;
	struct udphdr udp;
	unsigned char dns[MESSAGE_BYTES];
};

#define HEADER_BYTES offsetof(struct packet, dns)

struct servers {
	struct pollfd fds[SERVERS_MAX];
	size_t n;
};

static void ask(const char *server, const unsigned char *query, size_t length, struct servers *asked)
{
	struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(DNS_PORT)};
	struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(DNS_PORT)};
	bool is_v4 = inet_pton(AF_INET, server, &v4.sin_addr) == 1;
	const struct sockaddr *address = is_v4 ? (struct sockaddr *)&v4 : (struct sockaddr *)&v6;
	int fd;

	if (strcmp(server, RESOLVER_ADDRESS) == 0 || (!is_v4 && inet_pton(AF_INET6, server, &v6.sin6_addr) != 1))
		return;
	fd = socket(is_v4 ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0 && connect(fd, address, is_v4 ? sizeof v4 : sizeof v6) == 0 && send(fd, query, length, 0) > 0)
		asked->fds[asked->n++] = (struct pollfd){fd, POLLIN, 0};
}

static void ask_all(const char *pattern, const unsigned char *query, size_t length, struct servers *asked)
{
	char line[PATH_BYTES], server[INET6_ADDRSTRLEN];
	glob_t files = {0};

	(void)glob(pattern, 0, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		FILE *f = fopen(files.gl_pathv[i], "re");

		while (f && asked->n < SERVERS_MAX && fgets(line, sizeof line, f))
			if (sscanf(line, "nameserver %45s", server) == 1)
				ask(server, query, length, asked);
		if (f)
			(void)fclose(f);
	}
}

/* Each network knows only its own names, so an answer is preferred to none, and that to an error. 0: no response. */
static size_t receive_best(struct servers *asked, unsigned char ret[MESSAGE_BYTES])
{
	unsigned char response[MESSAGE_BYTES];
	size_t length = 0;

	for (size_t left = asked->n; left > 0 && poll(asked->fds, asked->n, length ? OTHER_WAIT_MS : FIRST_WAIT_MS) > 0;
	     left--) {
		struct pollfd *ready = asked->fds;
		ssize_t n;

		while (!ready->revents)
			ready++;
		n = recv(ready->fd, response, sizeof response, 0);
		ready->fd = -1;
		if (n < QUESTION || (length && response[CODE] & 0x0f))
			continue;
		length = (size_t)n;
		memcpy(ret, response, length);
		if (ret[ANSWERS] || ret[ANSWERS + 1])
			break;
	}
	return length;
}

/* Whether the name has one label, or ends in that of the managed networks. */
static bool is_local(const unsigned char *dns, size_t length)
{
	size_t last = QUESTION;

	for (size_t at = QUESTION; at < length && dns[at]; at += 1 + (size_t)dns[at])
		last = at;
	return last == QUESTION || (last + sizeof LOCAL_LABEL <= length &&
				    strncasecmp((const char *)dns + last, LOCAL_LABEL, sizeof LOCAL_LABEL) == 0);
}

/* Replaces the query by the response, and returns its length. A name without dots has no IPv6 address: nginx waits for
 * that response too, which would otherwise depend on the site's uplink. */
static size_t resolve(unsigned char dns[MESSAGE_BYTES], size_t length)
{
	static const unsigned char in_aaaa[] = {0, 0, 28, 0, 1};
	size_t label_end = QUESTION + 1 + (size_t)dns[QUESTION];
	struct servers asked = {0};

	if (label_end + sizeof in_aaaa <= length && memcmp(dns + label_end, in_aaaa, sizeof in_aaaa) == 0) {
		dns[FLAGS] |= 0x80; /* a response */
		dns[CODE] = 0x80;   /* recursion is available */
		memset(dns + ANSWERS, 0, QUESTION - ANSWERS);
		return label_end + sizeof in_aaaa;
	}
	ask_all("/run/resolv.static", dns, length, &asked);
	if (asked.n > 0)
		return receive_best(&asked, dns);
	ask_all("/run/resolv.outer", dns, length, &asked);
	if (asked.n == 0 || is_local(dns, length))
		ask_all("/run/resolv.dhcp.*", dns, length, &asked);
	return receive_best(&asked, dns);
}

static uint16_t checksum(const struct iphdr *ip)
{
	uint16_t words[sizeof(struct iphdr) / 2];
	uint32_t sum = 0;

	memcpy(words, ip, sizeof words);
	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		sum += words[i];
	sum = (sum & 0xffff) + (sum >> 16);
	return (uint16_t)~(sum + (sum >> 16));
}

/* In a process of its own, whose exit closes the sockets. */
[[noreturn]] static void respond(int device, struct packet *p, size_t size)
{
	size_t length = resolve(p->dns, size - HEADER_BYTES);
	uint32_t client = p->ip.saddr;

	p->ip.saddr = p->ip.daddr;
	p->ip.daddr = client;
	p->ip.tot_len = htons((uint16_t)(HEADER_BYTES + length));
	p->ip.check = 0;
	p->ip.check = checksum(&p->ip);
	p->udp.dest = p->udp.source;
	p->udp.source = htons(DNS_PORT);
	p->udp.len = htons((uint16_t)(sizeof p->udp + length));
	p->udp.check = 0; /* optional in IPv4 */
	_exit(length == 0 || write(device, p, HEADER_BYTES + length) < 0);
}

static bool is_query(const struct packet *p, size_t size)
{
	return size > HEADER_BYTES + QUESTION && p->ip.version == 4 && p->ip.ihl == sizeof p->ip / 4 &&
	       !(ntohs(p->ip.frag_off) & (IP_MF | IP_OFFMASK)) && p->ip.protocol == IPPROTO_UDP &&
	       p->udp.dest == htons(DNS_PORT);
}

[[noreturn]] static void serve(int device)
{
	struct packet p;
	size_t running = 0;

	for (ssize_t n; (n = read(device, &p, sizeof p)) >= 0;) {
		pid_t pid = is_query(&p, (size_t)n) ? fork() : -1;

		if (pid == 0)
			respond(device, &p, (size_t)n);
		running += pid > 0;
		while (waitpid(-1, NULL, running < QUERIES_MAX ? WNOHANG : 0) > 0)
			running--;
	}
	_exit(1);
}

bool resolver_start(void)
{
	struct ifreq request = {.ifr_name = RESOLVER_DEVICE, .ifr_flags = IFF_TUN | IFF_NO_PI};
	int device = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
	pid_t pid;

	if (device < 0)
		return false;
	pid = ioctl(device, TUNSETIFF, &request) == 0 ? fork() : -1;
	if (pid == 0)
		serve(device);
	(void)close(device);
	return pid > 0;
}
