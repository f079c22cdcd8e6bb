// SPDX-License-Identifier: Apache-2.0

// Waits until an object of any kind is in effect and healthy (docs/guides/changes.md).

package main

import (
	"errors"
	"fmt"
)

type health struct{ State, Reason, Needs string }

func (ch *change) awaitHealth(c *client) error {
	var last health
	err := c.await(ch.kind.plural(), ch.name(), func(r *resource) string {
		if last = (health{State: "ready"}); r != nil {
			last = r.Health
		}
		if last.State == "ready" || last.Needs != "" {
			return ""
		}
		return fmt.Sprintf("still %s: %s", last.State, last.Reason)
	})
	// A rollout can take days, and an error would taint it.
	if ch.kind.name == "fleet-rollout" && errors.Is(err, errWaitTimeout) {
		err = nil
	}
	switch {
	case err != nil, last.State == "ready", last.Needs == "restart": // submit has warned of that
	case last.Needs == "repair":
		err = fmt.Errorf("the change is committed, but has failed: %s", last.Reason)
	default:
		ch.warn("Not ready", "%s '%s': %s", ch.kind.name, ch.name(), last.Reason)
	}
	return err
}
