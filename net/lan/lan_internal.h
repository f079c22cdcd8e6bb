/* SPDX-License-Identifier: Apache-2.0
 * What the thread of lan.h is made of. */
#ifndef KEDGE_LAN_LAN_INTERNAL_H
#define KEDGE_LAN_LAN_INTERNAL_H

#include "net/lan/calls.h"
#include "net/lan/cipher.h"
#include "net/lan/forward.h"
#include "net/lan/gateway_test.h"
#include "net/lan/heartbeat.h"
#include "net/lan/lan.h"
#include "net/lan/learned.h"
#include "net/lan/managed.h"

#include <pthread.h>

#define CARD_ADDRESSES ((size_t)LEARNED_MAX)
#define PROTECTED_MAX  (NODES_MAX + 1)

/* A guest's card. */
struct card {
	struct card *next;
	char vm[NAME_BYTES_MAX];
	char device[IFNAMSIZ];
	char mac[18];
	struct learned learned;
	char addresses[CARD_ADDRESSES][LAN_ADDRESS_BYTES_MAX]; /* those of them that are routed to it; else "" */
	int fd;                                                /* -1: not open yet */
	bool told;                                             /* that it cannot be opened */
	bool ended;                                            /* under the lock */
	uint64_t givens;                                       /* of struct lan, that its filter knows */
	unsigned asked;                                        /* for an address, since it was answered last */
	usec_t asked_at;
	bool rests;        /* between its attempts */
	char at[IFNAMSIZ]; /* the card or the bridge that its device is on */
	unsigned index;    /* of the device; 0 until lan_locate() */
	uint32_t vlan;     /* of a bridge port */
	bool is_port, is_ours, was_up, was_missing;
	bool is_changing;                /* under the lock */
	char expected[REASON_BYTES_MAX]; /* addresses that its VM had before */
	unsigned solicitations;
	_Atomic bool is_awaited, is_paused, may_proxy;
	usec_t next_solicitation;
};

/* Whether the firewall lets guests through there. */
struct tried {
	struct lan_place place;
	usec_t next, repeat_at;
	uint64_t version; /* passage_version() */
	unsigned passes;  /* in a row, with that version */
	bool is_dropped;
};

/* The tests of a managed network. */
struct managed_test {
	struct heartbeat heartbeat;
	struct dns_test dns;
	struct tried services; /* whether guests get through to dnsmasq */
	unsigned failures;     /* of that, in a row */
	uint16_t blocked_port;
};

/* The node's own device at a card with guests. */
#define OWN_MAX   (NETWORKS_MAX + 1)
#define OWN_ALIAS "kedge host-to-VM interface"
struct own {
	char card[IFNAMSIZ]; /* "": it is free */
	char device[IFNAMSIZ];
	bool is_needed, is_made, told;
	bool lacks_detours, detour_failed;
};

struct network_segment {
	char network[NAME_BYTES_MAX];
	struct lan_segment segment;
};

struct entry {
	struct entry *next;
	struct lan_event event;
};

struct lan {
	char listen[ADDRESS_BYTES_MAX];
	struct own own[OWN_MAX];
	bool is_clean, had_cards, look_now;
	usec_t next_look, next_tick;
	usec_t next_tables_open; /* only the loop uses it */
	void (*notify)(void *ctx);
	void *ctx;
	pthread_t thread;
	int wake;
	struct managed *managed[NETWORKS_MAX];    /* those that the cluster makes; NULL: none */
	struct managed_test *tests[NETWORKS_MAX]; /* of these */
	struct upstream_test upstream_test;
	char run[PATH_BYTES_MAX];
	struct calls *calls;
	struct tried tried[NETWORKS_MAX + 1];
	struct cipher cipher;
	struct forward forward;
	char vlans[NETWORKS_MAX + 1][IFNAMSIZ]; /* the VLAN device that each network last had */
	char tables_problem[REASON_BYTES_MAX];
	bool holder_failed;
	struct network_segment segments[NETWORKS_MAX + 1];
	size_t n_segments;
	struct card *departed; /* the NICs of guests that may just have migrated away */
	bool knows_guests;     /* @has_guests, read before this iteration's cards */
	pthread_mutex_t lock;  /* of what follows */
	_Atomic bool stopping;
	_Atomic bool is_balancing, lacks_dhcp, is_thorough;
	_Atomic node_set_t peers;
	struct lan_finding findings[NETWORKS_MAX + 1];
	struct lan_upstream upstream;
	_Atomic bool has_given;
	bool has_guests, has_networks; /* the agent has reported them since it started */
	bool unplugged[NETWORKS_MAX + 1];
	struct card *cards; /* the thread alone takes one out */
	struct lan_given *given;
	size_t n_given;
	uint64_t givens; /* counts the changes of these */
	char protected[PROTECTED_MAX][LAN_ADDRESS_BYTES_MAX];
	char problem[REASON_BYTES_MAX];
	struct buf secret;
	size_t n_networks;
	struct lan_network networks[NETWORKS_MAX];
	char problems[NETWORKS_MAX][REASON_BYTES_MAX];   /* of these */
	char doubts[NETWORKS_MAX + 1][REASON_BYTES_MAX]; /* of these, and of lan */
	bool is_unused;                                  /* lan */
	struct entry *events, **events_end;
};

void lan_lock(struct lan *lan);
void lan_unlock(struct lan *lan);
/* [any] Begin the thread's next iteration now. */
void lan_wake(struct lan *lan);

void lan_unlisten(struct card *card);
/* Queue a copy of @event for lan_poll(). */
void lan_emit(struct lan *lan, const struct lan_event *event);

/* reconcile.c: emit LAN_RESTORED. */
void lan_restored(struct lan *lan, const char *fmt, ...) KEDGE_PRINTF(2, 3);
/* Record where the device of a new card is attached; lan_keep_device() keeps it there. */
void lan_locate(struct card *card);
void lan_keep_device(struct lan *lan, struct card *card);
void lan_keep_routes(struct lan *lan, const struct own *own, const struct card *cards);
void lan_keep_tables(struct lan *lan);

/* own.c: the node has a device at each card with an address of its own and guests, and none elsewhere. */
void lan_keep_own(struct lan *lan, struct card *cards);
/* detours.c: route the node through those of its guests that are its gateways. */
void lan_keep_detours(struct lan *lan, struct own *own, const struct card *cards);
/* The device that reaches guests at @card; NULL: they are reached as all others are. */
const char *lan_own_at(const struct lan *lan, const char *card);

/* nic_addresses.c: [any] before @card is listed, prepare it to confirm its expected addresses. */
void lan_expect_addresses(struct card *card);
/* Route its addresses again, and adopt those of the previous kedged. */
void lan_resume_addresses(struct lan *lan, struct card *card);
void lan_leave_addresses(struct lan *lan, struct card *card);
/* Process a frame from its socket. */
void lan_learn(struct lan *lan, struct card *card, const uint8_t *bytes, size_t n);
/* Probe and expire its addresses; once per tick. */
void lan_verify_addresses(struct lan *lan, struct card *card);
/* Whether its guest has no IPv4 address in use, and keeps requesting one in vain. */
bool lan_awaits_lease(const struct card *card, usec_t now);

/* solicit.c: ask the guest for @address by ARP or NDP, through the interface @from, if they share a subnet. */
bool lan_solicit(const struct card *card, const char *from, const char *address);
/* Ask for the expected addresses that none of @cards has. True: call it again after SOLICIT_EVERY_MS. */
bool lan_solicit_expected(const struct lan *lan, const struct card *cards, struct card *card);
/* The same for a guest that has left, which must learn the MAC address that other hosts use for this node. */
void lan_note_departure(struct lan *lan, const struct card *card);
bool lan_solicit_departed(struct lan *lan, const struct card *cards);
/* The kernel's own requests do not reach guests. Repeat the unanswered ones to those without a known address. */
void lan_solicit_unresolved(const struct own *own, const struct card *cards);
#define SOLICIT_EVERY_MS 200

/* networks.c: keep what the cluster makes, and say what is wrong with the others. */
void lan_look_at_networks(struct lan *lan, bool is_tick);
/* doubts.c: why guests at @place would not be heard; "": they would, as far as this node alone can tell. */
void lan_doubt_place(struct lan *lan, const struct lan_network *n, const struct lan_place *place,
		     char ret[REASON_BYTES_MAX]);
/* The same for the gateway of the managed network @m. */
void lan_doubt_gateway(struct lan *lan, const struct lan_network *n, const struct managed *m, struct managed_test *test,
		       char ret[REASON_BYTES_MAX]);
/* The same by the guests' own DHCP requests, which show a fault but not its cause. Returns whether there is one. */
bool lan_doubt_leases(struct lan *lan, const struct lan_network *n, const struct lan_place *place,
		      char ret[REASON_BYTES_MAX]);
/* The nodes call each other there, if they can. */
void lan_add_call(const struct lan *lan, const struct lan_network *n, const struct lan_place *place, bool is_silent,
		  struct calls_place *places, size_t *n_places);

/* networks.c: when the thread has ended; devices stay. */
void lan_close_networks(struct lan *lan);

#endif
