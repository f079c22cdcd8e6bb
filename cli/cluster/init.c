/* SPDX-License-Identifier: Apache-2.0
 * kedge init: a new cluster's CA, its first node, its first administrator. */
#include "cli/client/node_find.h"
#include "base/cluster_name.h"
#include "cli/cluster/service.h"
#include "cli/output/wording.h"
#include "base/storage/storage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CERT_DAYS 3650

struct founding {
	struct buf ca_key, ca_cert, node_key, node_cert, admin_key, admin_cert;
	char cluster[40];
};

static int make_certificate(struct founding *f, const char *name, struct buf *ret_key, struct buf *ret_cert,
			    struct err *e)
{
	struct buf request = {0};
	int rc = net_pki_make_request(name, ret_key, &request, e);

	if (rc == 0)
		rc = net_pki_sign(&f->ca_key, &f->ca_cert, &request, name, f->cluster, CERT_DAYS, ret_cert, e);
	buf_free(&request);
	return rc;
}

static int make_all(struct founding *f, struct err *e)
{
	int rc;

	random_uuid(f->cluster);
	rc = net_pki_make_ca(f->cluster, &f->ca_key, &f->ca_cert, e);
	if (rc == 0)
		rc = make_certificate(f, "node:1", &f->node_key, &f->node_cert, e);
	if (rc == 0)
		rc = make_certificate(f, "admin:root", &f->admin_key, &f->admin_cert, e);
	return rc < 0 ? PROTO_E_INTERNAL : 0;
}

static int write_admin_and_mark(const struct founding *f, const char *dir, const char *cluster_name, struct err *e)
{
	char path[PATH_BYTES_MAX + 32];
	struct buf mark = {0};
	int rc;

	(void)snprintf(path, sizeof path, "%.1000s/pki/admin.crt", dir);
	rc = file_replace(path, f->admin_cert.data, f->admin_cert.len, 0644, e);
	(void)snprintf(path, sizeof path, "%.1000s/pki/admin.key", dir);
	if (rc == 0)
		rc = storage_file_write(dir, path, f->admin_key.data, f->admin_key.len, e);
	buf_printf(&mark, "cluster=%s\nname=%s\n", f->cluster, cluster_name);
	(void)snprintf(path, sizeof path, "%.1000s/bootstrap", dir);
	if (rc == 0)
		rc = file_replace(path, mark.data, mark.len, 0600, e);
	buf_free(&mark);
	return rc < 0 ? PROTO_E_INVALID : 0;
}

static void print_by_hand(const struct args *args, const struct founding *f)
{
	const char *quote = service_quote(args->dir);
	char how[PATH_BYTES_MAX + 32];

	(void)printf("cluster %s: the first node, %s, is ready in %s\n"
		     "  start it:       %s\n"
		     "  add a node:     KEDGE_DIR=%s%s%s kedge token\n"
		     "  keep a copy of %s/pki safe: ca.key and admin.key give full control of the cluster\n",
		     f->cluster, args->name, args->dir, service_how(args->dir, how), quote, args->dir, quote,
		     args->dir);
}

static void print_running(const struct args *args, const struct node_found *found, const struct rpc_answer *status)
{
	char may_fail[400];

	(void)printf("%s listens on %s%s%s%s.\n"
		     "The cluster runs with 1 node. %s\n"
		     "To add a node, run \"kedge token\" here, then \"kedge join TOKEN\" there.\n"
		     "Keep a copy of %s/pki safe: ca.key and admin.key give full control of the cluster.\n",
		     args->name, args->listen, found->card[0] ? " (" : "", found->card, found->card[0] ? ")" : "",
		     wording_of(text_of(status->result, "may_fail", may_fail, sizeof may_fail)), args->dir);
}

/* All is written. Where systemd starts the node, it runs when this returns 0. */
static int finish(const struct args *args, const struct node_found *found, const struct founding *f, struct err *e)
{
	bool is_service = service_has(args->dir);
	struct rpc_answer status = {0};
	int rc = is_service ? service_wait(args, &status, e) : 0;

	if (rc == 0 && args->json)
		(void)printf("{\n  \"cluster\": \"%s\",\n  \"node\": \"%s\",\n  \"dir\": \"%s\",\n  \"listen\": "
			     "\"%s\"\n}\n",
			     f->cluster, args->name, args->dir, args->listen);
	else if (rc == 0 && is_service)
		print_running(args, found, &status);
	else if (rc == 0)
		print_by_hand(args, f);
	rpc_free(&status);
	return rc;
}

static int make_node(const struct args *args, struct founding *f, struct err *e)
{
	const char *cluster_name = args->cluster ? args->cluster : CLUSTER_NAME_DEFAULT;
	const struct node_files files = {.dir = args->dir,
					 .name = args->name,
					 .listen = args->listen,
					 .zone = args->zone,
					 .cluster = f->cluster,
					 .id = 1,
					 .ca_cert = &f->ca_cert,
					 .ca_key = &f->ca_key,
					 .cert = &f->node_cert,
					 .key = &f->node_key};
	int rc = node_files_check(&files, e);

	if (rc < 0)
		return rc;
	if (strlen(cluster_name) >= NAME_BYTES_MAX || strchr(cluster_name, '\n'))
		rc = err_set(e, PROTO_E_INVALID, "--cluster: at most %d characters", NAME_BYTES_MAX - 1);
	if (rc == 0)
		rc = make_all(f, e);
	if (rc == 0)
		rc = write_admin_and_mark(f, args->dir, cluster_name, e);
	if (rc == 0)
		rc = node_files_write(&files, e);
	if (rc < 0)
		node_files_remove(args->dir);
	return rc;
}

int command_init(const struct args *given, struct err *e)
{
	struct founding f = {0};
	struct node_found found;
	struct args args;
	int rc = node_find(given, &args, &found, e);

	if (rc == 0)
		rc = node_check_dir(args.dir, e);
	if (rc == 0)
		rc = make_node(&args, &f, e);
	if (rc == 0)
		rc = finish(&args, &found, &f, e);
	buf_free(&f.ca_key);
	buf_free(&f.ca_cert);
	buf_free(&f.node_key);
	buf_free(&f.node_cert);
	buf_free(&f.admin_key);
	buf_free(&f.admin_cert);
	return rc;
}
