package images

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
)

// TestPermits checks that a node only gets an image if the leader confirms that the node needs it, and that a
// download survives a leader change.
func TestPermits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answer error
		asked := 0
		p := permits{ask: func(context.Context, Permission) error { asked++; return answer }}
		lost, denied := errors.New("no manager is known"), errdefs.ErrPermissionDenied.WithMessage("no task")
		for i, step := range []struct {
			after  time.Duration
			answer error
			asked  int // the total number of requests to the leader
			is     func(error) bool
		}{
			{0, lost, 1, errdefs.IsUnavailable},
			{0, denied, 2, errdefs.IsPermissionDenied},
			{0, nil, 3, nil},
			{permitFor / 2, lost, 3, nil},
			{permitFor, lost, 4, nil},
			{permitTTLWithoutLeader, lost, 5, errdefs.IsUnavailable},
			{0, nil, 6, nil},
			{permitFor, denied, 7, errdefs.IsPermissionDenied},
			{0, lost, 8, errdefs.IsUnavailable},
		} {
			time.Sleep(step.after)
			answer = step.answer
			err := p.check(t.Context(), Permission{"n1", "sha256:a"})
			if step.is == nil && err != nil || step.is != nil && !step.is(err) || asked != step.asked {
				t.Errorf("step %d: %v, and the leader was asked %d times", i, err, asked)
			}
		}
	})
}

// TestForeignImage checks that a node cannot download an image that none of its tasks uses, even if it knows
// the image's ID.
func TestForeignImage(t *testing.T) {
	c := newCluster(t, newFakeEngine(), newFakeEngine(next))
	c.permit = func(p Permission) error {
		if p.ImageID != next.id() || p.NodeID != "caller" {
			t.Errorf("asked for %+v", p)
		}
		return errdefs.ErrPermissionDenied.WithMessage("it has no task with it")
	}
	f := c.fetcher(0)
	sources, _ := f.sources(t.Context(), want(next))
	if _, err := f.cfg.Open(t.Context(), sources[0], Request{ID: next.id()}); !errdefs.IsPermissionDenied(err) {
		t.Errorf("sent: %v", err)
	}
	if _, err := f.cfg.Describe(t.Context(), sources[0], Request{ID: next.id()}); !errdefs.IsPermissionDenied(err) {
		t.Errorf("described: %v", err)
	}
}
