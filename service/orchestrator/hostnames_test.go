package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func (w *world) upgradeN1() {
	w.setNode("n1", func(n *api.Node) { n.Features = api.Features() })
}

func (w *world) editData(change func(*api.Volume)) {
	w.update(func(tx *store.Tx) error {
		vol, _ := tx.Volumes.Get("data")
		vol = api.Clone(vol)
		change(vol)
		return tx.Put(vol)
	})
}

func TestWhichTasksGetAHostname(t *testing.T) {
	inContainer := func(change func(*swarm.ContainerSpec)) option {
		return func(s *swarm.ServiceSpec) { change(s.TaskTemplate.ContainerSpec) }
	}
	socket := mount.Mount{Type: mount.TypeBind, Source: "/var/run/docker.sock", Target: "/engine"}
	for name, c := range map[string]struct {
		change option
		want   bool
	}{
		"writer":        {writes("data", nil), true},
		"no home":       {writes("other", nil), false},
		"reader":        {inContainer(func(c *swarm.ContainerSpec) { c.Mounts[0].ReadOnly = true }), false},
		"own hostname":  {inContainer(func(c *swarm.ContainerSpec) { c.Hostname = "mq" }), false},
		"engine socket": {inContainer(func(c *swarm.ContainerSpec) { c.Mounts = append(c.Mounts, socket) }), false},
		"host network": {func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: api.HostNetwork}}
		}, false},
	} {
		inWorld(t, 1, func(w *world) {
			w.upgradeN1()
			w.homeOnN1("data", nil)
			w.create(2, "v1", writes("data", nil), c.change)
			w.wait(time.Minute)
			tasks := w.tasks(isRunning)
			if a, b := tasks[0].Data().Hostname, tasks[1].Data().Hostname; (a != "") != c.want || c.want && a == b {
				t.Errorf("%s: the replicas have the hostnames %q and %q", name, a, b)
			}
		})
	}
}

func TestHostnameFromBeforeTheUpgradeIsKept(t *testing.T) {
	withOneWriter(t, "", "", func(w *world) {
		old := api.Clone(w.tasks(isRunning)[0])
		old.SetData(api.TaskData{}) // A stored task may have no hostname.
		old.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: "0123456789abcdef"}
		w.update(func(tx *store.Tx) error { return tx.Put(old) })
		w.upgradeN1()
		w.change("v2", writes("data", nil))
		w.wait(time.Minute)
		if got := w.tasks(isRunning)[0].Data().Hostname; got != "0123456789ab" {
			t.Errorf("the new task has the hostname %q", got)
		}
	})
}

func TestRecordedHostname(t *testing.T) {
	for name, c := range map[string]struct {
		entry api.DataHostname
		want  bool
	}{
		"created again":   {api.DataHostname{Service: "web", Slot: 1}, true},
		"scaled down":     {api.DataHostname{Service: "web", Slot: 3, Image: "mq"}, true},
		"renamed":         {api.DataHostname{Service: "gone", Slot: 1, Image: "mq"}, true},
		"another program": {api.DataHostname{Service: "gone", Slot: 1, Image: "backup"}, false},
	} {
		inWorld(t, 1, func(w *world) {
			w.upgradeN1()
			w.homeOnN1("data", nil)
			c.entry.Hostname = "recorded"
			w.editData(func(vol *api.Volume) { vol.Hostnames = []api.DataHostname{c.entry} })
			w.create(1, "mq:4", writes("data", nil))
			w.wait(time.Minute)
			if got := w.tasks(isRunning)[0].Data().Hostname; (got == "recorded") != c.want {
				t.Errorf("%s: the task has the hostname %q", name, got)
			}
		})
	}
}

func TestRestoredDataBringsItsHostname(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.upgradeN1()
		w.homeOnN1("data", nil)
		w.create(1, "mq", writes("data", nil))
		w.wait(time.Minute)
		// The first restore meets a running task, and the second a task that is only prepared.
		for _, hostname := range []string{"first", "second"} {
			op := &api.VolumeOperation{Kind: api.OperationRestore, Phase: api.PhaseStopping, From: "n1", To: "n1"}
			op.Hostnames = []api.DataHostname{{Service: "web", Slot: 1, Hostname: hostname}}
			w.editData(func(vol *api.Volume) { vol.Operation = op })
			w.wait(time.Minute)
		}
		w.editData(func(vol *api.Volume) { vol.Operation = nil })
		w.wait(time.Minute)
		if got := w.tasks(isRunning)[0].Data().Hostname; got != "second" {
			t.Errorf("the task has the hostname %q", got)
		}
	})
}
