package maintenance

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

func upgradeRequest() api.UpgradeRequest {
	return api.UpgradeRequest{
		Version: "2.0.0", DataFormat: 3, Parallelism: 2, Checksums: map[string]string{"shoal_2.0.0_amd64.deb": "sum"},
	}
}

func (w *world) upgrade() {
	_, err := upgrade(w.T.Context(), w.Control, upgradeRequest())
	w.must(err)
}

func TestUpgradeOrderFollowsTheLeader(t *testing.T) {
	w := newWorld(t, 3, 4)
	w.hosts["node7"].OptOut = map[api.MaintenanceKind]string{api.MaintenanceUpgrade: "opted out"}
	w.upgrade()
	w.until("n2 recovering")
	w.leader, w.leading = "node3", w.now
	w.until("run completed")
	w.wantRestarts("n2 n1 n3 n4+n5 n6")
}

func TestUpgradeStopsAfterTheBatchWithAFailure(t *testing.T) {
	w := newWorld(t, 2, 3)
	w.upgrade()
	w.until("n3 installing")
	w.hosts["node3"].Failure = "it crashed"
	w.until("run failed: node n3: it crashed")
	w.until("n4 done")
	w.wantRestarts("n2 n1 n3+n4")
}

func TestManagerMustCatchUp(t *testing.T) {
	w := newWorld(t, 3, 0)
	w.hosts["node2"].Applied = 1
	w.upgrade()
	w.until("run failed: node n2: the manager has not caught up")
	w.wantRestarts("n2")
}

func TestUpgradeRefusals(t *testing.T) {
	type request = api.UpgradeRequest
	old := func(n *api.Node) { n.Features = []api.Feature{"labels"} }
	for want, prepare := range map[string]func(*world, *request){
		"node n4: the node is unreachable":   func(w *world, _ *request) { w.editNode("n4", down) },
		api.TooOld:                           func(w *world, _ *request) { w.editNode("n4", old) },
		"node n2: the quorum needs 2 of":     func(w *world, _ *request) { w.editNode("n3", down) },
		"need shoal_2.0.0_arm64.deb":         func(w *world, _ *request) { w.hosts["node4"].Installation.Arch = "arm64" },
		"has not received":                   func(w *world, _ *request) { w.hosts["node4"].Installation.Staged.SHA256 = "x" },
		"no systemd":                         func(w *world, _ *request) { w.hosts["node4"].Unsupported = "no systemd" },
		"--allow-downgrade":                  func(w *world, _ *request) { w.hosts["node4"].Version = "2.1.0" },
		"reads only formats up to 1":         func(_ *world, r *request) { r.DataFormat = 1 },
		"go back to 0.6.0 first":             func(w *world, r *request) { r.Version, r.Skip = "0.5.0", []string{"n1", "n2", "n3"} },
		`"../x" is not a release number`:     func(_ *world, r *request) { r.Version = "../x" },
		"--parallelism -1":                   func(_ *world, r *request) { r.Parallelism = -1 },
		"--timeout 1s: must be at least 10s": func(_ *world, r *request) { r.Timeout = time.Second },
		"typo not found":                     func(_ *world, r *request) { r.Skip = []string{"typo"} },
	} {
		w, r := newWorld(t, 3, 1), upgradeRequest()
		prepare(w, &r)
		before := w.View().Index
		_, err := upgrade(t.Context(), w.Control, r)
		if !strings.Contains(controltest.ErrorText(err), want) || w.View().Index != before {
			t.Errorf("got %v, want %q and no change", err, want)
		}
	}
}

func TestStageRefusals(t *testing.T) {
	w := newWorld(t, 1, 0)
	params := endpoint.StageParams{Version: "2.0.0", SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("file"))), Nodes: []string{"n1"}}
	err := stage(t.Context(), w.Control, params, strings.NewReader("fil"))
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "is corrupt")
	err = stage(t.Context(), w.Control, params, strings.NewReader("file"))
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "node n1: the disk is too full")
}

func TestRebootRestoresAvailability(t *testing.T) {
	w := newWorld(t, 3, 2)
	w.editNode("n5", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
	w.reboot()
	w.until("run completed")
	w.wantRestarts("n2 n3 n1 n4 n5")
	w.wantReleased("n4", swarm.NodeAvailabilityActive)
	w.wantReleased("n5", swarm.NodeAvailabilityDrain)
}

func TestRebootWaitsForLoadBalancers(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.hosts["node2"].Proxy.InRotation = true
	w.reboot("n2")
	w.until("n2 moving: load balancers may still send clients")
	if !w.node("n2").IsOutOfService() {
		t.Error("the node still passes health checks")
	}
	w.wantRestarts("")
	w.hosts["node2"].Proxy.InRotation = false
	w.until("run completed")
	if w.node("n2").IsOutOfService() {
		t.Error("the node fails health checks after its reboot")
	}
}

func TestRebootWithFewManagers(t *testing.T) {
	for _, managers := range []int{1, 2} {
		w := newWorld(t, managers, 1)
		request := api.RebootRequest{Nodes: []string{"n1"}}
		_, err := reboot(t.Context(), w.Control, request)
		controltest.WantError(t, err, errdefs.IsFailedPrecondition, "--allow-manager-outage")
		request.AllowManagerOutage = true
		_, err = reboot(t.Context(), w.Control, request)
		w.must(err)
		w.until("n1 rebooting")
		w.now = w.now.Add(time.Hour) // Time without a leader does not count.
		w.leading = w.now
		w.until("run completed")
	}
}

func TestQuorumIsCheckedUntilTheReboot(t *testing.T) {
	for _, phase := range []string{"waiting", "moving", "draining", "rebooting"} {
		w := newWorld(t, 3, 0)
		w.reboot("n2")
		w.until("n2 " + phase)
		w.editNode("n3", down)
		w.until("run failed")
		w.wantRestarts("")
		w.wantReleased("n2", swarm.NodeAvailabilityActive)
	}
}

func TestRebootStopsBeforeHarm(t *testing.T) {
	for want, disturb := range map[string]func(*world){
		"run failed: node n2: task web.1 could not start": func(w *world) { w.editTask("web", func(t *api.Task) { t.Leave = false }) },
		"run failed: node n2: task web.1 has not moved":   func(*world) {},
		"run canceled":                       func(w *world) { w.must(cancel(t.Context(), w.Control, "")) },
		"run failed: the swarm was restored": func(w *world) { w.must(AfterRecovery(t.Context(), w.Store, w.now)) },
		"run failed: node n2: a user changed": func(w *world) {
			w.editNode("n2", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityActive })
		},
	} {
		w := newWorld(t, 1, 2)
		w.runTask("web", "n2")
		w.reboot("n2", "n3")
		w.until("n2 moving")
		disturb(w)
		w.until(want)
		w.wantRestarts("")
		w.wantReleased("n2", swarm.NodeAvailabilityActive)
		if w.task("web").Leave {
			t.Errorf("%s: the task still has to leave", want)
		}
	}
}

func TestRebootWaitsForJobs(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.runTask("report", "n2")
	w.editTask("report", func(t *api.Task) { t.Iteration = new(uint64(1)) })
	w.reboot("n2")
	w.until("n2 moving: a job or command of report.1 has not finished")
	w.editTask("report", func(t *api.Task) { t.Status.State = swarm.TaskStateComplete })
	w.until("run completed")
}

// withBindMount mounts a directory of the host's own, which gets no home node.
func withBindMount(s *swarm.ServiceSpec) {
	s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/etc/files", Target: "/data"}}
}

func TestCanceledDrainReturnsTasksToTheirData(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.runTask("files", "n2", withBindMount)
	w.reboot("n2")
	w.until("n2 draining")
	w.must(cancel(t.Context(), w.Control, ""))
	w.until("run canceled")
	waiting, later := w.task("files"), api.Clone(w.task("files"))
	later.CreatedAt = w.now.Add(time.Second)
	if first, second := orchestrator.HeldOn(w.View(), waiting), orchestrator.HeldOn(w.View(), later); first != "node2" || second != "" {
		t.Errorf("the waiting task is held on %q, and a later task on %q", first, second)
	}
	w.editNode("n2", down)
	if held := orchestrator.HeldOn(w.View(), waiting); held != "" {
		t.Errorf("the task waits for %s, which is lost", held)
	}
}

func TestInterruptedServicesMustRecover(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.runTask("files", "n2", withBindMount)
	w.runTask("pinned", "n2", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==n2"}}
	})
	got := w.reboot("n2", "n3").Nodes[0].Interruptions
	if len(got) != 2 || !strings.Contains(got[0].Reason, "/etc/files") || !strings.Contains(got[1].Reason, "constraint") {
		t.Errorf("the interruptions are %+v", got)
	}
	w.until("has not stopped yet")
	if held := orchestrator.HeldOn(w.View(), w.task("files")); held != "node2" {
		t.Errorf("the task with data is held on %q", held)
	}
	for _, id := range []string{"files", "pinned"} {
		w.editTask(id, func(t *api.Task) { t.Status.State = swarm.TaskStateShutdown })
	}
	w.until("n2 recovering")
	w.Change(w.task("pinned").ServiceID, func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))} })
	w.until("run failed: node n2: service files has 0 of 1 healthy tasks")
	w.wantRestarts("n2")
	if shown := fmt.Sprint(*status(w.LimitedTo("shop")).Run); strings.Contains(shown, "files") {
		t.Errorf("a caller who is limited to another stack sees %s", shown)
	}
}

func TestUnknownNeedForReboot(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.hosts["node4"].RebootUnknown = "dnf failed"
	plan, err := reboot(t.Context(), w.Control, api.RebootRequest{IfRequired: true, Nodes: []string{"node4"}})
	if err != nil || len(plan.Skipped) != 1 || !strings.Contains(plan.Skipped[0].Reason, "unknown whether a reboot is required: dnf failed") {
		t.Errorf("%+v, %v", plan, err)
	}
}

func TestMaintenanceWindow(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.editCluster(func(s *swarm.Spec) {
		s.Labels = map[string]string{api.MaintenanceWindowLabel: "04:00-06:00"}
		s.EncryptionConfig.AutoLockManagers = true
	})
	for _, id := range []string{"node2", "node4", "node6"} {
		w.hosts[id].RebootRequired = true
	}
	startsAfter := func(wait time.Duration, want bool) {
		t.Helper()
		w.now = w.now.Add(wait)
		w.must(rebootInWindow(t.Context(), w.Control))
		if got := latestRun(w.View()).IsRunning(); got != want {
			t.Fatalf("at %s, a run has started: %t", w.now, got)
		}
	}
	startsAfter(0, false)
	startsAfter(time.Hour, true)
	w.until("run completed")
	w.wantRestarts("n4 n6")
	startsAfter(time.Minute, false) // The nodes still require a reboot.

	startsAfter(24*time.Hour, true)
	w.until("n4 done")
	w.now = w.now.Add(2 * time.Hour)
	w.until("n6 skipped: the maintenance window has closed")

	startsAfter(22*time.Hour, true)
	w.until("n4 rebooting")
	w.editNode("n4", down)
	w.until("run failed: node n4: the node is not back")
	startsAfter(24*time.Hour, false)
	w.must(cancel(t.Context(), w.Control, ""))
	startsAfter(0, true)
}

// TestClusterVersionWaitsForTheUpgrade checks that a run records the version to which its nodes can still go back.
func TestClusterVersionWaitsForTheUpgrade(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.editNode("n2", func(n *api.Node) { n.Features = api.FeaturesOf(api.OldestVersion) })
	w.upgrade()
	w.until("n2 installing")
	w.editNode("n2", func(n *api.Node) { n.Features = api.Features() })
	w.until("n2 recovering")
	if got := status(w.Control); got.ClusterVersion != api.OldestVersion || got.Run.ClusterVersion != api.OldestVersion {
		t.Errorf("version %s during an upgrade that permits %s", got.ClusterVersion, got.Run.ClusterVersion)
	}
	w.until("run completed")
	if got := status(w.Control).ClusterVersion; got != api.CurrentVersion {
		t.Errorf("version %s after the upgrade", got)
	}
}

func TestManagersCannotGoBackBehindTheState(t *testing.T) {
	w := newWorld(t, 1, 1)
	r := api.UpgradeRequest{Version: release.OldestPeer, DataFormat: 4, AllowDowngrade: true}
	r.Checksums, r.DryRun = map[string]string{"shoal_" + release.OldestPeer + "_amd64.deb": "sum"}, true
	if _, err := upgrade(t.Context(), w.Control, r); !strings.Contains(controltest.ErrorText(err), "data in a newer format") {
		t.Errorf("a downgrade of the manager: %v", err)
	}
	w.Unconverted()
	if _, err := upgrade(t.Context(), w.Control, r); err != nil {
		t.Errorf("before the data is converted: %v", err)
	}
}
