// SPDX-License-Identifier: Apache-2.0

// VM sets.

package main

import "fmt"

type vmSetHooks struct{ defaultHooks }

func (vmSetHooks) awaitReady(c *client, ch *change) error {
	var failure error
	err := c.await(ch.kind.plural(), ch.name(), func(set *resource) string {
		if set == nil {
			return ""
		}
		switch state := set.Status["state"]; state {
		case "ready", "paused":
		case "refused":
			failure = fmt.Errorf("the change is committed, but a member is refused: %v", set.Status["error"])
		case "halted":
			failure = fmt.Errorf("the update is halted, because a new member failed (kedge vm-set show %s)", set.Name)
		default:
			return fmt.Sprintf("still %v (kedge vm-set show %s)", state, set.Name)
		}
		return ""
	})
	if err != nil {
		return err
	}
	return failure
}
