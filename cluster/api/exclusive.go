package api

import (
	"cmp"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// These are the labels of an exclusive service, which runs at most one task at any moment.
const (
	ExclusiveLabel = SettingPrefix + "exclusive"
	LeaseLabel     = ExclusiveLabel + ".lease"
)

// These are the default, minimum and maximum duration of an exclusive task's lease. A lease shorter than the
// minimum would expire during a leader election.
const (
	DefaultLease = 10 * time.Second
	minLease     = 2 * time.Second
	maxLease     = time.Hour
)

// NeedsLease reports whether the tasks of a spec are fenced: they run only while their node renews a lease. That applies
// to an exclusive spec, and to a spec that writes a highly available volume. The leader and the node both ask this of
// a task's revision, so every release must give the same answer.
func NeedsLease(spec *swarm.ServiceSpec) bool {
	return HasExclusiveLabel(spec) || HAVolume(spec) != ""
}

// ExclusiveCause names the label because of which a spec needs a lease, for messages.
func ExclusiveCause(spec *swarm.ServiceSpec) string {
	if volume := HAVolume(spec); volume != "" {
		return HALabel + " on volume " + volume
	}
	return ExclusiveLabel
}

// HasExclusiveLabel reports whether at most one task of a spec may run at any moment, including one-off tasks.
func HasExclusiveLabel(spec *swarm.ServiceSpec) bool {
	value, ok := spec.Labels[ExclusiveLabel]
	if !ok {
		return false
	}
	on, _ := parse.Bool(value) // The label was validated when the service was stored.
	return on
}

func readLease(v string, s *Settings) (err error) {
	s.Lease, err = settingDuration(v)
	if err == nil && (s.Lease < minLease || s.Lease > maxLease) {
		err = fmt.Errorf("%s is out of range", v)
	}
	return err
}

// LeaseTerms holds the deadlines of the lease that allows a task to run; see NeedsLease.
// The node and the leader each compute the deadlines independently from the task's revision.
// A later release may therefore stop and kill the container earlier (Stop, Kill) and let another task start
// later (Free), but never the reverse.
//
// The node measures from the time when it requested its last successful renewal. The leader measures from the
// time when it granted the renewal, which is later.
type LeaseTerms struct {
	Renew time.Duration // Renew is when the node requests the next renewal of the lease.
	Stop  time.Duration // Stop is when the container gets its stop signal.
	Kill  time.Duration // Kill is when the container is killed.
	Free  time.Duration // Free is when the leader allows another task to run.
}

const (
	// clockDrift allows for the leader's clock running faster than the node's clock by up to 1/clockDrift,
	// that is, one tenth. chrony changes a clock's rate by up to one twelfth while it corrects the time.
	clockDrift = 10
	// killTime is how long a node has to kill a container.
	killTime = time.Second
)

// LeaseTermsOf returns the lease deadlines for the tasks of a revision's spec.
func LeaseTermsOf(spec *swarm.ServiceSpec) LeaseTerms {
	lease := cmp.Or(SelectSettings(spec.Labels, func(s Setting) bool { return s.Label == LeaseLabel }).Lease, DefaultLease)
	grace := lease / 4
	if c := spec.TaskTemplate.ContainerSpec; c != nil && c.StopGracePeriod != nil {
		grace = min(grace, *c.StopGracePeriod)
	}
	t := LeaseTerms{Renew: lease / 5}
	// Add the renewal interval, because the node may lose contact with the managers just before a renewal.
	t.Stop = t.Renew + lease
	t.Kill = t.Stop + grace
	t.Free = t.Kill + t.Kill/clockDrift + killTime
	return t
}
