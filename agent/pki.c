/* SPDX-License-Identifier: Apache-2.0
 * Connects the certificates and CA keys to the modules that depend on them. */
#include "agent/agent.h"

static void changed_cb(void *ctx)
{
	struct agent *agent = ctx;
	const struct pki_ca *ca = pki_ca(agent->pki);
	const struct buf *keys[STORE_SECRETS_MAX + 2];
	size_t n = 0;

	if (agent->is_witness)
		return;
	while (n < ARRAY_LEN(keys) && (keys[n] = pki_key_at(agent->pki, n)))
		n++;
	consensus_set_keys(agent->consensus, &ca->secret, keys, n);
	cards_take_secret(agent->cards);
	service_ca_changed(agent);
}

int agent_open_pki(struct agent *agent, struct err *e)
{
	const struct pki_config config = {.loop = &agent->loop,
					  .dir = agent->config.dir,
					  .cluster = agent->config.cluster,
					  .ca_path = agent->config.ca,
					  .cert_path = agent->config.cert,
					  .self = agent->config.id,
					  .is_witness = agent->is_witness,
					  .ctx = agent,
					  .changed = changed_cb};

	return pki_open(&config, &agent->pki, e);
}

void agent_attach_pki(struct agent *agent)
{
	pki_attach(agent->pki, &(struct pki_links){agent->store, agent->consensus, agent->node, agent->net});
	changed_cb(agent);
}
