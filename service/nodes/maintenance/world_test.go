package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
)

// world is a cluster with the nodes n1, n2 and so on, whose hosts restart at once. It has no orchestrator.
type world struct {
	*controltest.World
	now, leading time.Time
	leader       string

	mu    sync.Mutex
	hosts map[string]*api.HostStatus
	// restarts has the names of the nodes that have restarted in each round.
	restarts [][]string
}

func newWorld(t *testing.T, managers, workers int) *world {
	w := &world{World: controltest.New(t), leader: "node1", hosts: map[string]*api.HostStatus{}}
	w.now = time.Date(2100, 1, 1, 3, 0, 0, 0, time.UTC)
	w.leading = w.now
	w.Members, w.Hosts, w.Now = w, w, func() time.Time { return w.now }
	for i := 1; i <= managers+workers; i++ {
		n := &api.Node{Meta: api.Meta{ID: fmt.Sprint("node", i)}, Role: swarm.NodeRoleWorker, Features: api.Features()}
		if i == 1 {
			n.Meta = w.node("n1").Meta
		}
		if i <= managers {
			n.Role = swarm.NodeRoleManager
		}
		n.Spec = swarm.NodeSpec{Role: n.Role, Availability: swarm.NodeAvailabilityActive}
		n.Description.Hostname, n.Status.State = fmt.Sprint("n", i), swarm.NodeStateReady
		w.Put(n)
		w.hosts[n.ID] = &api.HostStatus{Version: "1.0.0", Boot: "first", Applied: 1 << 60, Installation: api.Installation{
			Arch: "amd64", Kind: "deb", DataFormat: 2, MaxDataFormat: 3, Staged: api.ReleaseFile{Version: "2.0.0", SHA256: "sum"},
		}}
	}
	return w
}

func (w *world) Leader() string           { return w.leader }
func (w *world) Applied() uint64          { return w.View().Index }
func (w *world) Reachable(id string) bool { return w.node(id).Status.State == swarm.NodeStateReady }

func (w *world) StageOn(context.Context, string, api.ReleaseFile, io.Reader) error {
	return errors.New("the disk is too full")
}

func (w *world) AskHost(_ context.Context, id string, request api.HostRequest) (api.HostStatus, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	host := w.hosts[id]
	if request.Reboot == host.Boot || request.Install != "" && !host.Installed {
		host.Boot, host.Installed = host.Boot+"+", true
		last := len(w.restarts) - 1
		w.restarts[last] = append(w.restarts[last], w.node(id).Description.Hostname)
		return api.HostStatus{}, errors.New("not connected")
	}
	return *host, nil
}

func (w *world) must(errs ...error) {
	w.T.Helper()
	if err := errors.Join(errs...); err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) node(name string) *api.Node {
	n, err := control.FindNode(w.View(), name)
	w.must(err)
	return n
}

func (w *world) editNode(name string, change func(*api.Node)) {
	n := api.Clone(w.node(name))
	change(n)
	w.Put(n)
}

func down(n *api.Node) { n.Status.State = swarm.NodeStateDown }

func (w *world) editCluster(change func(*swarm.Spec)) {
	c := api.Clone(w.View().Cluster())
	change(&c.Spec)
	w.Put(c)
}

// runTask creates a service with one running task, whose ID is the service's name.
func (w *world) runTask(name, node string, changes ...func(*swarm.ServiceSpec)) {
	s := w.Create(controltest.Spec(name, changes...))
	w.Put(&api.Task{
		Meta: api.Meta{ID: name}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: w.node(node).ID,
		DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
	})
}

func (w *world) task(id string) *api.Task {
	t, _ := w.View().Tasks.Get(id)
	return t
}

func (w *world) editTask(id string, change func(*api.Task)) {
	t := api.Clone(w.task(id))
	change(t)
	w.Put(t)
}

func (w *world) reboot(nodes ...string) api.MaintenancePlan {
	w.T.Helper()
	plan, err := reboot(w.T.Context(), w.Control, api.RebootRequest{Nodes: nodes, All: len(nodes) == 0})
	w.must(err)
	return plan
}

// until plays rounds until the run's description contains a text.
func (w *world) until(text string) {
	w.T.Helper()
	var state string
	for range 1000 {
		run := latestRun(w.View())
		state = fmt.Sprintf("run %s: %s", run.State, run.Message)
		for _, step := range run.Steps {
			state += fmt.Sprintf("\n%s %s: %s", step.Node, step.Phase, step.Message)
		}
		if strings.Contains(state, text) {
			return
		}
		w.now, w.restarts = w.now.Add(5*time.Second), append(w.restarts, nil)
		w.must(continueRun(w.T.Context(), w.Control, w.leading))
	}
	w.T.Fatalf("never reached %q:\n%s", text, state)
}

// wantRestarts compares the restarts with a text such as "n1 n2+n3", in which n2 and n3 restart together.
func (w *world) wantRestarts(want string) {
	w.T.Helper()
	var rounds []string
	for _, names := range w.restarts {
		if len(names) > 0 {
			slices.Sort(names)
			rounds = append(rounds, strings.Join(names, "+"))
		}
	}
	if got := strings.Join(rounds, " "); got != want {
		w.T.Errorf("restarted %q, want %q", got, want)
	}
}

func (w *world) wantReleased(name string, want swarm.NodeAvailability) {
	w.T.Helper()
	if n := w.node(name); n.Spec.Availability != want || n.Rebooting {
		w.T.Errorf("%s is %s (rebooting: %t), want %s", name, n.Spec.Availability, n.Rebooting, want)
	}
}
