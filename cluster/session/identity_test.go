package session

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

var (
	original = Hello{Addr: "192.0.2.1:2377", Machine: api.Machine{Boot: "boot1"}}
	clone    = Hello{Addr: "192.0.2.2:2377", Machine: api.Machine{Boot: "boot2"}}
)

// withOriginal returns a test rig whose node has an open session with the leader. The rig uses the default
// heartbeat period.
func withOriginal(t *testing.T) (r *rig, stop func()) {
	r = newRig(t, map[string]Method{})
	r.lead(t)
	r.client.Hello(original)
	stop = background(t, r.client.Run)
	r.state(t, "the first state", func(*api.NodeState) bool { return true })
	return r, stop
}

// second returns another session client that uses the same node identity as the test rig's node.
func (r *rig) second(h Hello) *Client {
	c := NewClient(ClientConfig{Leader: r.client.cfg.Leader, Apply: r.client.cfg.Apply, Log: zap.NewNop()})
	c.Hello(h)
	return c
}

func TestACloneIsRefused(t *testing.T) {
	for name, h := range map[string]Hello{"of the disk": clone, "with the same boot ID and address": original} {
		t.Run(name, func(t *testing.T) {
			r, _ := withOriginal(t)
			before, _ := r.server.sessionOf("n1")
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			err := r.second(h).Run(ctx)
			if duplicate, ok := errors.AsType[*DuplicateError](err); !ok || duplicate.Holder != "192.0.2.1" {
				t.Fatalf("the clone's client ended with: %v", err)
			}
			if after, _ := r.server.sessionOf("n1"); after != before {
				t.Error("the original has lost its session")
			}
		})
	}
}

// TestALiveCloneIsRefused checks that the leader rejects a clone of a running machine, even though the clone
// has the ticket of the open session.
func TestALiveCloneIsRefused(t *testing.T) {
	r, _ := withOriginal(t)
	open, _ := r.server.sessionOf("n1")
	live := candidate{Machine: original.Machine, Addr: original.Addr, Ticket: open.ticket, from: "192.0.2.2"}
	if _, ok := errors.AsType[*DuplicateError](r.server.admit(t.Context(), "n1", live)); !ok {
		t.Error("the clone was not refused")
	}
	live.from = open.candidate.from
	if err := r.server.admit(t.Context(), "n1", live); err != nil {
		t.Errorf("a node that reconnects: %v", err)
	}
}

// TestTheLeaderDoesNotRefuseItself checks that the leader accepts its own machine as a node. After a restore,
// the former leader may connect with the same node identity before the machine that replaced it.
func TestTheLeaderDoesNotRefuseItself(t *testing.T) {
	r := newRig(t, map[string]Method{})
	r.server.cfg.Machine = clone.Machine
	r.lead(t)
	r.client.Hello(original)
	background(t, r.client.Run)
	r.state(t, "the first state", func(*api.NodeState) bool { return true })
	if err := r.server.admit(t.Context(), "n1", candidate{Machine: clone.Machine, Addr: clone.Addr}); err != nil {
		t.Errorf("the leader's own host gets no session: %v", err)
	}
	if open, _ := r.server.sessionOf("n1"); r.server.isHeldByOther(t.Context(), open, clone.Machine) {
		t.Error("the leader tells its own host that another machine has its identity")
	}
}

// TestASessionThatOnlyLooksOpen checks that a node can reconnect after a reboot or a change of IP address,
// although its old connection was never closed.
func TestASessionThatOnlyLooksOpen(t *testing.T) {
	for name, h := range map[string]Hello{
		"reboot":      {Addr: original.Addr, Machine: clone.Machine},
		"new address": {Addr: clone.Addr, Machine: original.Machine},
	} {
		t.Run(name, func(t *testing.T) {
			r, stop := withOriginal(t)
			stop()
			r.eventually(t, "ready", nodeIs(swarm.NodeStateReady))
			transport, base, _ := r.client.cfg.Leader(t.Context())
			dead, err := r.client.connect(t.Context(), transport, base)
			if err != nil {
				t.Fatal(err)
			}
			defer dead.Close()
			if err := json.NewEncoder(dead).Encode(nodeFrame{Hello: &original}); err != nil {
				t.Fatal(err)
			}
			background(t, r.second(h).Run)
			r.state(t, "a new session", func(s *api.NodeState) bool { return s.Node.Addr == h.Addr && s.Node.Machine == h.Machine })
			if _, err := io.Copy(io.Discard, dead); err != nil {
				t.Logf("the old session ended with: %v", err)
			}
		})
	}
}

// TestAnotherMachineWaits checks that a different machine has to wait before it can take over a node's
// identity, because the original machine may only be restarting its daemon. A node that really moved to
// another machine is accepted later.
func TestAnotherMachineWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 1)
		s := NewServer(ServerConfig{Store: w.store, Hosts: allThere{}, Log: zap.NewNop()})
		s.term, s.heartbeatMonitor = t.Context(), w.heartbeatMonitor
		w.beating("m0", 0)
		if err := w.hello(t.Context(), "w1", usual, &original); err != nil {
			t.Fatal(err)
		}
		other := candidate{Machine: clone.Machine, Addr: clone.Addr}
		if err := s.admit(t.Context(), "w1", other); !errors.Is(err, errOtherMachine) {
			t.Errorf("at once: %v", err)
		}
		time.Sleep(reconnectTime)
		if err := s.admit(t.Context(), "w1", other); err != nil {
			t.Errorf("after %s: %v", reconnectTime, err)
		}
	})
}

func TestIsOtherMachine(t *testing.T) {
	for name, tt := range map[string]struct {
		last, now api.Machine
		addr      string
		want      bool
	}{
		"new address":                   {api.Machine{Boot: "1"}, api.Machine{Boot: "1"}, "b", false},
		"reboot":                        {api.Machine{Boot: "1"}, api.Machine{Boot: "2"}, "a", false},
		"reboot with a new address":     {api.Machine{Boot: "1", Hardware: "x"}, api.Machine{Boot: "2", Hardware: "x"}, "b", false},
		"upgrade":                       {api.Machine{}, api.Machine{Boot: "2"}, "b", false},
		"downgrade":                     {api.Machine{Boot: "1"}, api.Machine{}, "b", false},
		"other hardware":                {api.Machine{Boot: "1", Hardware: "x"}, api.Machine{Boot: "2", Hardware: "y"}, "a", true},
		"unknown hardware, new address": {api.Machine{Boot: "1"}, api.Machine{Boot: "2"}, "b", true},
	} {
		if got := isOtherMachine(&api.Node{Addr: "a", Machine: tt.last}, tt.now, tt.addr); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// TestLeasesAreFenced checks that a machine that takes over a node's identity can neither renew nor release
// the task leases of the previous machine.
func TestLeasesAreFenced(t *testing.T) {
	r := newRig(t, map[string]Method{})
	r.server.cfg.Renew = func(_ context.Context, _ string, tasks []string) []string { return tasks }
	task := func(id string, leased bool) *api.Task {
		return &api.Task{
			Meta: api.Meta{ID: id}, ServiceID: "s1", Revision: "r1", NodeID: "n1", Leased: leased,
			DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		}
	}
	lost := &api.Node{Meta: api.Meta{ID: "n1"}, Addr: original.Addr, Machine: original.Machine}
	lost.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown}, time.Now().Add(-time.Minute))
	r.update(t, lost, task("exclusive", true), task("plain", false))
	r.lead(t)
	r.client.Hello(clone)
	background(t, r.client.Run)
	r.state(t, "the tasks", func(s *api.NodeState) bool { return len(s.Tasks) == 2 })

	failed := swarm.TaskStatus{State: swarm.TaskStateFailed}
	r.client.Report([]api.TaskReport{{TaskID: "exclusive", Status: failed}})
	renewed, err := r.client.Renew(t.Context(), []string{"exclusive", "later"})
	if err != nil || !slices.Equal(renewed, []string{"later"}) {
		t.Errorf("renewed %v, %v", renewed, err)
	}
	r.client.Report([]api.TaskReport{{TaskID: "plain", Status: failed}})
	r.eventually(t, "the other task has failed", func(v *store.View) bool {
		plain, _ := v.Tasks.Get("plain")
		return plain.Status.State == swarm.TaskStateFailed
	})
	if exclusive, _ := r.store.View().Tasks.Get("exclusive"); exclusive.Status.State != swarm.TaskStateRunning {
		t.Errorf("the exclusive task is %s, which would end its lease", exclusive.Status.State)
	}
}

func TestAMachineAsksWhoHasItsIdentity(t *testing.T) {
	r, _ := withOriginal(t)
	for boot, want := range map[string]string{clone.Machine.Boot: "192.0.2.1", original.Machine.Boot: ""} {
		asked := IdentityRequest{Addr: netip.MustParseAddr("192.0.2.2"), Machine: api.Machine{Boot: boot}}
		request := httptest.NewRequest(http.MethodPost, PathIdentity, nil)
		request.Header.Set("Test-Node", "n1")
		if answer, err := r.server.AnswerIdentity(request, asked); err != nil || answer != (IdentityAnswer{Holder: want}) {
			t.Errorf("%s: %+v, %v", boot, answer, err)
		}
	}
}

func TestARefusedMachineIsListedWhileItReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connected(t, 1)
		identify := func(*http.Request) (string, error) { return "w1", nil }
		s := NewServer(ServerConfig{Store: l.store, Hosts: allThere{}, Identify: identify, Log: zap.NewNop()})
		s.term, s.heartbeatMonitor = t.Context(), l.heartbeatMonitor
		report := func(body string) error {
			var asked IdentityRequest
			if err := json.Unmarshal([]byte(body), &asked); err != nil {
				return err
			}
			_, err := s.AnswerIdentity(httptest.NewRequest(http.MethodPost, PathIdentity, nil), asked)
			return err
		}
		for _, bad := range []string{``, `{"Refused":true}`, `{"Addr":"no address","Refused":true}`} {
			if report(bad) == nil {
				t.Errorf("%q was accepted", bad)
			}
		}
		for range 10 {
			if err := report(`{"Addr":"192.0.2.2","Refused":true}`); err != nil {
				t.Fatal(err)
			}
			time.Sleep(DuplicateReportInterval)
			if got := l.node("w1").Duplicate.Addr; got != "192.0.2.2" {
				t.Fatalf("the refused machine is %q", got)
			}
		}
		time.Sleep(duplicateExpiry)
		if got := l.node("w1").Duplicate; got != (api.Duplicate{}) {
			t.Errorf("without reports: %+v", got)
		}
	})
}
