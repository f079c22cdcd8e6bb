/* SPDX-License-Identifier: Apache-2.0
 * Tells people apart by their provider's stable ID, and recognizes the names that an administrator may type for one. */
#include "features/identity/identity.h"

#include "features/identity/auth/auth.h"

#include <limits.h>
#include <locale.h>
#include <stdio.h>
#include <string.h>
#include <uv.h>
#include <wchar.h>
#include <wctype.h>

#define FOLDED_BYTES_MAX 1024 /* a character can grow by half */

static locale_t utf8; /* 0 without glibc's C.UTF-8: only ASCII is folded then */

static void open_locale(void)
{
	utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
}

void identity_person(const struct identity *id, char ret[PERSON_BYTES])
{
	char both[sizeof id->provider + sizeof id->subject], digest[DIGEST_BYTES_MAX] = "";

	(void)snprintf(both, sizeof both, "%s\n%s", id->provider, id->subject);
	if (id->subject[0])
		auth_digest(both, digest);
	(void)snprintf(ret, PERSON_BYTES, "%.*s", PERSON_BYTES - 1, digest);
}

/* The way through upper case joins the two forms of sigma. A look-alike such as the Kelvin sign stays distinct. */
static wchar_t fold(wchar_t c)
{
	wint_t folded = towlower(towupper((wint_t)c));

	return c >= 0x80 && folded < 0x80 ? c : (wchar_t)folded;
}

void identity_fold(const char *text, char *ret, size_t size)
{
	static uv_once_t once = UV_ONCE_INIT;
	locale_t previous;
	size_t n = 0;

	uv_once(&once, open_locale);
	previous = uselocale(utf8);
	while (*text) {
		char bytes[MB_LEN_MAX] = {*text};
		size_t n_bytes = 1;
		wchar_t c;
		size_t n_read = mbrtowc(&c, text, strnlen(text, MB_LEN_MAX), &(mbstate_t){0});

		if (n_read <= MB_LEN_MAX)
			n_bytes = wcrtomb(bytes, fold(c), &(mbstate_t){0});
		if (n_bytes >= size - n)
			break;
		memcpy(ret + n, bytes, n_bytes);
		n += n_bytes;
		text += n_read <= MB_LEN_MAX ? n_read : 1;
	}
	ret[n] = '\0';
	(void)uselocale(previous);
}

bool identity_name_equals(const char *a, const char *b)
{
	char x[FOLDED_BYTES_MAX], y[FOLDED_BYTES_MAX];

	identity_fold(a, x, sizeof x);
	identity_fold(b, y, sizeof y);
	return strcmp(x, y) == 0;
}

/* "anna" also stands for "anna@example.com". */
static bool abbreviates(const char *name, const char *full)
{
	char local[IDENTITY_TEXT_BYTES_MAX];

	(void)snprintf(local, sizeof local, "%.*s", (int)strcspn(full, "@"), full);
	return identity_name_equals(name, full) || identity_name_equals(name, local);
}

bool identity_is_called(const struct identity_provider *p, const struct identity *id, const char *name)
{
	char in_domain[sizeof id->user + sizeof p->spec.ldap.domain] = "";

	if (p && !identity_provider_is_oidc(p))
		(void)snprintf(in_domain, sizeof in_domain, "%s@%s", id->user, p->spec.ldap.domain);
	return name[0] && (identity_name_equals(name, id->subject) || abbreviates(name, id->user) ||
			   abbreviates(name, id->alias) || identity_name_equals(name, in_domain));
}
