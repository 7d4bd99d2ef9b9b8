package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func named(kind, value string) swarm.GenericResource {
	return swarm.GenericResource{NamedResourceSpec: &swarm.NamedGenericResource{Kind: kind, Value: value}}
}

func discrete(kind string, value int64) swarm.GenericResource {
	return swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: kind, Value: value}}
}

// reserving returns a revision that reserves generic resources.
func reserving(list ...swarm.GenericResource) *api.Revision {
	r := &api.Revision{ServiceID: "web"}
	r.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{GenericResources: list}}
	return r
}

func show(list []swarm.GenericResource) string {
	var out []string
	for _, r := range list {
		if n := r.NamedResourceSpec; n != nil {
			out = append(out, n.Kind+"="+n.Value)
		} else {
			out = append(out, fmt.Sprintf("%s=%d", r.DiscreteResourceSpec.Kind, r.DiscreteResourceSpec.Value))
		}
	}
	return strings.Join(out, " ")
}

// TestGenericResources checks that named generic resources are assigned individually, that discrete generic
// resources are counted, and that both kinds are released again.
func TestGenericResources(t *testing.T) {
	n := testNode("n1", gib, nil)
	n.Description.Resources.GenericResources = []swarm.GenericResource{named("gpu", "b"), named("gpu", "a"), named("gpu", "c"), discrete("ssd", 3)}
	s := New()
	s.SetNode(testNode("n0", gib, nil)) // This node has no generic resources, and is less busy.
	s.SetNode(n)
	rev := reserving(discrete("gpu", 1), discrete("ssd", 1), discrete("gpu", 1))
	place := func(i int) (*api.Task, error) {
		q, err := NewRequest(rev)
		if err != nil {
			t.Fatal(err)
		}
		task := testTask(i)
		task.ServiceID = "web"
		task.NodeID, task.Generic, err = s.Pass(q).Place(task)
		return task, err
	}
	first, err := place(1)
	if err != nil || first.NodeID != "n1" || show(first.Generic) != "gpu=a gpu=b ssd=1" {
		t.Fatalf("on %s: %s, %v", first.NodeID, show(first.Generic), err)
	}
	if _, err := place(2); err == nil || err.Error() != "no suitable node (insufficient gpu on 2 nodes: at most 1 free, 2 reserved by the service)" {
		t.Fatalf("the second: %v", err)
	}
	// A new leader restores the same state from the store.
	again := New()
	again.SetNode(n)
	again.SetTask(first, rev)
	if names, _ := again.nodes["n1"].free("gpu"); len(names) != 1 || names[0] != "c" {
		t.Errorf("free after reading: %v", names)
	}
	s.RemoveTask(first.ID)
	if second, err := place(3); err != nil || show(second.Generic) != "gpu=a gpu=b ssd=1" {
		t.Errorf("after the first has gone: %s, %v", show(second.Generic), err)
	}
}

// TestPlugins checks that a task is placed on a node that has the drivers that the task needs.
func TestPlugins(t *testing.T) {
	plain, rich, silent := testNode("plain", gib, nil), testNode("rich", gib, nil), testNode("silent", gib, nil)
	for _, n := range []*api.Node{plain, rich, silent} {
		n.Features = api.Features()
	}
	plugin := func(typ, name string) swarm.PluginDescription { return swarm.PluginDescription{Type: typ, Name: name} }
	plain.Description.Engine.Plugins = []swarm.PluginDescription{plugin("Volume", "local"), plugin("Log", "json-file")}
	rich.Description.Engine.Plugins = []swarm.PluginDescription{plugin("Volume", "local"), plugin("Volume", "nfs:latest"), plugin("Log", "json-file"), plugin("Log", "gelf"), plugin(api.RuntimePlugin, "runsc")}
	s := New()
	s.SetNode(plain)
	s.SetNode(rich)
	for _, tt := range []struct {
		volume, log, runtime, want string
	}{
		{"local", "json-file", "runc", ""},
		{"", "none", "", ""},
		{"nfs", "", "", "plain: missing plugin: volume driver nfs"},
		{"", "gelf", "", "plain: missing plugin: log driver gelf"},
		{"ceph", "", "", "plain: missing plugin: volume driver ceph; rich: missing plugin: volume driver ceph"},
		{"", "", "runsc", "plain: missing runtime: runsc"},
		{"", "", "kata", "plain: missing runtime: kata; rich: missing runtime: kata"},
	} {
		r := &api.Revision{ServiceID: "web"}
		if tt.runtime != "" {
			r.Spec.Labels = map[string]string{api.RuntimeLabel: tt.runtime}
		}
		r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{
			Type: mount.TypeVolume, VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: tt.volume}},
		}}}
		r.Spec.TaskTemplate.LogDriver = &swarm.Driver{Name: tt.log}
		q, err := NewRequest(r)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, v := range s.Explain(q) {
			if v.Why != "" {
				got = append(got, v.NodeID+": "+v.Why)
			}
		}
		if strings.Join(got, "; ") != tt.want {
			t.Errorf("volume %q, log %q: %v, want %s", tt.volume, tt.log, got, tt.want)
		}
		one := New()
		one.SetNode(silent)
		if v := one.Explain(q); (v[0].Why != "") != !api.CommonRuntime(tt.runtime) {
			t.Errorf("runtime %q, an engine that names no plugins: %s", tt.runtime, v[0].Why)
		}
	}
}

// TestExplain checks that the scheduler's reason for rejecting each node has the same wording as in the
// summary for all nodes.
func TestExplain(t *testing.T) {
	s := New()
	small, drain, down := testNode("small", 64<<20, nil), testNode("drain", gib, nil), testNode("down", gib, nil)
	drain.Spec.Availability = swarm.NodeAvailabilityDrain
	down.Status.State = swarm.NodeStateDown
	dead := api.Clone(down)
	dead.ID, dead.Status.Message = "dead", "no heartbeat for 2s"
	for _, n := range []*api.Node{small, drain, down, dead, testNode("good", gib, nil)} {
		s.SetNode(n)
	}
	got := map[string]string{}
	for _, v := range s.Explain(Request{ServiceID: "web", Memory: 128 << 20}) {
		got[v.NodeID] = v.Why
	}
	want := map[string]string{
		"small": "insufficient memory: 64MiB free, 128MiB reserved by the service",
		"drain": "drained", "down": "not ready", "dead": "not ready: no heartbeat for 2s", "good": "",
	}
	for id, why := range want {
		if got[id] != why {
			t.Errorf("%s: %q, want %q", id, got[id], why)
		}
	}
}
