//go:build linux

package docker

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// testStopDuringCopy checks that a copy whose client does not read blocks neither the inspection nor the stop of its task.
func testStopDuringCopy(t *testing.T, b *bench) {
	w, stopWorker := b.work(t, "")
	s, a := b.state("exec busybox sleep 1000", func(s *swarm.ServiceSpec, _ *api.Task) {
		s.TaskTemplate.ContainerSpec.StopSignal = "SIGKILL"
	})
	w.Set(s)
	b.await(t, a.Task.ID, swarm.TaskStateRunning)
	stopWorker()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	running, err := b.Tools.RunningTask(ctx, a.Task.ID)
	if err != nil {
		t.Fatal(err)
	}
	copying, end := running.BeginCopy(ctx)
	defer end(nil)
	archive, out := io.Pipe()
	defer archive.Close()
	go func() { _ = out.CloseWithError(running.CopyFrom(copying, api.CopyOptions{Path: "/bin"}, out, nil)) }()
	if _, err := archive.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Tasks.Inspect(ctx, running.container.ID); err != nil || copying.Err() != nil {
		t.Fatalf("inspection: %v; copy: %v", err, copying.Err())
	}
	if err := b.Tasks.Stop(ctx, running.container.ID); err != nil {
		t.Fatal(err)
	}
	<-copying.Done()
	if err := context.Cause(copying); !errors.Is(err, errCopyInterrupted) {
		t.Errorf("the copy ended with: %v", err)
	}
	if err := running.CopyTo(ctx, api.CopyOptions{Path: "/", ToTask: true}, strings.NewReader("")); !errors.Is(err, errCopyInterrupted) {
		t.Errorf("a copy to the stopped task ended with: %v", err)
	}
}

func TestHealthCheckDuringCopy(t *testing.T) {
	ended := time.Now()
	for check, want := range map[*container.HealthcheckResult]bool{
		{Start: ended.Add(-time.Second), ExitCode: -1}: true,
		{Start: ended.Add(-time.Second), ExitCode: 1}:  false,
		{Start: ended.Add(time.Second), ExitCode: -1}:  false,
	} {
		log := []*container.HealthcheckResult{check}
		if got := (copyLock{longEnded: ended}).blockedLastCheck(log); got != want {
			t.Errorf("%+v: blocked is %v", check, got)
		}
		if (copyLock{}).blockedLastCheck(log) {
			t.Errorf("%+v counts as blocked without a copy", check)
		}
	}
}

func TestOnlyLongCopiesExplainATimeout(t *testing.T) {
	var locks copyLocks
	in := container.InspectResponse{ContainerJSONBase: &container.ContainerJSONBase{ID: "web"}}
	timedOut := []*container.HealthcheckResult{{Start: time.Now().Add(-time.Minute), ExitCode: -1}}
	for i, step := range []struct {
		took time.Duration
		want bool
	}{{time.Millisecond, false}, {time.Minute, true}, {time.Millisecond, true}} {
		locks.begin(in)
		locks.end(in.ID, step.took)
		if got := locks.get(in.ID).blockedLastCheck(timedOut); got != step.want {
			t.Errorf("copy %d took %s: blocked is %v", i+1, step.took, got)
		}
	}
}

func TestCopyOfRemovedContainerLeavesNoRecord(t *testing.T) {
	var locks copyLocks
	locks.begin(container.InspectResponse{ContainerJSONBase: &container.ContainerJSONBase{ID: "web"}})
	locks.forget("web")
	locks.end("web", time.Minute)
	if len(locks.of) != 0 {
		t.Errorf("remaining records: %v", locks.of)
	}
}
