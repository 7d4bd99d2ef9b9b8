package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// shopToolUser returns a caller who may read the services of the stack shop, and has one more verb.
func shopToolUser(w *controltest.World, verb string, allow ...string) *control.Control {
	role := api.Role{Name: verb, Rules: []api.Rule{{Verbs: []string{"read", verb}, Kinds: []string{"service"}}}}
	if err := clusterapi.SetRole(w.T.Context(), w.Control, role); err != nil {
		w.T.Fatal(err)
	}
	return w.WithToken(api.TokenRequest{Role: verb, Stacks: []string{"shop"}, Allow: allow})
}

func TestFindTarget(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))
	w.Create(controltest.Spec("blog_db", controltest.InStack("blog")))
	forwarder := shopToolUser(w, "port-forward")
	for _, ref := range []string{"shop_web.1", "web", "blog_db"} {
		_, err := serviceapi.FindTarget(forwarder, ref, access.PortForward)
		controltest.WantError(t, err, errdefs.IsNotFound, "service or task "+ref+" not found")
	}
	_, err := serviceapi.FindTarget(forwarder, "shop_web", access.Exec)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not exec")
	_, err = serviceapi.FindTarget(shopToolUser(w, "exec"), "shop_web", access.PortForward)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not port-forward")
}

func TestTargetTasks(t *testing.T) {
	w := controltest.New(t)
	target := serviceapi.Target{Service: w.Create(controltest.Spec("web"))}
	add := func(id string, state, desired swarm.TaskState) {
		w.Put(&api.Task{
			Meta: api.Meta{ID: id}, ServiceID: target.Service.ID, NodeID: "node1", Slot: 1,
			DesiredState: desired, Status: swarm.TaskStatus{State: state}, Unhealthy: id == "unhealthy",
		})
	}
	add("stopping", swarm.TaskStateRunning, swarm.TaskStateShutdown)
	_, err := target.Tasks(w.View(), true)
	controltest.WantError(t, err, errdefs.IsConflict, "no task of service web is running")
	w.Put(&api.Task{
		Meta: api.Meta{ID: "crashing"}, ServiceID: target.Service.ID, Failures: 3,
		DesiredState: swarm.TaskStateReady, Status: swarm.TaskStatus{State: swarm.TaskStatePending, Err: "exit code 2"},
	})
	_, err = target.Tasks(w.View(), true)
	controltest.WantError(t, err, errdefs.IsConflict, "exit code 2")
	_, err = serviceapi.RunningTask(w.Control, "web")
	controltest.WantError(t, err, errdefs.IsConflict, "(exit code 2): see 'shoal explain web'")
	add("starting", swarm.TaskStateStarting, swarm.TaskStateRunning)
	add("unhealthy", swarm.TaskStateRunning, swarm.TaskStateRunning)
	_, err = target.Tasks(w.View(), true)
	controltest.WantError(t, err, errdefs.IsUnavailable, "shoal explain web")
	add("healthy", swarm.TaskStateRunning, swarm.TaskStateRunning)
	for onlyHealthy, count := range map[bool]int{true: 1, false: 3} {
		if got, err := target.Tasks(w.View(), onlyHealthy); len(got) != count || got[0].ID != "healthy" {
			t.Errorf("onlyHealthy=%v: %v, %v", onlyHealthy, got, err)
		}
	}
}

func TestTargetOnHungEngine(t *testing.T) {
	w := controltest.New(t)
	target := serviceapi.Target{Service: w.Create(controltest.Spec("web"))}
	w.Put(&api.Node{
		Meta: api.Meta{ID: "hung"}, NoEngine: true, LiveTasks: []string{"live"},
		Status: swarm.NodeStatus{State: swarm.NodeStateDown, Message: "the engine hangs"},
	})
	add := func(id, nodeID string, desired swarm.TaskState, status swarm.TaskStatus) {
		w.Put(&api.Task{Meta: api.Meta{ID: id}, ServiceID: target.Service.ID, NodeID: nodeID, Slot: 1, DesiredState: desired, Status: status})
	}
	add("live", "hung", swarm.TaskStateShutdown, swarm.TaskStatus{State: swarm.TaskStateRunning})
	add("unschedulable", "", swarm.TaskStateRunning, swarm.TaskStatus{State: swarm.TaskStatePending, Err: "no suitable node"})
	_, err := target.Tasks(w.View(), false)
	controltest.WantError(t, err, errdefs.IsConflict, "is down: the engine hangs")

	add("replacement", "node1", swarm.TaskStateRunning, swarm.TaskStatus{State: swarm.TaskStatePreparing})
	_, err = target.Tasks(w.View(), false)
	controltest.WantError(t, err, errdefs.IsUnavailable, "no task of service web is running")
}

func TestPortForwardToHostNetwork(t *testing.T) {
	w := controltest.New(t)
	check := func(s *api.Service, allow ...string) error {
		c := shopToolUser(w, "port-forward", allow...)
		return serviceapi.PortForwardCheck(c, serviceapi.Target{Service: s, Stack: "shop"}, &api.Task{Revision: s.Revision})(c)
	}
	agent := w.Create(controltest.Spec("shop_agent", controltest.InStack("shop"), controltest.OnNetworks("host")))
	controltest.WantError(t, check(agent), errdefs.IsPermissionDenied, "--allow host-network")
	if err := check(agent, "host-network"); err != nil {
		t.Error(err)
	}
	if err := check(w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))); err != nil {
		t.Error(err)
	}
}

func TestAdmitDebug(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	target := serviceapi.Target{Service: w.Create(controltest.Spec("shop_web", controltest.InStack("shop"))), Stack: "shop"}
	caller := shopToolUser(w, "exec")
	admit := func(image string) (api.ToolRequest, []string, error) {
		return serviceapi.AdmitDebug(t.Context(), caller, target, &api.Task{NodeID: "node1"}, api.DebugOptions{Image: image})
	}
	_, _, err := admit("Not An Image")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "Not An Image")
	_, _, err = admit("shoal.internal/blog/web")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "--allow image:shoal.internal/blog/web")
	w.Policy("own", api.PolicySpec{Registries: []string{"registry.test/*"}})
	_, _, err = admit("other.test/tools")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "other.test/tools")
	if r, _, err := admit("registry.test/tools"); err != nil || r.PullLimit == nil {
		t.Errorf("an allowed image must keep the caller's outbound limit: %+v, %v", r, err)
	}
	w.Policy("own", api.PolicySpec{Mode: api.PolicyWarn, Registries: []string{"registry.test/*"}})
	if _, warnings, err := admit("other.test/tools"); err != nil || !strings.Contains(strings.Join(warnings, ""), "other.test/tools") {
		t.Errorf("warnings %q, %v", warnings, err)
	}
}

func TestOnlyExecAcceptsShortTaskIDs(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web"))
	w.Put(&api.Task{
		Meta: api.Meta{ID: "db7k2m9x"}, ServiceID: s.ID, Revision: s.Revision, NodeID: "node1", Slot: 1,
		Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
	})
	for ref, want := range map[string]bool{"db": false, "db7": false, "db7k": true} {
		_, execErr := serviceapi.RunningTask(w.Control, ref)
		_, toolErr := serviceapi.FindTarget(w.Control, ref, access.Exec)
		if execErr != nil || (toolErr == nil) != want {
			t.Errorf("%s: exec: %v; other tools: %v", ref, execErr, toolErr)
		}
	}
}
