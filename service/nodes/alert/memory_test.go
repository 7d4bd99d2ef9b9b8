package alert

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
)

func TestTaskKilledForMemory(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 64 << 20}}
		}))
		end := func(why string) {
			task := &api.Task{Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Revision: s.Revision, NodeID: "node1", DesiredState: swarm.TaskStateShutdown}
			task.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: time.Now(), Err: why}
			w.Put(task)
		}
		const killed = "task: non-zero exit (137): OOM killed"
		end("task: non-zero exit (137)")
		w.expect(time.Minute)
		end(killed)
		reason := w.expect(time.Minute, "+memory web")[0].Firing[0].Reason
		if !strings.Contains(reason, "limit of 64MiB") || !strings.Contains(reason, "--limit-memory SIZE web") {
			t.Error(reason)
		}
		end(killed)
		w.expect(killShown / 2)
		w.expect(killShown, "-memory web")

		end(killed)
		w.expect(time.Minute, "+memory web")
		raised := api.Clone(s)
		raised.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 128 << 20}}
		w.Put(raised)
		w.expect(time.Minute, "-memory web")
	})
}

// fakeMemory is a node with 100 MiB of memory. It does not respond while usedMiB is 0.
type fakeMemory struct {
	control.UsageReader
	usedMiB atomic.Uint64
}

func (f *fakeMemory) NodeUsage(context.Context, []string) map[string]api.NodeFigures {
	usage := &api.NodeUsage{Memory: f.usedMiB.Load() << 20, MemorySize: 100 << 20}
	usage.Tasks = []api.TaskSample{{TaskID: "small", Memory: 1 << 20}, {TaskID: "large", Memory: 70 << 20}}
	if usage.Memory == 0 {
		usage = nil
	}
	return map[string]api.NodeFigures{"node1": {Usage: usage}}
}

func TestNodeNearlyOutOfMemory(t *testing.T) {
	inWorld(t, func(w *world) {
		node := &fakeMemory{}
		w.depose()
		w.Usage = node
		w.lead()
		w.task(w.createRouted("shop"), "large", swarm.TaskStateRunning, 0, "")
		node.usedMiB.Store(95)
		w.expect(3 * time.Minute)
		node.usedMiB.Store(89)
		w.expect(time.Hour)
		node.usedMiB.Store(95)
		const want = "95 % of 100MiB are in use; the largest task, of service shop_web, uses 70MiB and has no memory limit: set one (mem_limit"
		if reason := w.expect(7*time.Minute, "+node-memory n1")[0].Firing[0].Reason; !strings.HasPrefix(reason, want) {
			t.Error(reason)
		}
		for _, used := range []uint64{86, 0} {
			node.usedMiB.Store(used)
			w.expect(10 * time.Minute)
		}
		node.usedMiB.Store(80)
		w.expect(2*time.Minute, "-node-memory n1")
	})
}
