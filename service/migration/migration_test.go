package migration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

const recordings = "../../internal/membership/testdata/releases"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, s *store.Store, objects ...api.Object) {
	t.Helper()
	for _, o := range objects {
		must(t, s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(o) }))
	}
}

// recorded returns a store with the objects that an earlier release has written.
func recorded(t *testing.T, name string) *store.Store {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(recordings, name, "objects"))
	must(t, err)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	snapshot := fmt.Sprintf("{\"Format\":1,\"Index\":100000}\n%s\n{\"End\":true,\"Count\":%d}\n", strings.Join(lines, "\n"), len(lines))
	s := store.New()
	must(t, s.Restore(strings.NewReader(snapshot)))
	return s
}

func node(id string, role swarm.NodeRole, version api.ClusterVersion) *api.Node {
	return &api.Node{Meta: api.Meta{ID: id}, Role: role, Features: api.FeaturesOf(version)}
}

// anyContent is a content store that accepts everything.
type anyContent struct{ control.ContentStore }

func (anyContent) Put(string, api.Blob, io.Reader) error        { return nil }
func (anyContent) Replicate(context.Context, api.Content) error { return nil }

// lead does what a new leader does.
func lead(ctx context.Context, s *store.Store) error {
	if err := Prepare(ctx, s); err != nil {
		return err
	}
	return Complete(ctx, control.New(control.Config{Store: s, Content: anyContent{}, Log: zap.NewNop()}))
}

// leader is a proposer that applies some transactions, and then fails like a manager that has lost its leadership.
type leader struct {
	store *store.Store
	left  int
	log   []byte
}

func connectLeader(s *store.Store, transactions int) *leader {
	l := &leader{store: s, left: transactions}
	s.Connect(l)
	return l
}

func (l *leader) Apply(_ context.Context, data []byte) error {
	if l.left == 0 {
		return errors.New("not the leader")
	}
	l.left--
	l.log = append(l.log, data...)
	return l.store.Apply(l.store.View().Index+1, data)
}

// withoutMeta returns the objects as JSON, without the versions and times that depend on the transactions.
func withoutMeta(t *testing.T, v *store.View) (all []string) {
	t.Helper()
	for o := range v.Objects() {
		raw, err := json.Marshal(o)
		must(t, err)
		var fields map[string]json.RawMessage
		must(t, json.Unmarshal(raw, &fields))
		for _, name := range []string{"Version", "CreatedAt", "UpdatedAt", "Since"} {
			delete(fields, name)
		}
		raw, err = json.Marshal(fields)
		must(t, err)
		all = append(all, string(raw))
	}
	return all
}

// running returns what decides which containers run.
func running(t *testing.T, v *store.View) string {
	t.Helper()
	all := []any{slices.Collect(v.Tasks.All()), slices.Collect(v.Revisions.All())}
	for s := range v.Services.All() {
		all = append(all, s.Spec, s.Revision, s.Endpoint, s.UpdateStatus)
	}
	raw, err := json.Marshal(all)
	must(t, err)
	return string(raw)
}

func TestEveryRecordingSurvivesACrashAfterEachTransaction(t *testing.T) {
	entries, err := os.ReadDir(recordings)
	must(t, err)
	for _, entry := range entries {
		t.Run(entry.Name(), func(t *testing.T) {
			upgraded := func() *store.Store {
				s := recorded(t, entry.Name())
				for _, n := range s.View().Managers() {
					n = api.Clone(n)
					n.Features = api.Features()
					put(t, s, n)
				}
				return s
			}
			s := upgraded()
			before := running(t, s.View())
			must(t, lead(t.Context(), s))
			if !isConverted(s.View()) || running(t, s.View()) != before {
				t.Fatalf("converted: %t; before:\n%s\nafter:\n%s", isConverted(s.View()), before, running(t, s.View()))
			}
			want := withoutMeta(t, s.View())
			for transactions, hasCrashed := 0, true; hasCrashed; transactions++ {
				s := upgraded()
				l := connectLeader(s, transactions)
				hasCrashed = lead(t.Context(), s) != nil
				l.left = -1
				must(t, lead(t.Context(), s))
				if got := withoutMeta(t, s.View()); !slices.Equal(got, want) {
					t.Fatalf("after a crash at transaction %d:\n%s\nwant\n%s", transactions, got, want)
				}
			}
		})
	}
}

// While versions are mixed, every new leader repeats the early steps.
func TestEarlyStepsWriteOnlyOnce(t *testing.T) {
	entries, err := os.ReadDir(recordings)
	must(t, err)
	for _, entry := range entries {
		s := recorded(t, entry.Name())
		must(t, Prepare(t.Context(), s))
		index := s.View().Index
		must(t, Prepare(t.Context(), s))
		if v := s.View(); v.Index != index || v.DataVersion() != api.NewClusterVersion(0, 5) {
			t.Errorf("%s: %d more transactions, and data version %s", entry.Name(), v.Index-index, v.DataVersion())
		}
	}
}

func TestEarlyStepsComeFirst(t *testing.T) {
	for i, s := range steps {
		if (s.early == nil) == (s.final == nil) || i > 0 && s.early != nil && steps[i-1].early == nil {
			t.Errorf("step %q is out of order, or is both early and final", s.name)
		}
	}
}

func TestConversionWaitsOnlyForManagers(t *testing.T) {
	const manager, worker = swarm.NodeRoleManager, swarm.NodeRoleWorker
	cluster := func(state api.MaintenanceState, managerPhase api.StepPhase) *api.Cluster {
		run := &api.Maintenance{Kind: api.MaintenanceUpgrade, State: state}
		run.Steps = []api.MaintenanceStep{{NodeID: "m2", Phase: managerPhase}, {NodeID: "w", Phase: api.StepFailed}}
		return &api.Cluster{Meta: api.Meta{ID: "c"}, Maintenance: run}
	}
	promoted := node("w", worker, api.OldestVersion)
	promoted.Spec.Role = manager
	synctest.Test(t, func(t *testing.T) {
		s := store.New()
		l := connectLeader(s, -1)
		put(t, s, cluster(api.MaintenanceCompleted, api.StepDone), promoted)
		put(t, s, node("m1", manager, api.CurrentVersion), node("m2", manager, api.OldestVersion))
		var job sync.WaitGroup
		job.Go(func() {
			if err := lead(t.Context(), s); err != nil {
				t.Error(err)
			}
		})
		for _, step := range []struct {
			what    string
			objects []api.Object
		}{
			{"a manager is old", nil},
			{"an old node is about to become a manager", []api.Object{node("m2", manager, api.CurrentVersion)}},
			{"a manager may return to its old binary", []api.Object{cluster(api.MaintenanceRunning, api.StepRecovering), node("w", worker, api.OldestVersion)}},
			{"the upgrade of a manager has failed", []api.Object{cluster(api.MaintenanceFailed, api.StepFailed)}},
		} {
			put(t, s, step.objects...)
			synctest.Wait()
			if got := s.View().DataVersion(); got >= api.CurrentVersion {
				t.Fatalf("%s, but the data has version %s", step.what, got)
			}
		}
		put(t, s, cluster(api.MaintenanceFailed, api.StepDone))
		synctest.Wait()
		if !isConverted(s.View()) {
			t.Fatal("an old worker whose upgrade has failed holds the conversion up")
		}
		job.Wait()
		must(t, lead(t.Context(), s))
		if n := bytes.Count(l.log, []byte(`"Kind":"cluster","Op":"check"`)); n != 1 {
			t.Errorf("the state was resent %d times", n)
		}
	})
}

// TestConversionRacesWithAnOldManager commits one of two transactions while the other one is running.
func TestConversionRacesWithAnOldManager(t *testing.T) {
	becomeOld := func(id string) func(*store.Tx) error {
		return func(tx *store.Tx) error {
			if tx.DataVersion() > api.OldestVersion {
				return nil
			}
			return tx.Put(node(id, swarm.NodeRoleManager, api.OldestVersion))
		}
	}
	for name, c := range map[string]struct {
		first, second func(*store.Tx) error
		isRaised      bool
	}{
		"the join commits first":       {becomeOld("new"), raiseDataVersion, false},
		"the downgrade commits first":  {becomeOld("m"), raiseDataVersion, false},
		"the conversion commits first": {raiseDataVersion, becomeOld("new"), true},
	} {
		s := store.New()
		put(t, s, &api.Cluster{Meta: api.Meta{ID: "c"}}, node("m", swarm.NodeRoleManager, api.CurrentVersion))
		commitFirst := sync.OnceValue(func() error { return s.Update(t.Context(), c.first) })
		must(t, s.Update(t.Context(), func(tx *store.Tx) error { return errors.Join(c.second(tx), commitFirst()) }))
		hasOld := slices.ContainsFunc(s.View().Managers(), func(n *api.Node) bool { return !n.Supports(api.CurrentVersion) })
		if isRaised := s.View().DataVersion() == api.CurrentVersion; isRaised != c.isRaised || hasOld == isRaised {
			t.Errorf("%s: the data version has risen: %t; there is an old manager: %t", name, isRaised, hasOld)
		}
	}
}
