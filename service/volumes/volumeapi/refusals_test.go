package volumeapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// A request is a volume operation, and an obstacle is a condition that may cause the request to be refused.
// In these tests, the service db has the volume "data" on n1.
type (
	request  func(*world) error
	obstacle func(*world)
)

func move(node string, names ...string) request {
	return func(w *world) error {
		_, err := volumeapi.Move(w.T.Context(), w.Control, api.VolumeMove{Names: names, Node: node})
		return err
	}
}

func failOver(node string, names ...string) request {
	return func(w *world) error {
		_, err := volumeapi.FailOver(w.T.Context(), w.Control, api.VolumeMove{Names: names, Node: node})
		return err
	}
}

func update(name string, c api.VolumeChange) request {
	return func(w *world) error { return volumeapi.Update(w.T.Context(), w.Control, name, c) }
}

func label(name, value string) request {
	return update("data", api.VolumeChange{AddLabels: map[string]string{name: value}})
}

func backupRequest(changes ...func(*api.BackupRequest)) api.BackupRequest {
	r := api.BackupRequest{BackupPlan: api.BackupPlan{Target: api.BackupTarget{URL: "/backups"}, Passphrase: secret.New("long enough")}}
	for _, change := range changes {
		change(&r)
	}
	return r
}

func backUp(changes ...func(*api.BackupRequest)) request {
	return func(w *world) error {
		_, err := volumeapi.BackUp(w.T.Context(), w.Control, "data", backupRequest(changes...))
		return err
	}
}

func restore(name, node string, force bool) request {
	return func(w *world) error {
		_, err := volumeapi.Restore(w.T.Context(), w.Control, name, backupRequest(func(r *api.BackupRequest) { r.Node, r.Force = node, force }))
		return err
	}
}

func listBackups(w *world) error {
	_, err := volumeapi.Backups(w.T.Context(), w.Control, "data", backupRequest())
	return err
}

func cancel(w *world) error { return volumeapi.Cancel(w.T.Context(), w.Control, "data") }
func remove(w *world) error { return volumeapi.Remove(w.T.Context(), w.Control, "data", true) }
func forget(w *world) error { return volumeapi.Forget(w.T.Context(), w.Control, "data", false) }

func node(id string, change func(*api.Node)) obstacle {
	return func(w *world) { w.editNode(id, change) }
}

func volume(change func(*api.Volume)) obstacle {
	return func(w *world) { w.editVolume("data", change) }
}

func finds(id string, f api.VolumeFacts) obstacle {
	return func(w *world) { w.answers[id].Volumes["data"] = f }
}

func service(name string, options ...option) obstacle {
	return func(w *world) { w.Create(controltest.Spec(name, options...)); w.follow() }
}

func operation(kind api.OperationKind, phase api.OperationPhase) obstacle {
	return volume(func(v *api.Volume) {
		v.Operation = &api.VolumeOperation{ID: "op", Kind: kind, Phase: phase, From: "node1", To: "node2"}
	})
}

func TestRefusals(t *testing.T) {
	type in = []obstacle
	type backup = api.BackupRequest
	size := uint64(2000)
	toN2, moving, homeDown := move("n2", "data"), operation(api.OperationMove, api.PhaseCopying), node("node1", down)
	copied := volume(func(v *api.Volume) { v.Copies = []api.VolumeCopy{{NodeID: "node2", At: time.Now()}} })
	unused := func(w *world) { _ = serviceapi.Remove(w.T.Context(), w.Control, "db") }
	drained := func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain }
	for _, c := range []struct {
		request   request
		obstacles in
		want      string // "" if the request is accepted
	}{
		{toN2, nil, ""},
		{move("", "data"), nil, ""},
		{move("n2"), nil, "no volume is named"},
		{move("n2", "other"), nil, "volume other not found"},
		{move("n9", "data"), nil, "n9 not found"},
		{move("n1", "data"), nil, "is already on node n1"},
		{move("n2", "cache"), in{service("web", mounts("cache"), replicas(2))}, "each node has its own"},
		{move("n2", "cache"), in{service("web", mounts("cache"), func(s *swarm.ServiceSpec) { s.Mode.Global = &swarm.GlobalService{} })}, "has no home node, because the service is global"},
		{move("n2", "data", "log"), in{service("web", mounts("log"))}, "are not used together"},
		{move("n2", "log"), in{service("web", mounts("log"), mounts("tmp"))}, "also mounts volume tmp"},
		{toN2, in{service("web", mounts("data"))}, "written by the services db and web"},
		{toN2, in{moving}, `is moving: wait for that, or end it with "shoal volume cancel data"`},
		{toN2, in{operation(api.OperationFailover, api.PhaseArriving)}, "is arriving at its new home"},
		{toN2, in{operation(api.OperationFailover, api.PhaseArriving), volume(func(v *api.Volume) { v.Problem = "why" })}, "why; if this continues, "},
		{toN2, in{volume(func(v *api.Volume) { v.State = api.VolumeShared })}, "needs no home"},
		{toN2, in{volume(func(v *api.Volume) { v.State = api.VolumeLocating })}, "try again in a moment"},
		{toN2, in{volume(func(v *api.Volume) { v.State, v.Problem = api.VolumeLocating, "why" })}, "has no home: why"},
		{toN2, in{volume(func(v *api.Volume) { v.Home = "" })}, "has no data yet"},
		{toN2, in{homeDown}, "node n1 is down; there is no volume replica"},
		{toN2, in{homeDown, copied}, `"shoal volume failover data" promotes the volume replica`},
		{toN2, in{node("node2", down)}, "node n2 is down"},
		{toN2, in{node("node2", drained)}, "on node n2, service db cannot run"},
		{move("", "data"), in{node("node2", drained), node("node3", down)}, "no other node is ready and active"},
		{toN2, in{func(w *world) { delete(w.answers, "node2") }}, "node n2 does not report the state of volume"},
		{toN2, in{func(w *world) { w.answers["node2"] = api.NodeVolumes{Owners: "1.1"} }}, "map users differently"},
		{toN2, in{finds("node1", api.VolumeFacts{})}, "nothing to move"},
		{toN2, in{finds("node1", api.VolumeFacts{Exists: true, Others: []string{"shell"}})}, "in use by container shell on node n1"},
		{toN2, in{finds("node1", api.VolumeFacts{Exists: true, Bytes: &size})}, "has 1kB free, and the data takes 2kB"},
		{toN2, in{finds("node1", api.VolumeFacts{Exists: true, Bytes: &size}), copied}, ""},
		{toN2, in{finds("node2", api.VolumeFacts{Others: []string{"shell"}})}, "container shell on node n2"},
		{toN2, in{finds("node2", api.VolumeFacts{HasData: true})}, "it is not empty"},
		{toN2, in{finds("node2", api.VolumeFacts{Driver: "nfs"})}, "its driver (nfs)"},

		{failOver("", "data"), in{homeDown, copied, finds("node2", api.VolumeFacts{Replica: &api.ReplicaFacts{Complete: true}})}, ""},
		{failOver("", "data"), in{homeDown, copied}, "the replica of volume data on node n2 was removed or damaged"},
		{failOver(""), nil, "name exactly one volume"},
		{failOver("", "data"), in{homeDown}, "no node that is up has a complete copy"},
		{failOver("", "data"), in{homeDown, copied, node("node2", down)}, "no node that is up has a complete copy"},
		{failOver("n3", "data"), in{homeDown, copied}, "node n3 has no complete copy"},
		{failOver("", "data"), in{copied}, `is up: "shoal volume move" loses nothing`},
		{failOver("", "data"), in{copied, homeDown, node("node1", func(n *api.Node) { n.HostUp = true })}, "the host of node n1 is reachable"},
		{failOver("", "data"), in{copied, moving}, "is moving"},

		{label("shoal.copies", "2"), nil, ""},
		{label("shoal.copies", "9"), nil, "from 1 to 5"},
		{label(api.HomeLabel, "false"), nil, "set it in the stack file"},
		{label(api.BeforeBackupLabel, "id"), nil, "set it in the stack file"},
		{update("data", api.VolumeChange{RemoveLabels: []string{"x"}}), nil, "has no label x"},
		{update("data", api.VolumeChange{Home: "n2"}), nil, "node n2 has no data of volume data"},
		{update("data", api.VolumeChange{Home: "n2", Force: true}), nil, ""},
		{update("data", api.VolumeChange{Home: "n1"}), in{moving}, "is moving"},
		{update("../x", api.VolumeChange{Home: "n2", Force: true}), nil, "must be 2 to 200 letters"},

		{cancel, in{moving}, ""},
		{cancel, nil, "has no move, backup or restore in progress"},
		{cancel, in{operation(api.OperationMove, api.PhaseArriving)}, "already has its new home node"},
		{remove, in{service("agent", mounts("data"), lastMountReadOnly, globalMode), unused}, "in use by service agent"},
		{forget, in{service("agent", mounts("data"), lastMountReadOnly, globalMode), unused}, ""},
		{remove, in{unused}, ""},
		{remove, nil, "in use by service db"},
		{remove, in{unused, moving}, "is moving"},

		{backUp(), nil, ""},
		{backUp(func(r *backup) { r.Target.URL = "" }), nil, "specify the TARGET"},
		{backUp(func(r *backup) { r.Passphrase = secret.Value{} }), nil, "no passphrase"},
		{backUp(func(r *backup) { r.Passphrase = secret.New("short") }), nil, "too short"},
		{backUp(func(r *backup) { r.Target.URL = "ssh://ann:pw@host/dir" }), nil, "contains a password"},
		{backUp(func(r *backup) { r.Every = time.Second }), nil, "--every 1s: must be 10s or more"},
		{backUp(func(r *backup) { r.Keep = -1 }), nil, "--keep -1"},
		{backUp(func(r *backup) { r.Target.SSHKey = secret.New(strings.Repeat("x", 65<<10)) }), nil, "more than 64 KiB"},
		{backUp(), in{volume(func(v *api.Volume) { v.Created = false })}, "has no data yet"},
		{backUp(), in{homeDown}, "node n1 is down"},
		{backUp(), in{moving}, "is moving"},
		{listBackups, nil, "wrong passphrase"},

		{restore("new", "", false), nil, ""},
		{restore("data", "", true), nil, ""},
		{restore("data", "", false), nil, "has data on node n1"},
		{restore("data", "n2", false), nil, "has data on node n1"},
		{restore("data", "", false), in{homeDown}, "has data on node n1"},
		{restore("data", "n2", true), in{node("node2", drained)}, "--node chooses another"},
		{restore("data", "", true), in{finds("node1", api.VolumeFacts{Others: []string{"shell"}})}, "in use by container shell"},
		{restore("data", "", true), in{moving}, "is moving"},
		{restore("a/b", "", true), nil, "must be 2 to 200 letters"},
	} {
		w := newWorld(t)
		service("db", mounts("data"))(w)
		for _, o := range c.obstacles {
			o(w)
		}
		before := w.View().Index
		err := c.request(w)
		switch got, written := controltest.ErrorText(err), w.View().Index != before; {
		case (got == "") != (c.want == "") || !strings.Contains(got, c.want):
			t.Errorf("error %q, want %q", got, c.want)
		case written != (err == nil):
			t.Errorf("%q: written: %t", c.want, written)
		case err != nil && !errdefs.IsFailedPrecondition(err) && !errdefs.IsInvalidArgument(err) && !errdefs.IsNotFound(err):
			t.Errorf("%q is of no kind that blames the request", got)
		}
	}
}
