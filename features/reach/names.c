/* SPDX-License-Identifier: Apache-2.0
 * DNS queries and responses, by the C library's resolver. */
#include "features/reach/names.h"

#include <errno.h>
#include <netdb.h>
#include <resolv.h>
#include <string.h>

size_t names_query(const char *name, bool is_v6, uint8_t ret[FRAME_PAYLOAD_MAX])
{
	struct __res_state state = {0};
	int n;

	if (res_ninit(&state) < 0)
		return 0;
	n = res_nmkquery(&state, ns_o_query, name, ns_c_in, is_v6 ? ns_t_aaaa : ns_t_a, NULL, 0, NULL, ret,
			 FRAME_PAYLOAD_MAX);
	res_nclose(&state);
	return n > 0 ? (size_t)n : 0;
}

int names_read(const uint8_t *response, size_t n, bool is_v6, struct lan_ip *ret)
{
	struct lan_ip ip = {.is_v6 = is_v6};
	ns_msg message;
	ns_rr record;
	int code;

	if (ns_initparse(response, (int)n, &message) < 0)
		return -EIO;
	for (int i = 0; ns_parserr(&message, ns_s_an, i, &record) == 0; i++)
		if (ns_rr_type(record) == (is_v6 ? ns_t_aaaa : ns_t_a) && ns_rr_rdlen(record) == lan_ip_size(&ip)) {
			memcpy(ip.bytes, ns_rr_rdata(record), lan_ip_size(&ip));
			*ret = ip;
			return 0;
		}
	code = ns_msg_getflag(message, ns_f_rcode);
	return code == ns_r_noerror || code == ns_r_nxdomain ? -ENOENT : -EIO;
}

/* getaddrinfo() has no time limit. */
int names_resolve(const char *name, bool is_v6, struct lan_ip *ret)
{
	uint8_t response[NS_PACKETSZ];
	struct __res_state state = {0};
	int n, why;

	if (res_ninit(&state) < 0)
		return -EIO;
	state.retrans = 2;
	state.retry = state.nscount = 1;
	state.options |= RES_IGNTC;
	n = res_nquery(&state, name, ns_c_in, is_v6 ? ns_t_aaaa : ns_t_a, response, sizeof response);
	why = state.res_h_errno;
	res_nclose(&state);
	if (n < 0)
		return why == HOST_NOT_FOUND || why == NO_DATA ? -ENOENT : -EIO;
	return names_read(response, n < NS_PACKETSZ ? (size_t)n : NS_PACKETSZ, is_v6, ret);
}
