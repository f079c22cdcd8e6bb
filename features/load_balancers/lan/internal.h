/* SPDX-License-Identifier: Apache-2.0
 * The state of the thread for load balancers and VPNs. Everything is [worker]. */
#ifndef KEDGE_LAN_SERVICES_INTERNAL_H
#define KEDGE_LAN_SERVICES_INTERNAL_H

#include "net/lan/lan.h"
#include "features/load_balancers/holder.h"

#include <poll.h>

#define SERVICES_TABLE "kedge_services"
#define IP_RULE        "add rule ip " SERVICES_TABLE " "
#define VPN_LOCAL_MAX  64
#define PASSED         "0x6b700000" /* the mark of a packet that has passed the gate */

/* The node's interface and IPv4 subnet in a network; host byte order. */
struct attachment {
	char interface[IFNAMSIZ];
	unsigned index;
	uint32_t address, mask;
};

/* Zero-initialize. */
struct probe {
	uint32_t address; /* 0: the backend has none */
	enum { PROBE_IDLE, PROBE_CONNECTING, PROBE_READING } phase;
	int fd;
	usec_t due; /* of the next probe, or of the timeout */
	char response[12];
	size_t received;
	uint32_t failures;
	bool is_up, was_used;
	int error;     /* of the last probe's connect() */
	bool is_taken; /* another host responds at its address */
	usec_t next_verification;
	unsigned interface; /* the index of the one that leads to it, or 0 */
	const char *reason; /* of the last failure */
};

/* Does another host have the address of a new load balancer? */
struct vacancy {
	enum { VACANCY_UNKNOWN, VACANCY_FREE, VACANCY_TAKEN } verdict;
	unsigned unanswered, answered; /* probes */
	usec_t next_probe;
	char mac[18]; /* of that host */
};

struct service {
	struct lan_service plan;
	bool is_held; /* it is assigned to this node */
	struct err error;
	usec_t next_look;
	/* A load balancer: */
	uint32_t address;
	struct attachment front, back;
	char listener[ADDRESS_BYTES_MAX]; /* of the management address: IP:PORT of this kedged */
	struct probe probes[BACKENDS_MAX];
	usec_t next_announcement;
	struct vacancy vacancy;
	struct buf stale; /* the addresses of backends whose UDP flows must be forgotten */
	/* A VPN: */
	char device[IFNAMSIZ], public_key[48];
	bool is_configured, is_connected[VPN_PEERS_MAX];
	struct local_subnets { /* of the node's interfaces, inside a wider subnet of a peer */
		size_t n;
		struct lan_prefix v[VPN_LOCAL_MAX];
	} local;
};

struct ip_text {
	char text[16];
};
struct ip_text ip_text(uint32_t address);
/* Run a program, and append its output to @ret, which may be NULL. */
int service_run(const char *const *argv, struct buf *ret, struct err *e);

/* ---- gate.c ---- */

/* Zero-initialize. */
struct gate {
	struct buf rules; /* that the kernel has */
	bool is_known;
	unsigned active; /* the set that the gate consults */
	usec_t deadline, lag;
};

/* Replace all rules atomically; without any, delete the tables. A rule that jumps to `gate` needs the lease. */
int gate_install(struct gate *g, const struct buf *rules, struct err *e);
/* L51: keep the gate open until @deadline. */
int gate_renew(struct gate *g, usec_t deadline, struct err *e);

/* ---- probe.c ---- */

/* Start a probe that is due, and advance a running one. True: @ret is what it waits for. */
bool probe_step(struct probe *p, const struct lan_balancer *b, const struct lan_backend *backend, struct pollfd *ret);
void probe_cancel(struct probe *p);

/* ---- balancer.c ---- */

/* Give @s the backends of @plan, keeping what is known of them. NULL: none. */
void balancer_adopt(struct service *s, const struct lan_balancer *plan);
void balancer_look(struct service *s, const char *listen);
void balancer_write_rules(struct service *s, struct buf *ret);
/* L55: drop the packets of balanced connections that have not passed the gate; or forget them all, and stop that. */
int balancer_require_gate(struct err *e);
void balancer_release_gate(void);
/* After the rules are installed. Handles one backend; false if there was none. */
bool balancer_forget_flows(struct service *s);
void balancer_describe(const struct service *s, struct lan_service_state *ret);

/* ---- arp.c ---- */

int arp_open(void);
/* Read the waiting requests, and answer those for the first @n @services. */
void arp_answer(int fd, struct service *const *services, size_t n);
void arp_announce(int fd, const struct service *s);

/* ---- vacancy.c ---- */

/* Probe the addresses that were never assigned. @fd is a socket that is open only meanwhile, or -1. */
void vacancy_step(int *fd, struct service *const *services, size_t n);
/* Add a conflict to @state. False: there is no verdict yet, so the node must not offer to hold the address. */
bool vacancy_describe(const struct service *s, struct lan_service_state *state);

/* ---- vpn.c ---- */

void vpn_name_device(struct service *s, node_id_t self);
void vpn_look(struct service *s, const char *listen);
void vpn_write_rules(const struct service *s, struct buf *ret);
/* Remove the devices and routes of all other VPNs of this node. */
void vpn_sweep(struct service *const *services, size_t n, node_id_t self);
void vpn_describe(const struct service *s, struct lan_service_state *ret);

#endif
