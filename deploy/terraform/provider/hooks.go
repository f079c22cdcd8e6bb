// SPDX-License-Identifier: Apache-2.0

// Behaviour of single kinds that the JSON Schema does not describe. Most kinds have none.

package main

type hooks interface {
	amendSchema(state *field)
	// amendPlan also runs for a deletion, where ch.planned is nil.
	amendPlan(ch *change)
	// amendActual converts what the cluster reports to the form that state uses.
	amendActual(actual, state object, current *resource)
	// amendDocument completes the document for state. current is nil for a creation.
	amendDocument(p *applyParams, state object, current *resource)
	// addResults sets the read-only attributes of state. prior is the state before.
	addResults(state, prior object, current *resource)
	apply(c *client, ch *change, p *applyParams) (applyResult, error)
	// awaitReady waits until dependent resources can use the object.
	awaitReady(c *client, ch *change) error
	delete(c *client, ch *change, current *resource) error
}

func hooksFor(kind string) hooks {
	switch kind {
	case "vm":
		return vmHooks{}
	case "vm-set":
		return vmSetHooks{}
	case "volume":
		return volumeHooks{}
	case "web-server":
		return webServerHooks{}
	}
	return defaultHooks{}
}

type defaultHooks struct{}

func (defaultHooks) amendSchema(*field)                            {}
func (defaultHooks) amendPlan(*change)                             {}
func (defaultHooks) amendActual(_, _ object, _ *resource)          {}
func (defaultHooks) amendDocument(*applyParams, object, *resource) {}
func (defaultHooks) addResults(_, _ object, _ *resource)           {}
func (defaultHooks) awaitReady(*client, *change) error             { return nil }

func (defaultHooks) apply(c *client, _ *change, p *applyParams) (applyResult, error) {
	return c.apply(p)
}

func (defaultHooks) delete(c *client, ch *change, current *resource) error {
	return c.delete(ch.kind.plural(), current)
}

type webServerHooks struct{ defaultHooks }

// A key that was set outside Terraform is removed with its certificate.
func (webServerHooks) amendDocument(p *applyParams, state object, _ *resource) {
	if state["certificate"] == nil && state["private_key"] == nil {
		delete(p.Documents[0], "private-key")
	}
}
