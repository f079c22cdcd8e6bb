/* SPDX-License-Identifier: Apache-2.0
 * Tables of fields: what a line of them can say, and reading a spec by them. */
#ifndef KEDGE_RESOURCE_KIND_H
#define KEDGE_RESOURCE_KIND_H

#include "proto/proto.h"

#define KIND_FIELDS_MAX       64 /* per table: a spec's first member has a bit for each. Groups have their own tables. */
#define FIELD_LINES_BYTES_MAX (32u << 10)

enum field_type {
	FIELD_KIND,     /* the name of the kind itself */
	FIELD_NAME,     /* of the thing itself, or of another one: refers_to */
	FIELD_TEXT,     /* one line */
	FIELD_PATH,     /* of a file; in the spec it is absolute */
	FIELD_U32,      /* a number */
	FIELD_SIZE,     /* bytes */
	FIELD_BOOL,     /* */
	FIELD_ENUM,     /* one of @choices, as a string */
	FIELD_DURATION, /* usec_t, written as 500ms, 30s or 1h30m */
	FIELD_URL,      /* absolute, without credentials; @choices lists the schemes */
	FIELD_LINES,    /* multi-line text, kept byte for byte */
	FIELD_GROUP,    /* a spec inside */
	FIELD_LIST,     /* of specs */
	FIELD_NAMES,    /* a list of names */
	FIELD_MAP,      /* names, each with a text; in the order of the names */
	FIELD_LATER,    /* a name that is taken: this release does not know it yet */
};

/* When does a change act on a VM that runs? */
enum field_counts { COUNTS_AT_ONCE, COUNTS_NEXT_START, COUNTS_NEVER, COUNTS_FIRST_BOOT };

/* An entry of FIELD_MAP. */
struct named_text {
	char name[NAME_BYTES_MAX];
	char text[NAME_BYTES_MAX];
};

/* One of a LONG_MAP. A text that would not fit the above keeps its line breaks. */
#define LONG_TEXT_BYTES (4096 + 1)
struct named_long_text {
	char name[NAME_BYTES_MAX];
	char text[LONG_TEXT_BYTES];
};

struct field {
	const char *name, *help;
	enum field_type type;
	enum field_counts counts;
	bool required;
	const char *instead; /* required: the field of the same kind, if it has one, that can be said instead */
	bool in_specs;  /* it decides nothing in the cluster: it stands in the table `specs` (proto/resource/note.h) */
	bool is_live;   /* in_specs: lists omit it, or show the actual state under its name */
	bool stays;     /* in_specs: a file that does not say it leaves it as it is */
	bool is_secret; /* a write-only top-level string (proto/resource/write_only.h); instead of in_specs */
	bool is_computed;      /* the server chooses a value if it is omitted; implied by @stays */
	bool is_column;        /* shown by the generic `kedge KIND ls` */
	bool is_exact;         /* TEXT: kept byte for byte, and an empty one differs from none */
	bool may_be_inline;    /* PATH: the value may be the file's content (proto/resource/inline_text.h) */
	bool by_name;          /* LIST: an item may be a text alone, which is its first field */
	bool by_key;           /* LIST: written as a mapping from the first field to the others, as a list too */
	bool shows_default;    /* BOOL: its default is stored and written too. NAME: a diff of its item shows it. */
	const char *refers_to; /* NAME, NAMES: the kind of thing that is named, as in `kedge node ls` */
	const char *builtin;   /* with @refers_to: a name that is valid without such an object */
	const char *preset;    /* the default, as one would write it */
	const char *default_help; /* describes the default, if the server does not choose @preset */
	const char *example;
	const char *const *choices; /* ENUM, URL: NULL-terminated */
	uint32_t level;             /* the cluster feature level that a value other than the default requires */
	size_t offset, size;        /* of the member */
	size_t count;               /* LIST, NAMES, MAP: where it stands how many there are */
	uint64_t min, max;          /* of a number, or how many a list may have */
	uint64_t step;              /* SIZE: rounded up to a multiple */
	const struct kind *of;      /* GROUP, LIST */
};

struct mistake;

struct vm_spec;

struct kind {
	const char *name;    /* as in "kind: vm" */
	const char *article; /* "a VM", for messages */
	const char *help;
	size_t size; /* of its struct */
	size_t n;
	const struct field *fields;
	/* Optional: rules that span fields and need no cluster state. @root locates the mistake. 0 or mistake_set(). */
	int (*check)(const void *spec, const struct msgpack_object *root, struct mistake *m);
	/* Only for a kind that creates VMs from its field `template`: the spec of such a VM. free() it. */
	struct vm_spec *(*sample_vm)(const void *spec);
	bool writes_blocks; /* its multi-line fields are written as YAML block scalars */
};

/* What is wrong, and with which value; or with which key. */
struct mistake {
	const struct msgpack_object *at;
	char text[300];
	struct err_keys keys; /* its field is relative to @at, or without that to the document */
};

/* [any] Read a spec. Every scalar may be a text, as in a file. Paths are relative to @folder. -EINVAL, and @m says why.
 */
[[nodiscard]] int kind_read(const struct kind *k, const struct msgpack_object *o, const char *folder, void *ret,
			    struct mistake *m);

/* [any] Read of @o only the fields that stand in the table `specs`; the others of @ret have their defaults. @is_stored:
 * it is what the table has: what only a newer release can read is left out. Else -EINVAL, and @m says why. */
[[nodiscard]] int kind_read_specs(const struct kind *k, const struct msgpack_object *o, bool is_stored, void *ret,
				  struct mistake *m);

/* [any] Was this field of @spec said, or is it the default? @spec belongs to @k. */
bool kind_said(const struct kind *k, const void *spec, const char *field);

/* [any] The highest level that a field of @spec requires, or 0. Unless it is 0, @ret_field names that field. */
uint32_t kind_level(const struct kind *k, const void *spec, const char **ret_field);

/* [any] Pack the value that @f has in @spec. */
void field_pack(const struct field *f, const void *spec, struct pack *p);

/* [any] Initialize @ret with the defaults of @k. */
void kind_defaults(const struct kind *k, void *ret);

/* [any] The field of @k that is called so; NULL: it has none. */
const struct field *kind_field(const struct kind *k, const char *name);

/* [any] The kind that is called so, in whatever case; NULL: there is none. */
const struct kind *kind_named(const char *name);

/* [any] The @i-th kind; NULL past the last. */
const struct kind *kind_at(size_t i);

/* [any] Say what is wrong with @at; returns -EINVAL. */
int mistake_set(struct mistake *m, const struct msgpack_object *at, const char *fmt, ...) KEDGE_PRINTF(3, 4);

/* [any] The same for the field at @path in @group, even if that omits it. A NULL @group stands for the document. */
int mistake_in(struct mistake *m, const struct msgpack_object *group, const char *path, const char *fmt, ...)
	KEDGE_PRINTF(4, 5);

/* [any] Add the field to the mistake that is there, where no value can stand for it; returns @code. */
int mistake_field(struct mistake *m, int code, const char *field);

/* [any] Mark the mistake that is there as a reference to a missing object; returns @code. */
int mistake_reference(struct mistake *m, int code, const char *field);

/* [any] Set @m to an error that was found in the group @field, or with "" in the document; returns -EINVAL. */
int mistake_from(struct mistake *m, const struct err *e, const char *field);

/* [any] The keys of @m, with the whole path of its field in the document @root. */
struct err_keys mistake_keys(const struct mistake *m, const struct msgpack_object *root);

/* [any] The value in the document @o of @k that names this object, or NULL. */
const struct msgpack_object *kind_find_reference(const struct kind *k, const struct msgpack_object *o, const char *kind,
						 const char *name);

/* [any] Set @e to @m, and return @code. */
int mistake_report(const struct mistake *m, const struct msgpack_object *root, int code, struct err *e);

#endif
