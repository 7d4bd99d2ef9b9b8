package store

import (
	"errors"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// nextVersion stands for a release that adds something which the nodes of this release do not support.
const nextVersion = api.CurrentVersion + 1

// viewWith returns a cluster that has a manager of the next release, and another object.
func viewWith(t *testing.T, other api.Object) *View {
	t.Helper()
	s := New()
	manager := &api.Node{Meta: api.Meta{ID: "first"}, Role: swarm.NodeRoleManager, Features: api.FeaturesOf(nextVersion)}
	if err := s.Update(t.Context(), func(tx *Tx) error { return errors.Join(tx.Put(manager), tx.Put(other)) }); err != nil {
		t.Fatal(err)
	}
	return s.View()
}

func TestClusterVersion(t *testing.T) {
	node := func(role swarm.NodeRole, features []api.Feature) *api.Node {
		n := &api.Node{Meta: api.Meta{ID: "second"}, Role: role, Features: features}
		n.Status.State = swarm.NodeStateDown
		return n
	}
	run := func(m api.Maintenance) *api.Cluster { return &api.Cluster{Meta: api.Meta{ID: "c"}, Maintenance: &m} }
	const (
		worker, manager = swarm.NodeRoleWorker, swarm.NodeRoleManager
		upgrade         = api.MaintenanceUpgrade
		running, failed = api.MaintenanceRunning, api.MaintenanceFailed
		byNode, byRun   = `node second runs an older version of shoal: upgrade it with "shoal swarm upgrade"`, "shoal swarm maintenance"
	)
	tooOld := api.FeaturesOf(api.OldestVersion - 1)
	left := node(worker, api.Features())
	left.Status.Message = api.NodeLeft
	for name, c := range map[string]struct {
		other api.Object
		// refusal is a part of the error if the cluster does not have nextVersion.
		refusal string
	}{
		"an upgraded node":            {node(worker, api.FeaturesOf(nextVersion)), ""},
		"a node of a later release":   {node(worker, api.FeaturesOf(nextVersion+1)), ""},
		"a worker that may return":    {node(worker, api.Features()), byNode},
		"a worker that has left":      {left, ""},
		"a worker that cannot return": {node(worker, tooOld), ""},
		"a manager that is too old":   {node(manager, tooOld), byNode},
		"an upgrade in progress":      {run(api.Maintenance{Kind: upgrade, State: running}), byRun},
		"an upgrade within a version": {run(api.Maintenance{Kind: upgrade, State: running, ClusterVersion: nextVersion}), ""},
		"a failed upgrade":            {run(api.Maintenance{Kind: upgrade, State: failed}), byRun},
	} {
		// What a caller may see must not change the version.
		v := viewWith(t, c.other).Only(func(api.Object) bool { return false })
		err := v.RequireVersion(nextVersion, "this")
		isRefused := errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), c.refusal)
		if c.refusal == "" && err != nil || c.refusal != "" && !isRefused {
			t.Errorf("with %s: %v", name, err)
		}
		if v.ClusterVersion() < api.OldestVersion {
			t.Errorf("with %s, the cluster has version %s", name, v.ClusterVersion())
		}
	}
	for name, m := range map[string]api.Maintenance{
		"a dismissed failure": {Kind: upgrade, State: failed, Canceled: true},
		"a completed upgrade": {Kind: upgrade, State: api.MaintenanceCompleted},
		"a reboot":            {Kind: api.MaintenanceReboot, State: running},
	} {
		m.ClusterVersion = nextVersion
		if got := m.VersionLimit(); got != api.CurrentVersion {
			t.Errorf("%s still decides the version: %s", name, got)
		}
	}
}
