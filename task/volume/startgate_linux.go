package volume

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
)

// defaultStopGrace is the engine's grace period for a container that has none of its own.
const defaultStopGrace = 10 * time.Second

// StartGate keeps the writers of a volume from starting again unnoticed after its last round. The Executor and the Agent
// of a node share one StartGate.
type StartGate struct {
	// Resume tells the leader that this node starts a writer of a volume again, so that no final volume replica is trusted
	// any more. It is nil if the node cannot contact the managers.
	Resume func(ctx context.Context, volume string) error

	isClosed atomic.Bool  // The host is shutting down.
	starting atomic.Int32 // the number of containers that the engine is starting
	policies sync.Map     // the stopPolicy of each task's container that has run, by container ID
}

// stopPolicy says how a container wants to be stopped.
type stopPolicy struct {
	signal string // "" means SIGTERM
	grace  time.Duration
}

// enter waits until the engine accepts new requests. Call leave when the start has ended.
//
// An engine that is stopping may still answer on open connections. A container that starts then is never stopped, and
// would write after the last round.
func (g *StartGate) enter(ctx context.Context, engine Engine) (leave func(), _ error) {
	if err := engine.CheckRunning(ctx); err != nil {
		return nil, err
	}
	g.starting.Add(1)
	if g.isClosed.Load() {
		g.starting.Add(-1)
		return nil, errdefs.ErrUnavailable.WithMessage("the host is shutting down")
	}
	return func() { g.starting.Add(-1) }, nil
}

// resume returns nil once the leader no longer assumes that a volume replica has all writes of one of the volumes.
func (g *StartGate) resume(ctx context.Context, engine Engine, names []string) error {
	for _, name := range names {
		found, err := engine.Volume(ctx, name)
		if err == nil {
			err = g.resumeVolume(ctx, local{found, name})
		}
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	return nil
}

func (g *StartGate) resumeVolume(ctx context.Context, v local) error {
	if v.Dir == "" || !exists(v.beside(finalFile)) {
		return nil
	}
	err := error(errdefs.ErrUnavailable)
	if g.Resume != nil {
		err = g.Resume(ctx, v.name)
	}
	if err != nil {
		return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("volume %s may have failed over: %v", v.name, err))
	}
	_ = os.Remove(v.beside(finalFile)) // A file that stays only makes the next start ask again.
	return nil
}

// controls reports whether a container starts only through the gate. The engine may restart any other container.
func (g *StartGate) controls(containerID string) bool {
	_, isTask := g.policies.Load(containerID)
	return isTask
}

// policyOf returns how to stop a container when its engine has exited. Only the policies of tasks are known.
func (g *StartGate) policyOf(containerID string) stopPolicy {
	stored, _ := g.policies.Load(containerID)
	policy, _ := stored.(stopPolicy)
	switch {
	case policy.grace == 0:
		policy.grace = defaultStopGrace
	case policy.grace < 0 || policy.grace > maxStopGrace: // A negative grace period has no end.
		policy.grace = maxStopGrace
	}
	return policy
}
