// SPDX-License-Identifier: Apache-2.0

// The REST routes for resources.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"kedge/rest"
)

type resource struct {
	Name, Project string
	UID           float64
	Revision      json.Number
	Spec, Status  object
	Health        health
}

// isObjectOf reports whether r exists and is not a later object of the same name. An import has no uid yet, and an
// undeleted VM has a new one.
func (r *resource) isObjectOf(state object) bool {
	return r != nil &&
		(state["uid"] == nil || state["uid"] == r.UID || state["uuid"] != nil && state["uuid"] == r.Status["uuid"])
}

// isDeleting reports whether r only waits for its guest to stop, or for its replicas to be erased.
func (r *resource) isDeleting() bool {
	if r == nil {
		return false
	}
	replicas := as[[]any](r.Status["replicas"])
	for _, replica := range replicas {
		if as[object](replica)["state"] != "leaving" {
			return false
		}
	}
	return len(replicas) > 0 || r.Status["deleting"] == true
}

type applyResult struct {
	Restart bool
	Fields  []struct{ Field string }
	prediction
}

// get returns nil and no error if the object does not exist.
func (c *client) get(plural, name string) (*resource, error) {
	return rest.Get[resource](c.Client, plural, name)
}

// checkAccess returns an error if the credential would not show the object of state even if it existed.
func (c *client) checkAccess(state object) error {
	var status struct{ Hash any }
	var visible struct{ Projects []struct{ Name string } }
	project := as[string](state["project"])
	if project == "" {
		return nil
	} else if err := c.Post("/v1/rpc/project.list", object{}, &visible); err != nil {
		return err
	}
	for _, p := range visible.Projects {
		if p.Name == project {
			return nil
		}
	}
	// Only a role in the whole cluster gets the hash. For such a role, the project is really gone.
	if err := c.Read("/v1/status", &status); err != nil || status.Hash != nil {
		return err
	}
	return fmt.Errorf("the provider's credential has no role in the project '%s'; use one that has", project)
}

func (c *client) list(plural string) ([]*resource, error) {
	return rest.List[resource](c.Client, plural)
}

func (c *client) apply(p *applyParams) (applyResult, error) {
	var response struct {
		Changes []applyResult
		prediction
	}
	err := c.Post("/v1/apply", p, &response)
	if status := rest.StatusOf(err); err != nil && !p.DryRun && (status == 0 || status >= http.StatusInternalServerError) {
		err = fmt.Errorf("%w\n\nThe change may have been applied. If a new object exists, import it", err)
	}
	if err != nil || len(response.Changes) == 0 {
		return applyResult{}, err
	}
	response.Changes[0].prediction = response.prediction
	return response.Changes[0], nil
}

func (c *client) dryRun(p *applyParams) (applyResult, error) {
	dry := *p
	dry.DryRun = true
	return c.apply(&dry)
}

// rehearse is the dry run before a step that cannot be undone. A client that may wait has the images downloaded first.
func (c *client) rehearse(p *applyParams) error {
	dry := *p
	dry.Prefetch = c.WaitTimeout > 0
	_, err := c.dryRun(&dry)
	return err
}

// level returns the cluster feature level.
func (c *client) level() (int, error) {
	var status struct{ Level int }
	err := c.Post("/v1/rpc/status", object{"level_only": true}, &status)
	return status.Level, err
}

// call invokes a method whose only parameter is a name.
func (c *client) call(method, name string) error {
	return c.Post("/v1/rpc/"+method, object{"name": name}, nil)
}

// findRenamed returns nil if the volume no longer exists. Volumes that were created together share their uid.
func (c *client) findRenamed(old *resource) (*resource, error) {
	volumes, err := c.list("volumes")
	for _, volume := range volumes {
		if volume.Status["id"] != nil && volume.Status["id"] == old.Status["id"] {
			return volume, nil
		}
	}
	return nil, err
}

// delete returns once the object is gone, except for replicas on nodes that are down.
func (c *client) delete(plural string, r *resource) error {
	if err := c.Delete(plural, r.Name, r.Revision); err != nil {
		return err
	}
	return c.awaitGone(plural, r)
}

func (c *client) awaitGone(plural string, r *resource) error {
	return c.await(plural, r.Name, func(current *resource) string {
		if current == nil || current.UID != r.UID || c.hasOnlyOfflineReplicas(current) {
			return ""
		}
		return "still being deleted (kedge status)"
	})
}

func (c *client) hasOnlyOfflineReplicas(r *resource) bool {
	var response struct {
		Nodes []struct{ Name, State string }
	}
	replicas := as[[]any](r.Status["replicas"])
	if len(replicas) == 0 || c.Read("/v1/nodes", &response) != nil {
		return false
	}
	for _, node := range response.Nodes {
		for _, replica := range replicas {
			if node.State != "down" && as[object](replica)["node"] == node.Name {
				return false
			}
		}
	}
	return true
}

var errWaitTimeout = errors.New("wait_timeout")

// await polls an object until obstacle, which receives nil if it does not exist, returns "".
func (c *client) await(plural, name string, obstacle func(*resource) string) error {
	deadline := time.Now().Add(c.WaitTimeout)
	var shutdown time.Duration
	for {
		current, err := c.get(plural, name)
		if err != nil {
			return err
		}
		reason := obstacle(current)
		if reason == "" {
			return nil
		}
		if current != nil {
			if d, _ := time.ParseDuration(fmt.Sprint(current.Status["shutdown_timeout_sec"], "s")); d > shutdown {
				shutdown = d
			}
		}
		if time.Now().After(deadline.Add(shutdown)) {
			return fmt.Errorf("the change is committed, but after %v (%w), '%s' is %s", c.WaitTimeout, errWaitTimeout,
				name, reason)
		}
		if !c.Pause() {
			return errors.New("interrupted while waiting; the change is committed")
		}
	}
}
