/* SPDX-License-Identifier: Apache-2.0
 * kedge-web: speaks HTTPS on the sockets that kedged passes it. It has no privileges and no cluster keys, listens on no
 * port, and exits when kedged closes the link. */
#include "features/web/internal.h"

#include "base/confine.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define SYSTEMD_SOCKET  3
#define DESCRIPTORS_MAX (CONNECTIONS_MAX + CONNECTIONS_SLACK + 32) /* lws sizes its tables by this limit */
#define HANDSHAKE_SEC   10                                         /* and again for the headers */
#define READ_BYTES      (32U << 10)                                /* a whole TLS record fits */
#define WRITE_BYTES     (256U << 10)

static struct routes routes;

const struct routes *server_routes(void)
{
	return &routes;
}

const char *server_setup(const struct web_setup *setup)
{
	struct unpack u;

	if (!routes.description) {
		CHECK(unpack_open(&u, setup->description.p, setup->description.n) == 0);
		routes_build(input_from_msgpack(u.root), &routes);
		unpack_free(&u);
	}
	return tls_setup(setup);
}

static void limit_resources(void)
{
	confine_resources(CONFINE_OOM_SERVER, 0, 0);
	if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){DESCRIPTORS_MAX, DESCRIPTORS_MAX}) < 0)
		log_warning(WEB_PROGRAM ": cannot raise the limit on open files: %s", strerror(errno));
}

/* systemd passes a listening socket, and kedged a connected one. -1: neither did. */
static int find_control(void)
{
	int fd = getenv("LISTEN_FDS") ? accept4(SYSTEMD_SOCKET, NULL, NULL, SOCK_CLOEXEC) : STDIN_FILENO, type = 0;
	socklen_t n = sizeof type;

	if (fd != STDIN_FILENO)
		(void)close(SYSTEMD_SOCKET);
	return getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &n) == 0 && type == SOCK_SEQPACKET ? fd : -1;
}

static int serve(int control, struct err *e)
{
	static const struct lws_protocols protocols[] = {
		{.name = "http", .callback = conn_callback, .tx_packet_size = WRITE_BYTES},
		{.name = "binary", .callback = conn_callback, .tx_packet_size = WRITE_BYTES}, /* older VNC clients */
		{.name = "kedged link", .callback = link_callback}, /* no client can name it: it is not a token */
		{0}};
	const struct lws_context_creation_info info = {.port = CONTEXT_PORT_NO_LISTEN_SERVER,
						       .protocols = protocols,
						       .options = LWS_SERVER_OPTION_DO_SSL_GLOBAL_INIT |
								  LWS_SERVER_OPTION_EXPLICIT_VHOSTS |
								  LWS_SERVER_OPTION_CREATE_VHOST_SSL_CTX,
						       .alpn = "http/1.1",
						       .gid = -1,
						       .uid = -1,
						       .max_http_header_data = HEADER_BYTES_MAX,
						       .max_http_header_pool = DESCRIPTORS_MAX,
						       .pt_serv_buf_size = READ_BYTES,
						       .timeout_secs = HANDSHAKE_SEC,
						       .timeout_secs_ah_idle = HANDSHAKE_SEC,
						       .keepalive_timeout = (int)(IDLE_TIME / USEC_PER_SEC)};
	struct lws_context *context = lws_create_context(&info);
	struct lws_vhost *vhost = context ? lws_create_vhost(context, &info) : NULL;

	if (!vhost || link_open(vhost, control) < 0)
		return err_set(e, -EIO, "cannot initialize libwebsockets");
	while (link_flush() && lws_service(context, 0) >= 0)
		conn_step(context);
	lws_context_destroy(context);
	routes_free(&routes);
	return 0;
}

/* The arguments only identify the node in process listings. */
int main(void)
{
	int control = find_control();
	struct err e = {0};

	log_setup(LOG_LEVEL_INFO, getenv("JOURNAL_STREAM") != NULL);
	if (control < 0) {
		log_error(WEB_PROGRAM " is started by kedged; see `kedge ui --help`");
		return 2;
	}
	(void)signal(SIGPIPE, SIG_IGN);
	lws_set_log_level(0, NULL); /* it would log each malformed request */
	limit_resources();
	files_open();
	if (confine(&(struct confinement){.program = WEB_PROGRAM}, &e) < 0 || serve(control, &e) < 0) {
		log_error(WEB_PROGRAM ": %s", e.text);
		return 1;
	}
	return 0;
}
