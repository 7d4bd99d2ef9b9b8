package control

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Precondition makes a request fail if the stack's index (see StackIndex) has changed since the client read it.
type Precondition struct {
	Stack string
	Index uint64
}

type conditionKey struct{}

// requestPrecondition holds the precondition of one request and whether it has been met.
type requestPrecondition struct {
	Precondition
	// Set once the request's first transaction has passed the precondition check. Later transactions skip the
	// check, because the request's own writes change the stack's index.
	met bool
}

// WithPrecondition adds a precondition to the context of a single request.
func WithPrecondition(ctx context.Context, c Precondition) context.Context {
	return context.WithValue(ctx, conditionKey{}, &requestPrecondition{Precondition: c})
}

// Holds returns nil if a precondition is met, and otherwise an error that tells the user what to do.
func (c *Control) Holds(cond Precondition) error { return cond.holds(c.View()) }

func (cond Precondition) holds(v *store.View) error {
	if now := StackIndex(v, cond.Stack); now != cond.Index {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			`the cluster has changed since the plan was made: its index is %d, not %d; run "shoal stack plan" again`, now, cond.Index))
	}
	return nil
}

// transact runs a store transaction. A transaction with a precondition blocks all other transactions of this
// package, because it could not otherwise detect a newly created object, such as another service in the
// stack. Status reports from nodes bypass this lock and may be written in between. That is harmless, because
// they could just as well arrive a moment later.
func (c *Control) transact(ctx context.Context, change func(tx *store.Tx) error) error {
	fn := func(tx *store.Tx) error {
		if err := CheckDeployment(ctx, tx); err != nil {
			return err
		}
		if err := change(tx); err != nil {
			return err
		}
		return c.guard(tx)
	}
	cond, _ := ctx.Value(conditionKey{}).(*requestPrecondition)
	if cond == nil || cond.met {
		c.writes.RLock()
		defer c.writes.RUnlock()
		return c.Store.Update(ctx, fn)
	}
	c.writes.Lock()
	defer c.writes.Unlock()
	err := c.Store.Update(ctx, func(tx *store.Tx) error {
		if err := cond.holds(&tx.View); err != nil {
			return err
		}
		return fn(tx)
	})
	cond.met = err == nil
	return err
}

// StackIndex returns a hash of everything that a stack's deployment plan depends on: the stack's objects, and
// the labels, roles and states of the nodes. The index is not a counter, so it can only be compared for
// equality.
func StackIndex(v *store.View, stack string) uint64 {
	var lines []string
	note := func(labels map[string]string, o api.Object, more ...any) {
		if labels[api.StackLabel] == stack {
			lines = append(lines, fmt.Sprintln(append([]any{o.Kind(), o.GetMeta().ID}, more...)...))
		}
	}
	key := ""
	if cluster := v.Cluster(); cluster != nil {
		key = cluster.JoinTokens.Manager
	}
	for s := range v.Services.All() {
		note(s.Spec.Labels, s, planVersion(s, key))
	}
	for _, t := range []*store.Table[*api.File]{&v.Secrets, &v.Configs} {
		for f := range t.All() {
			note(f.Spec.Labels, f, f.Version)
		}
	}
	for n := range v.Networks.All() {
		note(n.Spec.Labels, n) // networks never change
	}
	for n := range v.Nodes.All() {
		lines = append(lines, fmt.Sprintln(api.KindNode, n.ID, n.Spec.Availability, n.Spec.Role, n.Status.State, n.Spec.Labels))
	}
	slices.Sort(lines)
	h := fnv.New64a()
	for _, line := range lines {
		_, _ = h.Write([]byte(line))
	}
	const digits = 1_000_000_000_000 // short enough to type
	return h.Sum64() % digits
}

// planVersion returns a value that changes whenever a service changes in a way that affects a deployment
// plan. Scaling by the autoscaler does not change the value, and neither does a run of a scheduled job. key is a
// secret, without which a reader could use the index to test guesses of the values in the spec.
func planVersion(s *api.Service, key string) any {
	scaled := s.Spec.Labels[api.AutoscaleLabel] != ""
	if !scaled && s.Schedule == nil {
		return s.Version
	}
	spec := s.Spec
	if scaled {
		spec.Mode.Replicated = nil
	}
	raw, err := json.Marshal(spec)
	if err != nil {
		return s.Version
	}
	return sha256.Sum256(append([]byte(key), raw...))
}
