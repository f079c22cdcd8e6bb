/* SPDX-License-Identifier: Apache-2.0
 * The text of resource files, by libyaml: bounded before it is loaded, then document by document as msgpack. */
#include "proto/resource/yaml.h"

#include "proto/resource/internal.h"
#include "proto/resource/kind.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#define DEPTH_MAX        16   /* libyaml's time grows with the square of the depth, */
#define ANCHORS_MAX      64   /* and with that of the number of a document's anchors */
#define DIRECTIVES_MAX   64   /* and of its directives */
#define VALUES_MAX       2048 /* of a document, with what aliases stand for; the largest that is right has 200 */
#define VALUE_DEPTH_MAX  8
#define PAIRS_MAX        64                       /* of a mapping; no kind has so many fields */
#define SCALAR_BYTES_MAX (LONGEST_TEXT_BYTES + 1) /* more of a text is not looked at: no field takes so much */
#define FILE_BYTES_SHOWN 120                      /* of the file's name: struct err has room for all and a reason */

/* ---- mistakes ---- */

int yaml_say(const struct yaml_source *s, struct yaml_place place, const char *what)
{
	size_t n = strlen(s->file);
	bool is_long = n > FILE_BYTES_SHOWN;

	(void)err_set(s->e, -EINVAL, "%s%s:%zu:%zu: %s", is_long ? "..." : "",
		      is_long ? s->file + n - FILE_BYTES_SHOWN : s->file, place.line + 1, place.column + 1, what);
	if (s->e)
		s->e->keys.line = (uint32_t)place.line + 1;
	return -EINVAL;
}

static struct yaml_place place_of(yaml_mark_t mark)
{
	return (struct yaml_place){mark.line, mark.column};
}

/* libyaml counts only bytes where bytes are what is wrong. */
static int say_at_byte(const struct yaml_source *s, size_t offset, const char *what)
{
	struct yaml_place place = {0, 0};

	for (size_t i = 0; i < offset && i < s->text->len; i++) {
		bool is_inside_a_character = (s->text->data[i] & 0xc0) == 0x80;

		place.column += !is_inside_a_character;
		if (s->text->data[i] == '\n') {
			place.line++;
			place.column = 0;
		}
	}
	return yaml_say(s, place, what);
}

/* What to do about mistakes that one cannot see, or that libyaml has strange words for. */
static const char *hint_for(const struct yaml_source *s, const yaml_parser_t *p)
{
	const uint8_t *at = s->text->data, *end = at + s->text->len;

	if (p->problem && strstr(p->problem, "UTF-8"))
		return " (save the file as UTF-8)";
	if (s->text->len > 0 && memmem(at, s->text->len, "\xc2\xa0", 2))
		return " (the file contains a no-break space; replace it with a regular space)";
	for (size_t line = 0; at && at < end && line < p->problem_mark.line; line++) {
		const uint8_t *next = memchr(at, '\n', (size_t)(end - at));

		at = next ? next + 1 : end;
	}
	while (at && at < end && *at == ' ')
		at++;
	return at && at < end && *at == '\t' ? " (indent with spaces, not with tabs)" : "";
}

static int say_problem(const struct yaml_source *s, const yaml_parser_t *p)
{
	char text[260];

	(void)snprintf(text, sizeof text, "invalid YAML: %s%s%s%s", p->context ? p->context : "",
		       p->context ? ", " : "", p->problem ? p->problem : "out of memory", hint_for(s, p));
	if (p->error == YAML_READER_ERROR)
		return say_at_byte(s, p->problem_offset, text);
	return yaml_say(s, place_of(p->problem_mark), text);
}

static bool open_parser(const struct yaml_source *s, yaml_parser_t *ret)
{
	if (!yaml_parser_initialize(ret))
		return false;
	yaml_parser_set_input_string(ret, s->text->data ? s->text->data : (const uint8_t *)"", s->text->len);
	return true;
}

/* ---- limits, before anything is loaded ---- */

struct shape {
	size_t depth;
	size_t anchors; /* of this document */
	bool is_over;
};

static bool has_anchor(const yaml_event_t *event)
{
	switch (event->type) {
	case YAML_SCALAR_EVENT:
		return event->data.scalar.anchor != NULL;
	case YAML_SEQUENCE_START_EVENT:
		return event->data.sequence_start.anchor != NULL;
	case YAML_MAPPING_START_EVENT:
		return event->data.mapping_start.anchor != NULL;
	default:
		return false;
	}
}

/* An unquoted "!abc def" is the value "def" with the tag !abc. Ignoring the tag would silently shorten a password. */
static bool has_custom_tag(const yaml_event_t *event)
{
	static const char standard[] = "tag:yaml.org,2002:";
	const char *tag = event->type == YAML_SCALAR_EVENT ? (const char *)event->data.scalar.tag : NULL;

	return tag && strncmp(tag, standard, strlen(standard)) != 0;
}

static int add_to_shape(const struct yaml_source *s, const yaml_event_t *event, struct shape *shape)
{
	char text[100];

	if (event->type == YAML_DOCUMENT_START_EVENT)
		shape->anchors = 0;
	if (event->type == YAML_SEQUENCE_START_EVENT || event->type == YAML_MAPPING_START_EVENT)
		shape->depth++;
	if (event->type == YAML_SEQUENCE_END_EVENT || event->type == YAML_MAPPING_END_EVENT)
		shape->depth--;
	shape->anchors += has_anchor(event);
	shape->is_over = event->type == YAML_STREAM_END_EVENT;
	if (shape->depth > DEPTH_MAX)
		(void)snprintf(text, sizeof text, "nested deeper than %d levels", DEPTH_MAX);
	else if (shape->anchors > ANCHORS_MAX)
		(void)snprintf(text, sizeof text, "more than %d anchors; inline the values", ANCHORS_MAX);
	else if (has_custom_tag(event))
		(void)snprintf(text, sizeof text, "YAML tags are not supported; quote a value that begins with '!'");
	else
		return 0;
	return yaml_say(s, place_of(event->start_mark), text);
}

/* In UTF-16 there is a zero before or behind each of these letters. */
static int check_directives(const struct yaml_source *s)
{
	const uint8_t *at = s->text->data;
	size_t left = s->text->len, n = 0;
	char text[60];

	for (size_t line = 0; left > 0; line++) {
		const uint8_t *end = memchr(at, '\n', left);

		n += at[at[0] == 0 && left > 1] == '%';
		if (n > DIRECTIVES_MAX) {
			(void)snprintf(text, sizeof text, "more than %d directives", DIRECTIVES_MAX);
			return yaml_say(s, (struct yaml_place){line, 0}, text);
		}
		left -= end ? (size_t)(end - at) + 1 : left;
		at = end ? end + 1 : at;
	}
	return 0;
}

/* What would take libyaml minutes ends here at the first level that is too deep. */
static int check_shape(const struct yaml_source *s)
{
	struct shape shape = {0};
	yaml_parser_t parser;
	int rc = check_directives(s);

	if (rc < 0)
		return rc;
	if (!open_parser(s, &parser))
		return err_set(s->e, -ENOMEM, "%.200s: out of memory", s->file);
	while (rc == 0 && !shape.is_over) {
		yaml_event_t event;

		if (!yaml_parser_parse(&parser, &event)) {
			rc = say_problem(s, &parser);
			break;
		}
		rc = add_to_shape(s, &event, &shape);
		yaml_event_delete(&event);
	}
	yaml_parser_delete(&parser);
	return rc;
}

/* ---- a document as msgpack ---- */

struct writer {
	yaml_document_t *doc;
	struct pack p;
	struct yaml_place places[VALUES_MAX + 2];
	size_t n;
	bool is_cut; /* a value was left out, as nil, since there are too many */
};

/* The keys and values of a mapping, with those that it merges. */
struct pairs {
	const yaml_node_pair_t *v[PAIRS_MAX];
	size_t n;
	size_t looked_at; /* mappings: those that merge each other many times end too */
};

static const char *word(yaml_document_t *doc, int node)
{
	const yaml_node_t *n = yaml_document_get_node(doc, node);

	return n->type == YAML_SCALAR_NODE ? (const char *)n->data.scalar.value : NULL;
}

static bool is_merge(yaml_document_t *doc, const yaml_node_pair_t *pair)
{
	const yaml_node_t *key = yaml_document_get_node(doc, pair->key);
	const yaml_node_t *value = yaml_document_get_node(doc, pair->value);

	return key->type == YAML_SCALAR_NODE && key->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
	       strcmp((const char *)key->data.scalar.value, "<<") == 0 && value->type != YAML_SCALAR_NODE;
}

static bool has_key(yaml_document_t *doc, const struct pairs *pairs, const char *key)
{
	for (size_t i = 0; i < pairs->n; i++)
		if (key && word(doc, pairs->v[i]->key) && strcmp(word(doc, pairs->v[i]->key), key) == 0)
			return true;
	return false;
}

static void gather(yaml_document_t *doc, const yaml_node_t *node, bool is_merged, struct pairs *ret);

/* A mapping, or a list of them, of which the first one counts. */
static void merge(yaml_document_t *doc, const yaml_node_t *value, struct pairs *ret)
{
	if (value->type == YAML_MAPPING_NODE)
		gather(doc, value, true, ret);
	else if (value->type == YAML_SEQUENCE_NODE)
		for (yaml_node_item_t *i = value->data.sequence.items.start;
		     i < value->data.sequence.items.top && ret->looked_at < PAIRS_MAX; i++)
			if (yaml_document_get_node(doc, *i)->type == YAML_MAPPING_NODE)
				gather(doc, yaml_document_get_node(doc, *i), true, ret);
}

/* What a mapping says itself goes before what it merges. A key that stands in it twice is kept, and found later. */
static void gather(yaml_document_t *doc, const yaml_node_t *node, bool is_merged, struct pairs *ret)
{
	const yaml_node_pair_t *first = node->data.mapping.pairs.start, *end = node->data.mapping.pairs.top;

	if (++ret->looked_at > PAIRS_MAX)
		return;
	for (const yaml_node_pair_t *p = first; p < end && ret->n < PAIRS_MAX; p++)
		if (!is_merge(doc, p) && !(is_merged && has_key(doc, ret, word(doc, p->key))))
			ret->v[ret->n++] = p;
	for (const yaml_node_pair_t *p = first; p < end && ret->n < PAIRS_MAX; p++)
		if (is_merge(doc, p))
			merge(doc, yaml_document_get_node(doc, p->value), ret);
}

/* A text with a zero in it, which would be read as a shorter one, is none: it is written as bytes. */
static void write_scalar(struct writer *w, const yaml_node_t *node)
{
	const char *text = (const char *)node->data.scalar.value;
	size_t n = node->data.scalar.length;
	char *part;

	if (strlen(text) != n) {
		pack_bin(&w->p, text, n < SCALAR_BYTES_MAX ? n : SCALAR_BYTES_MAX);
		return;
	}
	part = strndup(text, SCALAR_BYTES_MAX);
	CHECK(part != NULL);
	pack_str(&w->p, part);
	free(part);
}

static void write_value(struct writer *w, int node_id, unsigned depth)
{
	const yaml_node_t *node = yaml_document_get_node(w->doc, node_id);
	struct pairs pairs = {.n = 0};

	w->places[w->n++] = place_of(node->start_mark);
	if (w->n > VALUES_MAX || depth > VALUE_DEPTH_MAX) {
		w->is_cut = true;
		pack_nil(&w->p);
	} else if (node->type == YAML_SCALAR_NODE) {
		write_scalar(w, node);
	} else if (node->type == YAML_SEQUENCE_NODE) {
		pack_array(&w->p);
		for (yaml_node_item_t *i = node->data.sequence.items.start;
		     i < node->data.sequence.items.top && w->n < VALUES_MAX; i++)
			write_value(w, *i, depth + 1);
		pack_end(&w->p);
	} else {
		gather(w->doc, node, false, &pairs);
		pack_map(&w->p);
		for (size_t i = 0; i < pairs.n && w->n < VALUES_MAX; i++) {
			write_value(w, pairs.v[i]->key, depth + 1);
			write_value(w, pairs.v[i]->value, depth + 1);
		}
		pack_end(&w->p);
	}
	w->is_cut |= w->n >= VALUES_MAX;
}

/* Count the values before @at; true when it was found. */
static bool count_to(const struct msgpack_object *o, const struct msgpack_object *at, size_t *n)
{
	const struct msgpack_object *key, *value;

	if (o == at)
		return true;
	(*n)++;
	for (size_t i = 0; unpack_pair(o, i, &key, &value); i++)
		if (count_to(key, at, n) || count_to(value, at, n))
			return true;
	for (size_t i = 0; unpack_is_array(o) && i < unpack_count(o); i++)
		if (count_to(unpack_at(o, i), at, n))
			return true;
	return false;
}

struct yaml_place yaml_find(const struct yaml_value *v, const struct msgpack_object *at)
{
	size_t n = 0;

	return v->places[count_to(v->root, at, &n) ? n : 0];
}

int yaml_report(const struct yaml_value *v, const struct mistake *m)
{
	int rc = yaml_say(v->source, yaml_find(v, m->at), m->text);
	struct err *e = v->source->e;
	struct err_keys keys = mistake_keys(m, v->root);

	if (e) {
		keys.line = e->keys.line;
		e->keys = keys;
	}
	return rc;
}

static bool is_empty(const yaml_node_t *node)
{
	return node->type == YAML_SCALAR_NODE && node->data.scalar.length == 0 &&
	       node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
}

static int take_document(const struct yaml_source *s, yaml_document_t *doc,
			 int (*take)(void *arg, const struct yaml_value *v), void *arg)
{
	struct writer *w = xcalloc(1, sizeof *w);
	struct buf packed = {0};
	struct unpack u = {0};
	int rc;

	w->doc = doc;
	w->p.out = &packed;
	write_value(w, 1, 0);
	rc = unpack_open(&u, packed.data, packed.len);
	CHECK(rc == 0);
	rc = take(arg, &(struct yaml_value){s, u.root, w->places});
	if (rc == 0 && w->is_cut)
		rc = yaml_say(s, w->places[0], "this document has too many values");
	unpack_free(&u);
	buf_free(&packed);
	free(w);
	return rc;
}

/* ---- all documents ---- */

int yaml_each(const struct yaml_source *s, int (*take)(void *arg, const struct yaml_value *v), void *arg)
{
	yaml_parser_t parser;
	bool is_over = false;
	int rc = check_shape(s);

	if (rc < 0)
		return rc;
	if (!open_parser(s, &parser))
		return err_set(s->e, -ENOMEM, "%.200s: out of memory", s->file);
	while (rc == 0 && !is_over) {
		yaml_document_t doc;
		yaml_node_t *root;

		if (!yaml_parser_load(&parser, &doc)) {
			rc = say_problem(s, &parser);
			break;
		}
		root = yaml_document_get_root_node(&doc);
		is_over = !root;
		if (root && !is_empty(root))
			rc = take_document(s, &doc, take, arg);
		yaml_document_delete(&doc);
	}
	yaml_parser_delete(&parser);
	return rc;
}
