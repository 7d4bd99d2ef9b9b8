package clusterapi_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// retirementWorld has the manager node1, and the workers node2 and node3. The tests take node2 away.
type retirementWorld struct{ *controltest.World }

func newRetirementWorld(t *testing.T) retirementWorld {
	w := retirementWorld{controltest.New(t)}
	for _, id := range []string{"node2", "node3"} {
		w.Put(&api.Node{
			Meta:        api.Meta{ID: id},
			Role:        swarm.NodeRoleWorker,
			Spec:        swarm.NodeSpec{Role: swarm.NodeRoleWorker, Availability: swarm.NodeAvailabilityActive},
			Description: swarm.NodeDescription{Hostname: id},
		})
		w.Upgraded(id, true)
	}
	w.Upgraded("node1", true)
	w.Volumes = measuredNodes{}
	return w
}

// measuredNodes gives the same answers to each query about volumes.
type measuredNodes struct {
	control.VolumeNodes
	answers api.VolumeAnswers
}

func (m measuredNodes) InspectVolumes(context.Context, []string, bool, ...string) api.VolumeAnswers {
	return m.answers
}

func (w retirementWorld) edit(id string, change func(*api.Node)) {
	n, _ := w.View().Nodes.Get(id)
	n = api.Clone(n)
	change(n)
	w.Put(n)
}

func (w retirementWorld) setDown(id string) {
	w.edit(id, func(n *api.Node) { n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown}, time.Now()) })
}

func (w retirementWorld) drain(id string) {
	w.edit(id, func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
}

func (w retirementWorld) retire(request api.RetireRequest) error {
	_, err := clusterapi.RetireNode(w.T.Context(), w.Control, "node2", request)
	return err
}

// putVolume stores the volume "data" with two wanted copies, and complete replicas on some nodes.
func (w retirementWorld) putVolume(home string, replicas ...string) *api.Volume {
	vol := &api.Volume{Meta: api.Meta{ID: "data"}, Name: "data", Home: home, Created: true, Labels: map[string]string{api.CopiesLabel: "2"}}
	for _, id := range replicas {
		vol.Copies = append(vol.Copies, api.VolumeCopy{NodeID: id, At: time.Now()})
	}
	w.Put(vol)
	return vol
}

func TestLastCopiesNeedForce(t *testing.T) {
	hostPath := func(content api.PathContent) func(retirementWorld) {
		return func(w retirementWorld) {
			w.Put(&api.Volume{Meta: api.Meta{ID: "p"}, Name: "p", Type: api.DataHostPath, HostPath: "/srv/a", Home: "node2", Content: content})
		}
	}
	// leave and removal are what the refusals name, or "" if the step is allowed.
	for name, tt := range map[string]struct {
		prepare        func(retirementWorld)
		leave, removal string
	}{
		"a volume":                {func(w retirementWorld) { w.putVolume("node2") }, "volume data", "volume data"},
		"a volume with a replica": {func(w retirementWorld) { w.putVolume("node2", "node3") }, "volume data", ""},
		"a volume with a replica from before a restore": {func(w retirementWorld) {
			copies := []api.VolumeCopy{{NodeID: "node3", At: time.Now(), Superseded: true}}
			w.Put(&api.Volume{Meta: api.Meta{ID: "data"}, Name: "data", Home: "node2", Created: true, Copies: copies})
		}, "volume data", "volume data"},
		"a replica": {func(w retirementWorld) { w.putVolume("node3", "node2") }, "", ""},
		"the replica of a lost home node": {func(w retirementWorld) {
			w.putVolume("node3", "node2")
			w.setDown("node3")
		}, "the replica of volume data", "the replica of volume data"},
		"a host path":            {hostPath(api.PathContent{}), "host path /srv/a", "host path /srv/a"},
		"an unwritten host path": {hostPath(api.PathContent{Digest: "same"}), "", ""},
		"written project files": {func(w retirementWorld) {
			w.Put(&api.Volume{Meta: api.Meta{ID: "f"}, Name: "conf.files-1", Type: api.DataProjectFiles, Home: "node2", Created: true})
		}, "volume conf.files-1", "volume conf.files-1"},
		"set-aside data": {func(w retirementWorld) {
			former := []api.FormerHome{{NodeID: "node2", Aside: "data.until-1"}}
			w.Put(&api.Volume{Meta: api.Meta{ID: "data"}, Name: "data", Home: "node3", Created: true, Former: former})
		}, "the set-aside data data.until-1", "the set-aside data data.until-1"},
		"a restore point": {func(w retirementWorld) {
			parts := []api.PointVolume{{Name: "data", NodeID: "node2"}}
			w.Put(&api.RestorePoint{Meta: api.Meta{ID: "p"}, Stack: "shop", Release: 4, Deployment: "d", State: api.PointComplete, Volumes: parts})
		}, "the restore point of release 4", "the restore point of release 4"},
		"an image": {func(w retirementWorld) {
			w.HeldImages = func(*api.Node) []api.HeldData { return []api.HeldData{{Description: "image web", IsLastCopy: true}} }
		}, "image web", "image web"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newRetirementWorld(t)
			tt.prepare(w)
			check := func(err error, want string) {
				t.Helper()
				if want != "" {
					controltest.WantError(t, err, errdefs.IsFailedPrecondition, "has the last copy of "+want)
				} else if err != nil {
					t.Error(err)
				}
			}
			check(clusterapi.CheckLeave(w.Control, "node2"), tt.leave)
			w.setDown("node2")
			check(clusterapi.RemoveNode(t.Context(), w.Control, "node2", false), tt.removal)
			if tt.removal != "" {
				check(clusterapi.RemoveNode(t.Context(), w.Control, "node2", true), "")
			}
		})
	}
}

func TestRetirementNeedsRoomForReplicas(t *testing.T) {
	w := newRetirementWorld(t)
	w.putVolume("node1", "node2")
	home := api.NodeVolumes{Volumes: map[string]api.VolumeFacts{"data": {Exists: true, Bytes: new(uint64(100))}}}
	w.Volumes = measuredNodes{answers: api.VolumeAnswers{"node1": home, "node3": {Free: 99}}}
	controltest.WantError(t, w.retire(api.RetireRequest{DryRun: true}), errdefs.IsFailedPrecondition, "no other node can take it")
	w.Volumes = measuredNodes{answers: api.VolumeAnswers{"node1": home, "node3": {Free: 100}}}
	if err := w.retire(api.RetireRequest{DryRun: true}); err != nil {
		t.Fatal(err)
	}
}

func TestRetirementWaitsForReplicas(t *testing.T) {
	w := newRetirementWorld(t)
	w.putVolume("node1", "node2")
	if err := w.retire(api.RetireRequest{DryRun: true}); err != nil {
		t.Fatal(err)
	}
	w.drain("node2")
	controltest.WantError(t, w.retire(api.RetireRequest{Force: true}), errdefs.IsFailedPrecondition, "has not moved yet:\n  the replica of volume data")

	w.drain("node3")
	controltest.WantError(t, w.retire(api.RetireRequest{DryRun: true}), errdefs.IsFailedPrecondition, "the replica of volume data: no other node can take it")
	if n, _ := w.View().Nodes.Get("node2"); n.Retiring {
		t.Fatal("a refused request has changed the node")
	}
	if err := w.retire(api.RetireRequest{Force: true}); err != nil {
		t.Fatal(err)
	}
	n, _ := w.View().Nodes.Get("node2")
	if !n.Retiring {
		t.Fatal("the node is not told to leave")
	}
	active := swarm.NodeSpec{Availability: swarm.NodeAvailabilityActive}
	if err := clusterapi.UpdateNode(t.Context(), w.Control, n.ID, n.Version, active); err != nil {
		t.Fatal(err)
	}
	if n, _ := w.View().Nodes.Get("node2"); n.Retiring {
		t.Error("an active node is still told to leave")
	}
}

func TestRetirementRefusals(t *testing.T) {
	w := newRetirementWorld(t)
	controltest.WantError(t, w.retire(api.RetireRequest{}), errdefs.IsFailedPrecondition, "is not drained")
	_, err := clusterapi.RetireNode(t.Context(), w.Control, "node1", api.RetireRequest{DryRun: true, Force: true})
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "last manager")

	s := w.Create(controltest.Spec("pinned", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==node2"}}
	}))
	w.Put(&api.Task{
		Meta:         api.Meta{ID: "task"},
		ServiceID:    s.ID,
		Revision:     s.Revision,
		Slot:         1,
		NodeID:       "node2",
		DesiredState: swarm.TaskStateRunning,
		Status:       swarm.TaskStatus{State: swarm.TaskStateRunning},
	})
	controltest.WantError(t, w.retire(api.RetireRequest{DryRun: true}), errdefs.IsFailedPrecondition, "cannot run on another node:\n  service pinned")
	if err := w.retire(api.RetireRequest{DryRun: true, Force: true}); err != nil {
		t.Error(err)
	}
}

func TestRetiredNodeIsRemovedOnceItHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRetirementWorld(t)
		ctx, cancel := context.WithCancel(t.Context())
		var leading sync.WaitGroup
		defer leading.Wait()
		defer cancel()
		leading.Go(func() { _ = clusterapi.RemoveRetiredNodes(ctx, w.Control) })
		hasNodesAfter := func(d time.Duration, want int) {
			t.Helper()
			time.Sleep(d)
			if got := w.View().Nodes.Len(); got != want {
				t.Fatalf("the cluster has %d nodes, want %d", got, want)
			}
		}
		for _, id := range []string{"node2", "node3"} {
			w.edit(id, func(n *api.Node) { n.Retiring = true })
		}
		hasNodesAfter(time.Minute, 3)
		if err := clusterapi.LeaveNode(ctx, w.Control, "node2"); err != nil {
			t.Fatal(err)
		}
		w.setDown("node3")
		hasNodesAfter(10*time.Second, 2)
		hasNodesAfter(time.Minute, 1)
	})
}
