package alert

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

// world is a cluster in simulated time with one alert receiver.
type world struct {
	*controltest.World
	depose func()

	mu           sync.Mutex
	got          []api.AlertMessage
	refuses      bool
	used         uint64 // the node's disk usage in percent; 0 if the node does not respond
	certificates []acme.Status
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{World: controltest.New(t), used: 50}
		w.Upgraded("node1", true)
		w.Certificates = w
		if _, err := Add(t.Context(), w.Control, api.ReceiverRequest{NoTest: true, ReceiverSpec: api.ReceiverSpec{Type: api.ReceiverWebhook, URL: secret.New("http://127.0.0.1:9")}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		w.lead()
		defer func() { w.depose() }()
		test(w)
	})
}

func (w *world) lead() {
	ctx, cancel := context.WithCancel(w.T.Context())
	var done sync.WaitGroup
	done.Go(func() { _ = Watcher{Control: w.Control, Disks: w.disks, Send: w.send}.Run(ctx) })
	w.depose = func() { cancel(); done.Wait() }
	synctest.Wait() // wait for the watcher's first check
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) disks(context.Context) (out map[string]api.FileSystem) {
	w.set(func() {
		if w.used > 0 {
			out = map[string]api.FileSystem{"node1": {Dir: "/var/lib/docker", Size: 100, Used: w.used, Free: 100 - w.used}}
		}
	})
	return out
}

func (w *world) TestProvider(context.Context, dns01.Provider) error { return nil }

func (w *world) Status() (out []acme.Status) {
	w.set(func() { out = w.certificates })
	return out
}

func (w *world) Root(context.Context) (string, error) { return "", nil }

func (w *world) send(_ context.Context, _ api.ReceiverSpec, m api.AlertMessage) (err error) {
	w.set(func() {
		if w.refuses {
			err = errors.New("503")
		} else if len(m.Firing) > 0 && m.Firing[0].Name == "spam" {
			err = contentError{errors.New("550")}
		} else {
			w.got = append(w.got, m)
		}
	})
	return err
}

// expect waits, and then compares the messages that arrived in the meantime with want. "+kind name" is a
// firing alert, and "-kind name" is a resolved alert.
func (w *world) expect(wait time.Duration, want ...string) (got []api.AlertMessage) {
	w.T.Helper()
	time.Sleep(wait)
	synctest.Wait()
	w.set(func() { got, w.got = w.got, nil })
	var short []string
	for _, m := range got {
		var parts []string
		for _, a := range m.Firing {
			parts = append(parts, "+"+a.Kind+" "+a.Name)
		}
		for _, a := range m.Resolved {
			parts = append(parts, "-"+a.Kind+" "+a.Name)
		}
		for _, d := range m.Deployed {
			parts = append(parts, "deployed "+d.Stack)
		}
		short = append(short, strings.Join(parts, ", "))
	}
	if !slices.Equal(short, want) {
		w.T.Fatalf("after %s: %q, want %q", wait, short, want)
	}
	return got
}

func (w *world) node(name string, state swarm.NodeState, availability swarm.NodeAvailability) {
	n := &api.Node{Meta: api.Meta{ID: name}}
	n.Description.Hostname, n.Status.State, n.Spec.Availability = name, state, availability
	w.Put(n)
}

func (w *world) task(s *api.Service, id string, state swarm.TaskState, failures int, err string) {
	t := &api.Task{Meta: api.Meta{ID: id}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node1", DesiredState: swarm.TaskStateRunning, Failures: int32(failures)}
	t.Status = swarm.TaskStatus{State: state, Err: err}
	if state == swarm.TaskStatePending {
		t.NodeID = ""
	} else if id == "old" {
		t.DesiredState = swarm.TaskStateShutdown
	}
	w.Put(t)
}

const down, ready, active = swarm.NodeStateDown, swarm.NodeStateReady, swarm.NodeAvailabilityActive

// TestStayingTasks checks that the alert for a down node names the services whose tasks are not replaced.
func TestStayingTasks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.Upgraded("node1", true)
		s := w.Create(controltest.Spec("till", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.StayLabel: "true"} }))
		w.task(s, "t", swarm.TaskStateRunning, 0, "")
		w.node("node1", down, active)
		if got := w.expect(time.Minute, "+node node1"); !strings.Contains(fmt.Sprint(got), "not replaced (shoal.stay): till") {
			t.Errorf("%+v", got)
		}
	})
}

// TestNodes checks that a short outage and maintenance raise no alert, and that a flapping node raises a
// single alert, even across leader changes.
func TestNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.node("drained", down, swarm.NodeAvailabilityDrain)
		w.node("a", down, active)
		w.expect(20 * time.Second)
		w.node("a", ready, active)
		w.expect(time.Hour)
		w.node("a", down, active)
		w.node("b", down, active)
		w.expect(time.Minute, "+node a, +node b")
		for range 5 {
			w.node("a", ready, active)
			w.expect(15 * time.Second)
			w.depose()
			w.lead()
			w.expect(10 * time.Second)
			w.node("a", down, active)
			w.expect(time.Minute)
		}
		w.node("a", ready, active)
		w.expect(time.Hour, "-node a")
	})
}

func TestCrashLoop(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.Create(controltest.Spec("web"))
		w.task(s, "old", swarm.TaskStateFailed, 1, "task: non-zero exit (3)")
		w.task(s, "new", swarm.TaskStatePending, 2, "restart 2 waits")
		w.expect(10 * time.Minute)
		w.task(s, "new", swarm.TaskStatePending, 3, "restart 3 waits")
		if a := w.expect(10*time.Second, "+crash-loop web")[0].Firing[0]; a.Reason != "task: non-zero exit (3)" || a.Command != "shoal service logs web" {
			t.Errorf("%+v", a)
		}
		for failures := range 3 { // each attempt runs for a while
			w.task(s, "new", swarm.TaskStateRunning, 3+failures, "")
			w.expect(50 * time.Second)
			w.task(s, "new", swarm.TaskStatePending, 4+failures, "restart waits")
			w.expect(time.Minute)
		}
		w.task(s, "new", swarm.TaskStateRunning, 6, "")
		w.expect(2*time.Minute, "-crash-loop web")

		w.task(s, "new", swarm.TaskStatePending, 0, "no suitable node")
		w.expect(time.Minute)
		w.expect(2*time.Minute, "+waiting web")
		w.task(s, "new", swarm.TaskStateFailed, 0, "task: non-zero exit (1)")
		w.expect(5*time.Minute, "-waiting web", "+crash-loop web")
	})
}

// TestUpdates checks that each failed update raises an alert, that a rollback by a user does not, and that
// the next successful update resolves the alert.
func TestUpdates(t *testing.T) {
	inWorld(t, func(w *world) {
		s := w.Create(controltest.Spec("web"))
		status := func(state swarm.UpdateState, message string, began time.Time) {
			s = api.Clone(s)
			reason := &api.Reason{Code: api.ReasonTaskFailed}
			if !strings.HasPrefix(message, "update rolled back") {
				reason.Code = api.ReasonRollbackCompleted
			}
			rollouttest.SetStatus(s, &swarm.UpdateStatus{State: state, Message: message, StartedAt: &began}, reason)
			w.Put(s)
		}
		status(swarm.UpdateStateRollbackCompleted, "update rolled back before there was a receiver", time.Now().Add(-time.Hour))
		w.expect(time.Minute)
		status(swarm.UpdateStateRollbackCompleted, "rollback completed", time.Now())
		w.expect(time.Minute)
		for _, state := range []swarm.UpdateState{swarm.UpdateStateRollbackCompleted, swarm.UpdateStatePaused} {
			status(state, "update rolled back due to failure", time.Now())
			w.expect(time.Hour, "+update web")
			status(swarm.UpdateStateUpdating, "", time.Now())
			w.expect(time.Hour)
		}
		status(swarm.UpdateStateCompleted, "", time.Now())
		w.expect(time.Minute, "-update web")
	})
}

// TestUnknownIsNotOver checks that an alert is not resolved just because a node does not respond, or because
// a new leader has not checked yet.
func TestUnknownIsNotOver(t *testing.T) {
	inWorld(t, func(w *world) {
		old := acme.Status{Name: "a.example.com", Source: acme.FromAuthority, Since: time.Now().Add(-80 * 24 * time.Hour), Until: time.Now().Add(10 * 24 * time.Hour)}
		failing, fresh := old, old
		failing.Problem, fresh.Since = "no such host", time.Now()
		w.set(func() { w.used = 89 })
		w.expect(5 * time.Minute)
		w.set(func() { w.used = 95 })
		w.expect(2*time.Minute, "+disk n1")
		w.set(func() { w.used, w.certificates = 86, []acme.Status{failing} })
		w.expect(5*time.Minute, "+certificate a.example.com")
		w.set(func() { w.used, w.certificates = 0, []acme.Status{old} })
		w.expect(5 * time.Minute)
		w.set(func() { w.used = 80 })
		w.expect(2*time.Minute, "-disk n1")
		w.set(func() { w.certificates = []acme.Status{fresh} })
		w.expect(time.Minute, "-certificate a.example.com")
	})
}

func TestWildcardWithoutSetup(t *testing.T) {
	inWorld(t, func(w *world) {
		wildcard := acme.Status{Name: "*.example.com", Source: acme.FromCluster, Problem: "no NS record", NeedsSetup: true}
		w.set(func() { w.certificates = []acme.Status{wildcard} })
		w.expect(time.Hour)
		wildcard.NeedsSetup = false
		w.set(func() { w.certificates = []acme.Status{wildcard} })
		w.expect(5*time.Minute, "+certificate *.example.com")
	})
}

func TestVolumesAndJobs(t *testing.T) {
	inWorld(t, func(w *world) {
		v := &api.Volume{Meta: api.Meta{ID: "v"}, Name: "data", Home: "node1", Backup: &api.VolumeBackup{Plan: api.BackupPlan{Every: time.Hour}, At: time.Now()}}
		w.Put(api.Clone(v))
		w.expect(2 * time.Hour)
		w.expect(5*time.Minute, "+backup data")
		v.Backup, v.Problem, v.Operation = nil, "its copy is gone", &api.VolumeOperation{Kind: api.OperationFailover, Phase: api.PhaseArriving}
		w.Put(api.Clone(v))
		w.expect(2*time.Minute, "-backup data", "+failover data")
		// the volume's old home node was removed, so no former home node is listed
		v.Problem, v.Operation, v.FailedOverAt = "", nil, time.Now()
		w.Put(api.Clone(v))
		w.expect(2*time.Hour, "+failover data", "-failover data")

		job := api.Clone(w.Create(controltest.Spec("report")))
		job.Schedule = &api.Schedule{Runs: []api.Run{{Result: api.RunComplete}, {Result: api.RunFailed}, {}}}
		w.Put(api.Clone(job))
		w.expect(time.Minute, "+job report")
		job.Schedule = &api.Schedule{Runs: []api.Run{{Result: api.RunFailed}, {Result: api.RunComplete}}}
		w.Put(job)
		w.expect(time.Minute, "-job report")
	})
}

func TestVolumeInDanger(t *testing.T) {
	inWorld(t, func(w *world) {
		replica := api.VolumeCopy{NodeID: "node2", At: time.Now()}
		put := func(change func(*api.Volume)) {
			v := &api.Volume{Meta: api.Meta{ID: "v"}, Name: "data", Home: "node1", Created: true, Copies: []api.VolumeCopy{replica}}
			change(v)
			w.Put(v)
		}
		unharmed := func(*api.Volume) {}
		for _, c := range []struct {
			kind  string
			after time.Duration
			harm  func(*api.Volume)
		}{
			{"volume", time.Minute, func(v *api.Volume) { v.Lost = api.VolumeRemoved }},
			{"volume", time.Minute, func(v *api.Volume) { v.State, v.Conflict = api.VolumeLocating, []api.FoundData{{NodeID: "node2"}} }},
			{"volume", 22 * time.Minute, func(v *api.Volume) { v.Labels, v.Copies = map[string]string{api.CopiesLabel: "2"}, nil }},
			{"volume", 22 * time.Minute, func(v *api.Volume) {
				v.Labels = map[string]string{api.CopiesLabel: "2"}
				v.Copies[0].At = time.Time{}
			}},
		} {
			put(unharmed)
			w.expect(time.Hour)
			put(c.harm)
			w.expect(c.after, "+"+c.kind+" data")
			put(unharmed)
			w.expect(5*time.Minute, "-"+c.kind+" data")
		}
	})
}

// TestReceiverIsAway checks that messages for an unavailable receiver are queued in order and up to a limit,
// and that the queue survives a leader change.
func TestReceiverIsAway(t *testing.T) {
	inWorld(t, func(w *world) {
		w.set(func() { w.refuses = true })
		var want []string
		for i := range maxQueue + 5 {
			name := fmt.Sprint("n", 10+i)
			w.node(name, down, active)
			w.expect(time.Minute)
			if i == 0 || i > 5 {
				want = append(want, "+node "+name)
			}
		}
		if r := List(w.Control)[0]; r.Problem != "503" || r.Waiting != maxQueue {
			t.Errorf("%+v", r)
		}
		w.depose()
		w.set(func() { w.refuses = false })
		w.lead()
		if got := w.expect(time.Hour, want...); got[1].Lost != 5 || List(w.Control)[0].Problem != "" {
			t.Errorf("%+v", got[1])
		}
	})
}

// TestRefusedMessage checks that a message that the receiver will never accept does not block later messages.
func TestRefusedMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.node("spam", down, active)
		if got := w.expect(time.Minute, ""); got[0].Lost != 1 {
			t.Errorf("%+v", got)
		}
		w.node("a", down, active)
		w.expect(time.Minute, "+node a")
	})
}

// TestManyAtOnce checks that a thousand lost nodes result in one short message.
func TestManyAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range 1000 {
			w.node(fmt.Sprintf("n%04d", i), down, active)
		}
		got := w.expect(3*time.Minute, "+node n0000, +node n0001, +node n0002, +node n0003, +node n0004, +node n0005")
		if got[0].MoreFiring != 994 || List(w.Control)[0].Open != 1000 {
			t.Errorf("%d more, %+v", got[0].MoreFiring, List(w.Control))
		}
	})
}

func TestCommits(t *testing.T) {
	inWorld(t, func(w *world) {
		stack := func(commit string, state api.GitState, problem string) {
			g := &api.GitStack{Meta: api.Meta{ID: "g"}, GitSpec: api.GitSpec{Stack: "shop"}, Problem: problem, Last: &api.GitDeployment{Commit: commit, State: state}}
			if old, ok := w.View().GitStacks.Get("g"); ok {
				g.Meta = old.Meta
			}
			w.Put(g)
		}
		stack("a", api.GitDeploying, "")
		w.expect(time.Minute)
		stack("a", api.GitRefused, "")
		w.expect(time.Minute, "+commit shop")
		stack("b", api.GitDeploying, "")
		w.expect(10 * time.Minute)
		stack("b", api.GitDeployed, "connection refused")
		w.expect(50*time.Minute, "-commit shop")
		w.expect(15*time.Minute, "+repository shop")
	})
}

func TestFailedRolloutsWithOneStartTimeHaveAlertsOfTheirOwn(t *testing.T) {
	inWorld(t, func(w *world) {
		s, began := w.Create(controltest.Spec("web")), time.Now()
		for _, id := range []string{"first", "second"} {
			s = api.Clone(s)
			s.SetRollouts(api.Rollouts{{ID: id, Kind: api.RolloutUpdate, Phase: api.RolloutPaused, StartedAt: began}})
			w.Put(s)
			w.expect(time.Hour, "+update web")
		}
	})
}
