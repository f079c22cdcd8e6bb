/* SPDX-License-Identifier: Apache-2.0
 * The context of an expression, and the template functions. */
#ifndef KEDGE_FEATURES_AZURE_ARM_SCOPE_H
#define KEDGE_FEATURES_AZURE_ARM_SCOPE_H

#include "features/azure/arm/arm.h"

#define ARM_ARGUMENTS_MAX 256
#define ARM_LOCAL_URI     "file:///" /* the directory of the main template */

struct arm_loop {
	const struct arm_loop *outer;
	const char *name;
	json_int_t index; /* negative: unknown */
	bool is_default;  /* for copyIndex() without a name: that of a resource or an output */
};

struct arm_scope {
	struct arm *a;
	json_t *template, *given;
	json_t *known; /* the parameters and variables that were evaluated */
	const char *subscription, *group, *deployment, *uri;
	const char *path;  /* unlike its name, this identifies the deployment */
	const char *doubt; /* why it is unknown whether or where its resources are created; or NULL */
	json_t *bound;     /* the variables of the enclosing lambdas */
	const struct arm_loop *loop;
};

struct arm_call {
	struct arm *a;
	const struct arm_scope *scope;
	int variant;
	size_t n;
	json_t *v[ARM_ARGUMENTS_MAX]; /* NULL after the last */
};

struct arm_function {
	const char *name;
	/* A letter per argument: string, integer, boolean, array, v for any value that is known throughout, x for one
	 * that may contain unknown ones, and ? for anything. Those after | are optional, and * repeats the last. */
	const char *signature;
	json_t *(*run)(const struct arm_call *c); /* NULL: the arguments are invalid */
	int variant;
};

/* Each ends with an empty row. */
extern const struct arm_function arm_scope_functions[], arm_text_functions[], arm_value_functions[],
	arm_azure_functions[], arm_lambda_functions[], arm_span_functions[];

/* expression.c: @value with its expressions and copy loops replaced. NULL only for NULL. */
json_t *arm_evaluate(const struct arm_scope *s, json_t *value);
/* The number of copies, or an unknown value. */
json_t *arm_count(const struct arm_scope *s, json_t *copy);
/* The array that a {name, count, input} stands for. That of an output has no name. */
json_t *arm_copies(const struct arm_scope *s, json_t *copy);
/* A property or an element; NULL if it is missing. */
json_t *arm_select(struct arm *a, json_t *value, json_t *key);

/* functions_lambda.c: call NAMESPACE.MEMBER of the template. NULL: it has none of that name. */
json_t *arm_call_own(const struct arm_call *c, const char *name);

/* functions_scope.c */
const char *arm_id(const struct arm_scope *s, const char *type, const char *name);
/* The key in arm.names for a resource's name within this deployment. */
const char *arm_alias(const struct arm_scope *s, const char *name);
const char *arm_uri(struct arm *a, const char *base, const char *relative);

#endif
