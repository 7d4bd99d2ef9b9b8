package logstore

import (
	"bytes"
	"context"
	"io"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/logstream"
)

func (r *rig) Logs(context.Context, string, api.LogOptions) (io.ReadCloser, bool, error) {
	var log bytes.Buffer
	err := logstream.WriteEngine(&log, false, logstream.Stdout, []byte(r.clock.Format(logstream.TimeLayout)+" from the engine\n"))
	return io.NopCloser(&log), false, err
}

func TestLastLines(t *testing.T) {
	r := newRig(t)
	r.collector.Set(&api.NodeState{Tasks: map[string]*api.Assignment{"web.1": {Task: &api.Task{}, Revision: &api.Revision{}}}})
	expect := func(count int, last string) {
		t.Helper()
		failed := swarm.TaskStatus{State: swarm.TaskStateFailed, ContainerStatus: &swarm.ContainerStatus{ContainerID: "web.1"}}
		var got []api.LogLine
		report := r.collector.WithLastLines(func(reports []api.TaskReport) { got = reports[0].LastLines })
		report([]api.TaskReport{{TaskID: "web.1", Status: failed}})
		if len(got) != count || got[count-1].Text != last {
			t.Errorf("got %v, want %d lines that end with %q", got, count, last)
		}
	}
	expect(1, "from the engine")
	r.print("web.1", "starting\n")
	r.read(everything)
	r.print("web.1", "panic\n")
	expect(2, "panic")
	r.rotate("web.1")
	r.print("web.1", "too few\n")
	expect(1, "from the engine")
	r.print("web.1", append(slices.Repeat([]string{"noise\n"}, 3000), "fatal\n")...)
	expect(api.MaxLastLines, "fatal")
}
