package migration

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// prepared returns an object after the early steps.
func prepared[T api.Object](t *testing.T, table func(*store.View) *store.Table[T], o T) T {
	t.Helper()
	o.GetMeta().ID = "id"
	s := store.New()
	put(t, s, o)
	must(t, Prepare(t.Context(), s))
	converted, _ := table(s.View()).Get("id")
	return converted
}

func TestRolloutIsAdoptedFromItsStatus(t *testing.T) {
	start := time.Date(2027, 1, 2, 3, 4, 5, 6, time.UTC)
	for _, c := range []struct {
		kind   api.RolloutKind
		phase  api.RolloutPhase
		result api.RolloutResult
		reason api.ReasonCode
	}{
		{api.RolloutUpdate, api.RolloutWaiting, "", api.ReasonBeforeRunning},
		{api.RolloutUpdate, api.RolloutRunning, "", api.ReasonUpdating},
		{api.RolloutUpdate, api.RolloutPaused, api.RolloutFailed, api.ReasonTaskFailed},
		{api.RolloutUpdate, api.RolloutFinished, api.RolloutSucceeded, api.ReasonUpdateCompleted},
		{api.RolloutRollback, api.RolloutRunning, "", api.ReasonRollbackRequested},
		{api.RolloutRollback, api.RolloutPaused, api.RolloutFailed, api.ReasonTaskFailed},
		{api.RolloutRollback, api.RolloutFinished, api.RolloutSucceeded, api.ReasonTaskFailed},
		{api.RolloutStop, api.RolloutRunning, "", api.ReasonServiceStopping},
		{api.RolloutStop, api.RolloutFinished, api.RolloutSucceeded, api.ReasonServiceStopped},
		{api.RolloutStart, api.RolloutRunning, "", api.ReasonServiceStarting},
		{api.RolloutStart, api.RolloutFinished, api.RolloutSucceeded, api.ReasonServiceStarted},
		{api.RolloutCanary, api.RolloutFinished, api.RolloutAborted, api.ReasonCanaryEnded},
	} {
		want := api.Rollout{Kind: c.kind, Phase: c.phase, Result: c.result, StartedAt: start, Reason: api.Reason{Code: c.reason}}
		want.ID = api.DerivedRolloutID(start.Unix(), start.Nanosecond())
		want = want.WithRemark("; it waits for a node: none has room")
		if c.phase == api.RolloutFinished {
			want.EndedAt = start.Add(time.Minute)
		}
		s := prepared(t, services, &api.Service{UpdateStatus: want.UpdateStatus(), UpdateReason: &want.Reason})
		if !reflect.DeepEqual(s.Rollouts, api.Rollouts{want}) || !reflect.DeepEqual(s.UpdateStatus, want.UpdateStatus()) {
			t.Errorf("adopted %+v with the status %+v, want %+v", s.Rollouts, s.UpdateStatus, want)
		}
	}
}

func TestRolledBackServiceWithOneCredential(t *testing.T) {
	spec := func(image string) swarm.ServiceSpec {
		return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	}
	const (
		good = "example.com/web:1"
		bad  = "example.com/web:2@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	)
	s := prepared(t, services, &api.Service{
		Spec:         spec(good),
		Previous:     new(spec(bad)),
		UpdateStatus: &swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted, Message: "rollback completed"},
		RegistryAuth: secret.New("login"),
	})
	if !slices.Equal(s.RolledBackImages, []string{bad}) || s.UpdateReason.Code != api.ReasonRollbackCompleted {
		t.Errorf("the rolled-back images are %v, and the reason is %+v", s.RolledBackImages, s.UpdateReason)
	}
	if s.RegistryAuthFor(good) != "login" || s.RegistryAuthFor("other.example.com/web") != "" {
		t.Error("the credentials do not belong to exactly the image's registry")
	}
}

func TestVolumeIsConverted(t *testing.T) {
	inDirectory := api.VolumeBackup{Plan: api.BackupPlan{Target: api.BackupTarget{URL: "/backups"}}, At: time.Now()}
	inDirectory.Plan.Passphrase = secret.New("open sesame ")
	v := prepared(t, volumes, &api.Volume{
		Home:         "n1",
		Backup:       &api.VolumeBackup{Plan: api.BackupPlan{Target: api.BackupTarget{URL: "s3://bucket"}}, At: time.Now()},
		OtherBackups: []api.VolumeBackup{inDirectory},
		Operation:    &api.VolumeOperation{Notice: "backup b1 of 2026-01-01, INCOMPLETE: 2 files"},
		Copies: []api.VolumeCopy{
			{NodeID: "n2", Shrunk: true, Frozen: true, Failures: 9, Problem: "volume data has shrunk from 9 MB to 0 B"},
			{NodeID: "n3", Failures: 1, Problem: "no space left"},
		},
	})
	if got := v.OtherBackups[0].Locations; len(got) != 1 || got[0].NodeID != "n1" || len(v.Backup.Locations) > 0 {
		t.Errorf("the backups are %+v", v.Backups())
	}
	if got := v.OtherBackups[0].Plan.Spellings; !slices.Equal(got, secret.NewAll([]string{"open sesame ", "open sesame"})) {
		t.Errorf("the passphrase has %d spellings", len(got))
	}
	if v.Operation.NoticeCode() != api.ReasonPartialRestore {
		t.Errorf("the operation is %+v", v.Operation)
	}
	if want := []api.VolumeCopy{{NodeID: "n2", Frozen: true}, {NodeID: "n3", Failures: 1, Problem: "no space left"}}; !slices.Equal(v.Copies, want) {
		t.Errorf("the volume replicas are %+v", v.Copies)
	}
}

func TestStoredAnswersOfServersAreRemoved(t *testing.T) {
	const leak = "h:80: 403 Forbidden: no /?key=hunter2"
	r := prepared(t, receivers, &api.Receiver{Problem: leak, Refused: map[string]string{"a@example.com": "550 5.1.1 hunter2"}})
	if r.Problem != redactedProblem || r.Refused["a@example.com"] != "550 5.1.1" {
		t.Errorf("the receiver is %+v", r)
	}
	if r := prepared(t, receivers, &api.Receiver{Problem: "status 403", ProblemIsPublic: true}); r.Problem != "status 403" {
		t.Errorf("a safe text became %q", r.Problem)
	}
	n := prepared(t, nodes, &api.Node{HeldAddrs: []api.HeldAddr{{Problem: "/bin/move: exit status 1: hunter2"}, {}}})
	if want := []api.HeldAddr{{Problem: api.AddressCommandProblem("no exit status")}, {}}; !slices.Equal(n.HeldAddrs, want) {
		t.Errorf("the floating IPs are %+v", n.HeldAddrs)
	}
	if d := prepared(t, auditDeliveries, &api.AuditDelivery{Problem: leak}); d.Problem != redactedProblem {
		t.Errorf("the delivery is %+v", d)
	}
}

func TestNetworkProblemGetsItsCode(t *testing.T) {
	for text, want := range map[string]bool{"its network cannot be set up: no vxlan": true, "it is not root": false} {
		if got := prepared(t, nodes, &api.Node{Networkless: text}).HasNetworkFailure(); got != want {
			t.Errorf("%q counts as a failure: %t", text, got)
		}
	}
}

func TestOnlyOldGitDeploymentsTolerateUnfetchedPaths(t *testing.T) {
	g := prepared(t, gitStacks, &api.GitStack{Live: &api.GitDeployment{}, Last: &api.GitDeployment{Asked: 1}})
	if g.Live.Tolerated != api.AllGitPaths || g.Last.Tolerated != "" {
		t.Errorf("the live deployment tolerates %q, and the last one %q", g.Live.Tolerated, g.Last.Tolerated)
	}
}

func TestDefaultProxySource(t *testing.T) {
	of03, of04 := []api.Feature{"underlay"}, []api.Feature{"underlay", "data-safety"}
	for name, c := range map[string]struct {
		nodes   [][]api.Feature
		subnet  string
		private bool
	}{
		"from 0.3.0":                   {[][]api.Feature{of03}, "10.0.0.0/24", true},
		"from 0.3.0, node by node":     {[][]api.Feature{api.Features(), of03}, "10.0.0.0/24", true},
		"from 0.3.0, range in use":     {[][]api.Feature{of03}, "10.55.0.0/16", false},
		"from 0.4.0":                   {[][]api.Feature{of04}, "10.0.0.0/24", false},
		"from 0.4.0, with a lost node": {[][]api.Feature{of04, of03}, "10.0.0.0/24", false},
	} {
		s := store.New()
		network := &api.Network{Meta: api.Meta{ID: "net"}, Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix(c.subnet)}}}
		put(t, s, &api.Cluster{Meta: api.Meta{ID: "c"}}, network)
		// The decision of the first leader must stay after the nodes have connected.
		for _, areUpgraded := range []bool{false, true} {
			for i, features := range c.nodes {
				if areUpgraded {
					features = api.Features()
				}
				put(t, s, &api.Node{Meta: api.Meta{ID: fmt.Sprint("n", i)}, Features: features})
			}
			must(t, Prepare(t.Context(), s))
		}
		if got := s.View().Cluster().HasPrivateSource(); got != c.private {
			t.Errorf("%s: private is %t", name, got)
		}
	}
}

func TestUpdateReason(t *testing.T) {
	const culprit = " due to failure or early termination of task t1"
	for text, want := range map[string]api.Reason{
		"update in progress; it waits for a node: no suitable node":    {Code: api.ReasonUpdating, NoNode: "no suitable node"},
		"update completed; 1 task follows when its node is back":       {Code: api.ReasonUpdateCompleted},
		"update completed with failures in 2 of 3 tasks":               {Code: api.ReasonUpdateCompleted, Failures: 2},
		"update paused" + culprit + "; the old task was not stopped":   {Code: api.ReasonTaskFailed, Task: "t1", OldTaskKept: true},
		"update rolled back" + culprit + ": exit 1":                    {Code: api.ReasonTaskFailed, Task: "t1"},
		"update paused" + culprit + ": shoal.before failed: exit 1":    {Code: api.ReasonBeforeFailed, Task: "t1", Cause: "exit 1"},
		"update waits for shoal.before; it waits for a node: too full": {Code: api.ReasonBeforeRunning, NoNode: "too full"},
		"manually requested rollback to revision 2":                    {Code: api.ReasonRollbackRequested},
		"rollback completed": {Code: api.ReasonRollbackCompleted},
		"service starting":   {Code: api.ReasonServiceStarting},
		"service stopped":    {Code: api.ReasonServiceStopped},
	} {
		if got := updateReason(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

func TestRequestedVolumeIsStored(t *testing.T) {
	db := &api.Service{Meta: api.Meta{ID: "db"}, Homes: []string{"data", "slot{{.Task.Slot}}"}}
	db.Spec.Labels = map[string]string{api.HostPathsLabel: `{"Data":[{"Name":"data"}],"Constraints":["node.role==worker"]}`}
	db.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	for _, source := range []string{"data", "separate", "slot{{.Task.Slot}}"} {
		options := &mount.VolumeOptions{Labels: map[string]string{api.TrashLabel: "1d"}}
		c := db.Spec.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: source, Target: "/" + source, VolumeOptions: options})
	}
	s := store.New()
	put(t, s, db)
	must(t, Prepare(t.Context(), s))
	must(t, Prepare(t.Context(), s))
	stored := slices.Collect(s.View().Volumes.All())
	if len(stored) != 1 || stored[0].Name != "data" || stored[0].Labels[api.TrashLabel] != "1d" {
		t.Errorf("the volumes are %+v", stored)
	}
	converted, _ := s.View().Services.Get("db")
	if !reflect.DeepEqual(converted.Spec, db.Spec) || !slices.Equal(converted.DataGroup.Constraints, []string{"node.role==worker"}) {
		t.Errorf("the service is %+v", converted)
	}
}
