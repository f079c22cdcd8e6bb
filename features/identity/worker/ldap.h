/* SPDX-License-Identifier: Apache-2.0
 * The input and output of WORKER_LDAP, which checks a password with one Active Directory domain controller.
 *
 * WORKER_INPUT_FD has a packed map of strings: url, ca (PEM; empty: the system's CAs), domain, search_base, user and
 * password. With an empty user, the worker only checks that the controller responds.
 *
 * The output is a packed map: {user, groups: [name or SID]} or {refusal, is_account}. The run fails if the controller
 * gave no verdict, so that another one can be tried. */
#ifndef KEDGE_WORKER_LDAP_H
#define KEDGE_WORKER_LDAP_H

#define WORKER_LDAP "ldap"

struct err;
struct worker;

int ldap_run(const struct worker *w, struct err *e);

#endif
