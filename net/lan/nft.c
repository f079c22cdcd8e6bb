/* SPDX-License-Identifier: Apache-2.0
 * A libnftables context with access to its netlink socket. */
#include "net/lan/nft.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <nftables/libnftables.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define OWNER_FLAG   "\n\tflags owner"
#define DYNAMIC_FLAG "flags dynamic"
#define BODY_FLAGS   (NFT_CTX_OUTPUT_NUMERIC_PROTO | NFT_CTX_OUTPUT_STATELESS)

static bool has_option(int fd, int option, int wanted)
{
	int value = 0;
	socklen_t n = sizeof value;

	return getsockopt(fd, SOL_SOCKET, option, &value, &n) == 0 && value == wanted;
}

/* libnftables does not expose its socket, which is the only netfilter socket of the process. */
static int find_socket(void)
{
	DIR *dir = opendir("/proc/self/fd");
	int found = -1;

	if (!dir)
		return -1;
	for (const struct dirent *entry = readdir(dir); entry && found < 0; entry = readdir(dir)) {
		int fd = (int)strtol(entry->d_name, NULL, 10);

		if (has_option(fd, SO_DOMAIN, AF_NETLINK) && has_option(fd, SO_PROTOCOL, NETLINK_NETFILTER))
			found = fd;
	}
	(void)closedir(dir);
	return found;
}

int nft_open(struct nft *nft, struct err *e)
{
	int probe = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);

	if (probe < 0) /* libnftables would exit the process */
		return err_set(e, -errno, "this kernel does not support nftables: %s", strerror(errno));
	(void)close(probe);
	nft->ctx = nft_ctx_new(NFT_CTX_DEFAULT);
	CHECK(nft->ctx != NULL);
	(void)nft_ctx_buffer_output(nft->ctx);
	(void)nft_ctx_buffer_error(nft->ctx);
	nft->fd = find_socket();
	if (nft->fd >= 0)
		(void)fcntl(nft->fd, F_SETFD, FD_CLOEXEC);
	return 0;
}

void nft_close(struct nft *nft)
{
	if (nft->ctx)
		nft_ctx_free(nft->ctx);
	nft->ctx = NULL;
}

/* Discard replies that were never read, such as those to a process that was killed. */
static void drain(int fd)
{
	char byte;

	while (recv(fd, &byte, 1, MSG_DONTWAIT) >= 0 || errno == ENOBUFS)
		;
}

void nft_use_socket(struct nft *nft, int fd)
{
	drain(fd);
	(void)dup3(fd, nft->fd, O_CLOEXEC);
	(void)close(fd);
}

const char *nft_execute(struct nft *nft, const char *commands, struct err *e)
{
	int rc = nft_run_cmd_from_buffer(nft->ctx, commands);
	const char *output = nft_ctx_get_output_buffer(nft->ctx), *why = nft_ctx_get_error_buffer(nft->ctx);

	drain(nft->fd);
	nft->has_cache = rc == 0;
	if (rc == 0)
		return output;
	(void)err_set(e, -EIO, "%.*s", (int)strcspn(why, "\n"), why);
	return NULL;
}

const char *nft_execute_json(struct nft *nft, const char *commands)
{
	const unsigned flags = nft_ctx_output_get_flags(nft->ctx);
	const char *output;

	nft_ctx_output_set_flags(nft->ctx, NFT_CTX_OUTPUT_JSON | NFT_CTX_OUTPUT_NUMERIC_PROTO);
	output = nft_execute(nft, commands, NULL);
	nft_ctx_output_set_flags(nft->ctx, flags);
	return output;
}

/* libnftables has no call for this, but frees its cache after any error. A syntax error never reaches the kernel. */
void nft_drop_cache(struct nft *nft)
{
	if (nft->ctx && nft->has_cache)
		(void)nft_execute(nft, "}\n", NULL);
}

static size_t count_of(const char *text, const char *part)
{
	size_t n = 0;

	for (; (text = strstr(text, part)); text++)
		n++;
	return n;
}

/* A set's elements are its last lines. */
static void remove_dynamic_elements(char *body)
{
	for (char *set = strstr(body, DYNAMIC_FLAG); set; set = strstr(set + 1, DYNAMIC_FLAG)) {
		char *elements = strstr(set, "\n\t\telements = "), *end = strstr(set, "\n\t}");

		if (elements && end && elements < end)
			memmove(elements, end, strlen(end) + 1);
	}
}

char *nft_table_body(struct nft *nft, const char *family, const char *name)
{
	char command[128], *body;
	const char *text, *end;

	(void)snprintf(command, sizeof command, "list table %s %s\n", family, name);
	nft_ctx_output_set_flags(nft->ctx, BODY_FLAGS | NFT_CTX_OUTPUT_TERSE);
	text = nft_execute(nft, command, NULL);
	nft_ctx_output_set_flags(nft->ctx, BODY_FLAGS);
	if (text && count_of(text, "\tset ") > count_of(text, DYNAMIC_FLAG))
		text = nft_execute(nft, command, NULL);
	nft_ctx_output_set_flags(nft->ctx, NFT_CTX_OUTPUT_NUMERIC_PROTO);
	if (!text)
		return NULL;
	text += strcspn(text, "\n");
	if (strncmp(text, OWNER_FLAG, strlen(OWNER_FLAG)) == 0)
		text += strlen(OWNER_FLAG);
	text += strspn(text, "\n");
	end = strrchr(text, '}');
	body = strndup(text, end ? (size_t)(end - text) : 0);
	CHECK(body != NULL);
	remove_dynamic_elements(body);
	return body;
}

union reply {
	struct nlmsghdr head;
	uint8_t bytes[512];
};

static struct nl_msg *new_request(int type, uint8_t family)
{
	struct nl_msg *request = nlmsg_alloc_simple(NFNL_SUBSYS_NFTABLES << 8 | type, NLM_F_REQUEST);
	struct nfgenmsg head = {.nfgen_family = family};

	CHECK(request && nlmsg_append(request, &head, sizeof head, NLMSG_ALIGNTO) == 0);
	return request;
}

/* Frees @request. Returns that @attribute of the @reply, or NULL. */
static struct nlattr *ask(const struct nft *nft, struct nl_msg *request, int attribute, union reply *reply)
{
	ssize_t n = send(nft->fd, nlmsg_hdr(request), nlmsg_hdr(request)->nlmsg_len, 0);

	nlmsg_free(request);
	if (n >= 0)
		n = recv(nft->fd, reply, sizeof *reply, MSG_DONTWAIT);
	if (n < 0 || !nlmsg_ok(&reply->head, (int)n) || reply->head.nlmsg_type == NLMSG_ERROR)
		return NULL;
	return nlmsg_find_attr(&reply->head, sizeof(struct nfgenmsg), attribute);
}

uint32_t nft_generation(const struct nft *nft)
{
	union reply reply;
	struct nlattr *id = ask(nft, new_request(NFT_MSG_GETGEN, NFPROTO_UNSPEC), NFTA_GEN_ID, &reply);

	return id ? ntohl(nla_get_u32(id)) : 0;
}

bool nft_add_packets(const struct nft *nft, const char *table, const char *counter, uint64_t *sum)
{
	struct nl_msg *request = new_request(NFT_MSG_GETOBJ, NFPROTO_NETDEV);
	struct nlattr *data, *packets;
	union reply reply;

	CHECK(nla_put_string(request, NFTA_OBJ_TABLE, table) == 0 &&
	      nla_put_string(request, NFTA_OBJ_NAME, counter) == 0 &&
	      nla_put_u32(request, NFTA_OBJ_TYPE, htonl(NFT_OBJECT_COUNTER)) == 0);
	data = ask(nft, request, NFTA_OBJ_DATA, &reply);
	packets = data ? nla_find(nla_data(data), nla_len(data), NFTA_COUNTER_PACKETS) : NULL;
	if (packets)
		*sum += be64toh(nla_get_u64(packets));
	return packets != NULL;
}
