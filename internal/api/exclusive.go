package api

import (
	"cmp"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Labels of a service of which at most one task runs at any moment.
const (
	ExclusiveLabel = SettingPrefix + "exclusive"
	LeaseLabel     = ExclusiveLabel + ".lease"
)

// Lengths of a lease. A shorter one would not outlast an election.
const (
	DefaultLease = 10 * time.Second
	minLease     = 2 * time.Second
	maxLease     = time.Hour
)

// Exclusive reports whether at most one task of a spec may run at any moment. A task is
// exclusive if the spec of its revision is.
func Exclusive(spec *swarm.ServiceSpec) bool {
	value, ok := spec.Labels[ExclusiveLabel]
	if !ok {
		return false
	}
	on, _ := settingBool(value) // validated when it was stored
	return on
}

func readLease(v string, s *Settings) (err error) {
	s.Lease, err = settingDuration(v)
	if err == nil && (s.Lease < minLease || s.Lease > maxLease) {
		err = fmt.Errorf("%s is out of range", v)
	}
	return err
}

// LeaseTerms are the times of an exclusive task's lease. Node and leader each compute them from the
// task's revision, so a later release may make Stop and Kill earlier and Free later, but never the
// reverse.
//
// The node counts from when it asked for the last renewal that it got, and the leader from when
// it gave one, which is later.
type LeaseTerms struct {
	Renew time.Duration // the node asks for the next renewal
	Stop  time.Duration // the container gets its stop signal
	Kill  time.Duration // it is killed
	Free  time.Duration // the leader lets another task run
}

const (
	// clockDrift is the inverse of how much faster the leader's clock may run than the node's: a
	// tenth. chrony changes a clock's rate by up to a twelfth while it corrects the time.
	clockDrift = 10
	// killTime is how long a node has to kill a container.
	killTime = time.Second
)

// LeaseTermsOf returns the terms for the tasks of a revision's spec.
func LeaseTermsOf(spec *swarm.ServiceSpec) LeaseTerms {
	lease := cmp.Or(SelectSettings(spec.Labels, func(s Setting) bool { return s.Label == LeaseLabel }).Lease, DefaultLease)
	grace := lease / 4
	if c := spec.TaskTemplate.ContainerSpec; c != nil && c.StopGracePeriod != nil {
		grace = min(grace, *c.StopGracePeriod)
	}
	t := LeaseTerms{Renew: lease / 5}
	t.Stop = t.Renew + lease // the managers may be lost just before a renewal
	t.Kill = t.Stop + grace
	t.Free = t.Kill + t.Kill/clockDrift + killTime
	return t
}
