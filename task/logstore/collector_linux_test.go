package logstore

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
)

// slowEngine has an exited container whose log is so large that finding a time in it takes longer than a turn.
type slowEngine struct {
	*rig
	requests int
}

func (e *slowEngine) DescribeLog(ctx context.Context, id string) (Container, error) {
	c, err := e.rig.DescribeLog(ctx, id)
	c.Running, c.Follow = false, true
	return c, err
}

func (e *slowEngine) ContainerLog(ctx context.Context, id string, since time.Time, follow bool) (io.ReadCloser, error) {
	e.requests++
	if !notify.Sleep(ctx, 3*turnTimeout) {
		return nil, ctx.Err()
	}
	return e.rig.ContainerLog(ctx, id, since, follow)
}

func TestLargeLogIsNotReadInALoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		engine := &slowEngine{rig: r}
		r.stream, r.collector.engine = &bytes.Buffer{}, engine
		r.print("web.1", "1\n")
		r.collector.saw("web.1", task.Exited)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r.must(r.collector.Run(ctx))
		r.expect(everything, "1\n")
		if engine.requests != 2 {
			t.Errorf("the engine got %d requests, want one that times out and one that completes", engine.requests)
		}
	})
}
