/* SPDX-License-Identifier: Apache-2.0
 * Checks a password with an Active Directory domain controller over LDAPS, and reads the user's groups.
 *
 * All searches run with the user's own bind, so Kedge needs no service account. */
#include "agent/worker/task.h"

#include "features/identity/worker/ldap.h"

#include <ctype.h>
#include <errno.h>
#include <ldap.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define SYSTEM_CAS      "/etc/ssl/certs/ca-certificates.crt"
#define SCHEME          "ldaps://"
#define TEXT_BYTES_MAX  1100
#define SIDS_PER_SEARCH 100 /* a controller returns at most 1000 entries */
#define SID_HEAD_BYTES  8
#define CONNECT_SEC     5
#define QUERY_SEC       8 /* with CONNECT_SEC, four controllers take less than kedge-web waits */
#define ACCOUNT_DISABLE 2 /* in userAccountControl */

struct query {
	char url[TEXT_BYTES_MAX], domain[TEXT_BYTES_MAX], search_base[TEXT_BYTES_MAX];
	char user[TEXT_BYTES_MAX], password[TEXT_BYTES_MAX];
	char ca[RESOURCE_BYTES_MAX];
	LDAP *ldap;
	struct buf principal_name, root; /* terminated: NAME@DOMAIN, and the domain's DN */
	struct pack out;
};

static const char *text_of(const struct buf *b)
{
	return (const char *)b->data;
}

static void diagnose(const struct query *q, char ret[TEXT_BYTES_MAX])
{
	char *text = NULL;

	(void)ldap_get_option(q->ldap, LDAP_OPT_DIAGNOSTIC_MESSAGE, &text);
	text_fit(ret, TEXT_BYTES_MAX, text && !text_mistake(text) ? text : "");
	ret[strcspn(ret, "\r\n")] = '\0';
	ldap_memfree(text);
}

static int fail(const struct query *q, const char *action, int code, struct err *e)
{
	char detail[TEXT_BYTES_MAX];

	diagnose(q, detail);
	return err_set(e, -EAGAIN, "%s: %s%s%.160s", action, ldap_err2string(code), detail[0] ? ": " : "", detail);
}

/* Returns 1, which ends the query. Every @reason but NULL shows that the name is an account's. */
static int refuse(struct query *q, const char *reason)
{
	pack_kv_str(&q->out, "refusal", reason ? reason : "wrong user name or password");
	if (reason)
		pack_kv_bool(&q->out, "is_account", true);
	return 1;
}

/* ---- the connection ---- */

static struct buf timeout_report;

static void on_alarm(int)
{
	(void)!send(STDIN_FILENO, timeout_report.data, timeout_report.len, MSG_NOSIGNAL);
	_exit(1);
}

/* libldap's own timeouts cover neither name resolution nor the TLS handshake. */
static void limit_time(unsigned seconds, const char *awaited)
{
	struct worker_report report = {.outcome = WORKER_RETRY};
	sigset_t alarms;

	(void)alarm(0);
	(void)snprintf(report.error, sizeof report.error, "no %s within %u s", awaited, seconds);
	timeout_report.len = 0;
	message_encode(&worker_report_type, &report, &timeout_report);
	(void)signal(SIGALRM, on_alarm);
	CHECK(sigemptyset(&alarms) == 0 && sigaddset(&alarms, SIGALRM) == 0);
	CHECK(sigprocmask(SIG_UNBLOCK, &alarms, NULL) == 0);
	(void)alarm(seconds);
}

/* libldap reads CAs only from files. */
static int store_ca(const char *pem, char ret_path[PATH_BYTES_MAX], struct err *e)
{
	int fd = memfd_create("ca", MFD_CLOEXEC);

	if (fd < 0 || write(fd, pem, strlen(pem)) != (ssize_t)strlen(pem))
		return err_set(e, -EAGAIN, "store the CA: %s", strerror(errno));
	(void)snprintf(ret_path, PATH_BYTES_MAX, "/proc/self/fd/%d", fd);
	return 0;
}

static int configure(struct query *q, struct err *e)
{
	const int version = LDAP_VERSION3, verify = LDAP_OPT_X_TLS_HARD, is_server = 0;
	char ca_file[PATH_BYTES_MAX] = SYSTEM_CAS;
	const struct {
		int option;
		const void *value;
	} options[] = {{LDAP_OPT_PROTOCOL_VERSION, &version},
		       {LDAP_OPT_REFERRALS, LDAP_OPT_OFF},
		       {LDAP_OPT_X_TLS_REQUIRE_CERT, &verify},
		       {LDAP_OPT_X_TLS_CACERTFILE, ca_file},
		       {LDAP_OPT_X_TLS_NEWCTX, &is_server}};

	/* No ldap.conf may add a CA or turn verification off. */
	CHECK(setenv("LDAPNOINIT", "1", 1) == 0);
	if (strncmp(q->url, SCHEME, strlen(SCHEME)) != 0 || strpbrk(q->url, " ,") ||
	    ldap_initialize(&q->ldap, q->url) != LDAP_SUCCESS)
		return err_set(e, -EINVAL, "expected " SCHEME "HOST[:PORT]");
	if (q->ca[0] && store_ca(q->ca, ca_file, e) < 0)
		return -EAGAIN;
	for (size_t i = 0; i < ARRAY_LEN(options); i++)
		if (ldap_set_option(q->ldap, options[i].option, options[i].value) != LDAP_OPT_SUCCESS)
			return err_set(e, -EINVAL, "cannot load the CA certificates: check the provider's ca");
	return 0;
}

static int connect_to_controller(struct query *q, struct err *e)
{
	char detail[TEXT_BYTES_MAX];

	limit_time(CONNECT_SEC, "connection");
	if (ldap_connect(q->ldap) == LDAP_SUCCESS) {
		limit_time(QUERY_SEC, "response");
		return 0;
	}
	diagnose(q, detail);
	if (!detail[0])
		return err_set(e, -EAGAIN, "cannot resolve the name or connect");
	return err_set(e, -EAGAIN, "TLS failed; check the certificate's CA, dates and host name: %.120s", detail);
}

/* Search references are left in the result, where nothing reads them. @ret must be freed in any case. */
static int search(struct query *q, const char *base, int scope, const char *filter, const char *const *attributes,
		  LDAPMessage **ret, struct err *e)
{
	int code = ldap_search_ext_s(q->ldap, base, scope, filter, (char **)attributes, 0, NULL, NULL, NULL, 0, ret);

	if (code == LDAP_REFERRAL || code == LDAP_NO_SUCH_OBJECT)
		return err_set(e, -EINVAL, "the controller does not hold '%.120s': check domain and search-base", base);
	return code == LDAP_SUCCESS ? 0 : fail(q, "search", code, e);
}

/* The constructed attribute tokenGroups has all groups as SIDs, including nested ones and the primary group. For the
 * empty @dn, it has the SIDs of the account that the connection is bound to. */
static int read_token(struct query *q, const char *dn, struct berval ***ret, struct err *e)
{
	static const char *const attributes[] = {"tokenGroups", NULL};
	LDAPMessage *result = NULL, *entry;
	int rc = search(q, dn, LDAP_SCOPE_BASE, "(objectClass=*)", attributes, &result, e);

	entry = rc == 0 ? ldap_first_entry(q->ldap, result) : NULL;
	*ret = entry ? ldap_get_values_len(q->ldap, entry, attributes[0]) : NULL;
	(void)ldap_msgfree(result);
	if (rc == 0 && !*ret)
		return err_set(e, -EINVAL, "the server returns no tokenGroups: only Active Directory is supported");
	return rc;
}

static int probe(struct query *q, struct err *e)
{
	static const char *const attributes[] = {"namingContexts", NULL};
	LDAPMessage *result = NULL;
	int rc = search(q, "", LDAP_SCOPE_BASE, "(objectClass=*)", attributes, &result, e);
	LDAPMessage *entry = rc == 0 ? ldap_first_entry(q->ldap, result) : NULL;
	struct berval **held = entry ? ldap_get_values_len(q->ldap, entry, attributes[0]) : NULL;
	const char *root = text_of(&q->root);
	bool found = false;

	for (size_t i = 0; held && held[i]; i++)
		found |= held[i]->bv_len == strlen(root) && strncasecmp(held[i]->bv_val, root, strlen(root)) == 0;
	if (held && !found)
		rc = err_set(e, -EINVAL, "the controller does not hold '%.120s': set domain to the DNS name", root);
	ldap_value_free_len(held);
	(void)ldap_msgfree(result);
	return rc;
}

/* ---- the password ---- */

static const char *reason_of(const char *diagnostic)
{
	static const char *const reasons[][2] = {
		{"data 530", "not permitted at this time"}, {"data 531", "not permitted from this workstation"},
		{"data 532", "the password has expired"},   {"data 533", "the account is disabled"},
		{"data 701", "the account has expired"},    {"data 773", "the password must be changed"},
		{"data 775", "the account is locked"}};

	for (size_t i = 0; i < ARRAY_LEN(reasons); i++)
		if (strstr(diagnostic, reasons[i][0]))
			return reasons[i][1];
	return NULL;
}

static int bind_as_user(struct query *q, struct err *e)
{
	struct berval password = {strlen(q->password), q->password};
	char detail[TEXT_BYTES_MAX];
	int code;

	CHECK(password.bv_len > 0); /* Windows would accept the bind as anonymous */
	code = ldap_sasl_bind_s(q->ldap, text_of(&q->principal_name), LDAP_SASL_SIMPLE, &password, NULL, NULL, NULL);
	explicit_bzero(q->password, sizeof q->password);
	if (code == LDAP_SUCCESS)
		return 0;
	if (code != LDAP_INVALID_CREDENTIALS && code != LDAP_INVALID_DN_SYNTAX)
		return fail(q, "bind", code, e);
	diagnose(q, detail);
	return refuse(q, reason_of(detail));
}

/* ---- the account ---- */

/* RFC 4515, section 3. Every byte is escaped, so binary values work too. */
static void add_equality(struct buf *filter, const char *attribute, const char *value, size_t n)
{
	buf_printf(filter, "(%s=", attribute);
	for (size_t i = 0; i < n; i++)
		buf_printf(filter, "\\%02x", (unsigned char)value[i]);
	buf_printf(filter, ")");
}

/* False: the attribute is missing or is not printable text. */
static bool read_text(struct query *q, LDAPMessage *entry, const char *attribute, char ret[TEXT_BYTES_MAX])
{
	struct berval **values = ldap_get_values_len(q->ldap, entry, attribute);
	bool found = values && values[0] && values[0]->bv_len < TEXT_BYTES_MAX &&
		     !memchr(values[0]->bv_val, '\0', values[0]->bv_len);

	(void)snprintf(ret, TEXT_BYTES_MAX, "%.*s", found ? (int)values[0]->bv_len : 0, found ? values[0]->bv_val : "");
	ldap_value_free_len(values);
	return ret[0] && !text_mistake(ret) && !strpbrk(ret, "\t\r\n");
}

static bool is_in_token(struct query *q, LDAPMessage *entry, struct berval *const *token)
{
	struct berval **sid = ldap_get_values_len(q->ldap, entry, "objectSid");
	bool found = false;

	for (; sid && sid[0] && *token; token++)
		found |= (*token)->bv_len == sid[0]->bv_len &&
			 memcmp((*token)->bv_val, sid[0]->bv_val, sid[0]->bv_len) == 0;
	ldap_value_free_len(sid);
	return found;
}

/* MS-DTYP, section 2.4.2. @key is NULL in an array. */
static void pack_sid(struct pack *out, const char *key, const struct berval *sid)
{
	const uint8_t *p = (const uint8_t *)sid->bv_val;
	unsigned long long authority = 0;
	struct buf text = {0};

	if (sid->bv_len < SID_HEAD_BYTES || sid->bv_len != SID_HEAD_BYTES + 4U * p[1])
		return;
	for (size_t i = 2; i < SID_HEAD_BYTES; i++)
		authority = authority << 8 | p[i];
	buf_printf(&text, "S-%u-%llu", p[0], authority);
	for (size_t i = SID_HEAD_BYTES; i < sid->bv_len; i += 4)
		buf_printf(&text, "-%u", p[i] | p[i + 1] << 8 | p[i + 2] << 16 | (unsigned)p[i + 3] << 24);
	buf_append(&text, "", 1);
	if (key)
		pack_key(out, key);
	pack_str(out, text_of(&text));
	buf_free(&text);
}

/* A group that is named like a SID must not pass for the group that has it. */
static bool looks_like_sid(const char *name)
{
	return tolower((unsigned char)name[0]) == 's' && strncmp(name + 1, "-1-", strlen("-1-")) == 0;
}

static int pack_group_batch(struct query *q, struct berval *const *sids, size_t n, struct err *e)
{
	static const char *const attributes[] = {"sAMAccountName", NULL};
	LDAPMessage *result = NULL;
	char name[TEXT_BYTES_MAX];
	struct buf filter = {0};
	int rc;

	buf_printf(&filter, "(|");
	for (size_t i = 0; i < n; i++) {
		pack_sid(&q->out, NULL, sids[i]);
		add_equality(&filter, "objectSid", sids[i]->bv_val, sids[i]->bv_len);
	}
	buf_append(&filter, ")", sizeof ")");
	rc = search(q, text_of(&q->root), LDAP_SCOPE_SUBTREE, text_of(&filter), attributes, &result, e);
	for (LDAPMessage *entry = rc == 0 ? ldap_first_entry(q->ldap, result) : NULL; entry;
	     entry = ldap_next_entry(q->ldap, entry))
		if (read_text(q, entry, attributes[0], name) && !looks_like_sid(name))
			pack_str(&q->out, name);
	(void)ldap_msgfree(result);
	buf_free(&filter);
	return rc;
}

static int pack_groups(struct query *q, LDAPMessage *account, struct err *e)
{
	char *dn = ldap_get_dn(q->ldap, account);
	struct berval **sids = NULL;
	int rc = dn && dn[0] ? read_token(q, dn, &sids, e) : err_set(e, -EAGAIN, "the account has no DN");
	size_t n = (size_t)ldap_count_values_len(sids);

	pack_key(&q->out, "groups");
	pack_array(&q->out);
	for (size_t i = 0; rc == 0 && sids && i < n; i += SIDS_PER_SEARCH)
		rc = pack_group_batch(q, sids + i, n - i < SIDS_PER_SEARCH ? n - i : SIDS_PER_SEARCH, e);
	pack_end(&q->out);
	ldap_value_free_len(sids);
	ldap_memfree(dn);
	return rc;
}

static int pack_account(struct query *q, LDAPMessage *account, struct err *e)
{
	char name[TEXT_BYTES_MAX], flags[TEXT_BYTES_MAX];
	struct berval **sid;

	if (read_text(q, account, "userAccountControl", flags) && strtoul(flags, NULL, 10) & ACCOUNT_DISABLE)
		return refuse(q, "the account is disabled");
	if (!read_text(q, account, "sAMAccountName", name))
		return refuse(q, "the account has no usable sAMAccountName");
	for (char *c = name; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	pack_kv_str(&q->out, "user", name);
	if (read_text(q, account, "userPrincipalName", name))
		pack_kv_str(&q->out, "alias", name);
	sid = ldap_get_values_len(q->ldap, account, "objectSid");
	CHECK(sid && sid[0]); /* it is in the token */
	pack_sid(&q->out, "sid", sid[0]);
	ldap_value_free_len(sid);
	return pack_groups(q, account, e);
}

/* One account's userPrincipalName can equal another's sAMAccountName@DOMAIN. The name therefore only finds candidates,
 * and the SID of the bind decides. */
static int find_account(struct query *q, struct berval *const *token, struct err *e)
{
	static const char *const attributes[] = {"sAMAccountName", "userPrincipalName", "objectSid",
						 "userAccountControl", NULL};
	const char *name = text_of(&q->principal_name);
	LDAPMessage *result = NULL, *entry;
	struct buf filter = {0};
	int rc;

	buf_printf(&filter, "(&(objectCategory=person)(objectClass=user)(|");
	add_equality(&filter, "userPrincipalName", name, strlen(name));
	add_equality(&filter, "sAMAccountName", name, strcspn(name, "@"));
	buf_append(&filter, "))", sizeof "))");
	rc = search(q, q->search_base[0] ? q->search_base : text_of(&q->root), LDAP_SCOPE_SUBTREE, text_of(&filter),
		    attributes, &result, e);
	entry = rc == 0 ? ldap_first_entry(q->ldap, result) : NULL;
	while (entry && !is_in_token(q, entry, token))
		entry = ldap_next_entry(q->ldap, entry);
	if (rc == 0)
		rc = entry ? pack_account(q, entry, e) : refuse(q, "the account is not a user below the search base");
	(void)ldap_msgfree(result);
	buf_free(&filter);
	return rc;
}

static void derive_names(struct query *q)
{
	buf_printf(&q->principal_name, "%s", q->user);
	if (!strchr(q->user, '@'))
		buf_printf(&q->principal_name, "@%s", q->domain);
	buf_append(&q->principal_name, "", 1);
	buf_printf(&q->root, "DC=");
	for (const char *c = q->domain; *c; c++)
		if (*c == '.')
			buf_printf(&q->root, ",DC=");
		else
			buf_append(&q->root, c, 1);
	buf_append(&q->root, "", 1);
}

static int authenticate(struct query *q, struct err *e)
{
	struct berval **token = NULL;
	int rc;

	rc = bind_as_user(q, e);
	if (rc == 0)
		rc = read_token(q, "", &token, e);
	if (rc == 0)
		rc = find_account(q, token, e);
	ldap_value_free_len(token);
	return rc;
}

/* ---- input and output ---- */

static int read_query(struct query *q, struct err *e)
{
	struct stat st = {0};
	void *input = fstat(WORKER_INPUT_FD, &st) < 0
			      ? MAP_FAILED
			      : mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, WORKER_INPUT_FD, 0);
	struct unpack u = {0};
	bool is_valid = input != MAP_FAILED && unpack_open(&u, input, (size_t)st.st_size) == 0;

#define READ(field) unpack_str(unpack_key(u.root, #field), q->field, sizeof q->field)
	is_valid =
		is_valid && READ(url) && READ(ca) && READ(domain) && READ(search_base) && READ(user) && READ(password);
#undef READ
	unpack_free(&u);
	if (input != MAP_FAILED)
		(void)munmap(input, (size_t)st.st_size);
	return is_valid ? 0 : err_set(e, -EINVAL, "the worker cannot read its input");
}

int ldap_run(const struct worker *, struct err *e)
{
	struct query *q = xcalloc(1, sizeof *q);
	struct buf output = {0};
	int rc = read_query(q, e);

	q->out.out = &output;
	pack_map(&q->out);
	derive_names(q);
	if (rc == 0)
		rc = configure(q, e);
	if (rc == 0)
		rc = connect_to_controller(q, e);
	if (rc == 0)
		rc = q->user[0] ? authenticate(q, e) : probe(q, e);
	pack_end(&q->out);
	if (rc >= 0 && (fwrite(output.data, 1, output.len, stdout) != output.len || fflush(stdout) != 0))
		rc = err_set(e, -EAGAIN, "write the result: %s", strerror(errno));
	if (q->ldap)
		(void)ldap_unbind_ext(q->ldap, NULL, NULL);
	(void)alarm(0);
	buf_free(&output);
	buf_free(&q->principal_name);
	buf_free(&q->root);
	explicit_bzero(q, sizeof *q);
	free(q);
	return rc < 0 ? rc : 0;
}
