// SPDX-License-Identifier: Apache-2.0

// Elects one controller by a Lease. The leader renews it in the goroutine of its passes, so one that hangs is replaced.

package main

import (
	"errors"
	"fmt"
	"log"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	leaseDuration = 15 * time.Second
	renewInterval = 3 * time.Second // a standby also looks at the Lease this often
)

var errStandby = errors.New("another controller is the leader")

type election struct {
	kube     *kube
	identity string
	lease    *metadata // as this controller has last read or written it
	seenAt   time.Time // when it first saw that version; the clocks of other machines are not trusted
	isLeader bool
	// The roles of 0.11.0 lack the Lease. Until they are updated, only the first controller's machine may act.
	isForbidden bool
}

func (e *election) spec() coordinationv1.LeaseSpec {
	return coordinationv1.LeaseSpec{HolderIdentity: &e.identity, RenewTime: new(metav1.NowMicro()),
		LeaseDurationSeconds: new(int32(leaseDuration.Seconds()))}
}

// acquire is called only between passes, so everything that a pass has read is from its own term.
func (e *election) acquire() error {
	if e.isLeader && e.keepAlive() == nil {
		return nil
	}
	var current coordinationv1.Lease
	err := e.kube.get(e.lease, &current)
	if e.isForbidden = hasReason(err, metav1.StatusReasonForbidden); e.isForbidden {
		return nil
	} else if hasReason(err, metav1.StatusReasonNotFound) {
		err = e.kube.create(kindLease, e.lease.Namespace,
			coordinationv1.Lease{ObjectMeta: *singleton(kindLease).ObjectMeta, Spec: e.spec()}, &current)
	}
	if err == nil {
		err = e.claim(&current)
	}
	if hasReason(err, metav1.StatusReasonConflict, metav1.StatusReasonAlreadyExists) {
		return errStandby
	}
	return err
}

func (e *election) claim(current *coordinationv1.Lease) error {
	if current.ResourceVersion != e.lease.ResourceVersion {
		e.lease.ResourceVersion, e.seenAt = current.ResourceVersion, time.Now()
	}
	holder := valueOf(current.Spec.HolderIdentity)
	if holder != "" && holder != e.identity && time.Since(e.seenAt) < leaseDuration {
		return errStandby
	} else if holder != "" && holder != e.identity {
		log.Printf("the leader %s has not renewed its Lease; taking over", holder)
	}
	return e.write()
}

func (e *election) write() error {
	err := e.kube.patch(e.lease, object{"spec": e.spec()})
	if e.isLeader = err == nil; e.isLeader {
		e.seenAt = time.Now()
	}
	return err
}

// confirm precedes each change in Kedge. It asks Kubernetes, because the clock of a paused VM may have stopped.
func (e *election) confirm() error {
	if e.isForbidden {
		return nil
	} else if !e.isLeader {
		return errStandby
	} else if err := e.write(); hasReason(err, metav1.StatusReasonConflict) {
		return errStandby
	} else if err != nil {
		return fmt.Errorf("cannot renew the Lease: %v", err) // not wrapped: it says nothing about the step's object
	}
	return nil
}

func (e *election) keepAlive() error {
	if e.isLeader && time.Since(e.seenAt) < renewInterval {
		return nil
	}
	return e.confirm()
}

// resign lets a standby take over without waiting for the Lease to expire.
func (e *election) resign() {
	if e.isLeader {
		e.isLeader = false
		_ = e.kube.patch(e.lease, object{"spec": object{"holderIdentity": nil}}) // otherwise it expires
	}
}
