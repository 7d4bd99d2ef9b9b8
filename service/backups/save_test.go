package backups

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

// listArchive has only the descriptions of backups, and room for a number of them.
type listArchive struct {
	Archive
	all     []Backup
	room    int
	readErr error
	damage  error
	limits  []int64
}

func (*listArchive) MomentIDs(context.Context) ([]string, error)             { return nil, nil }
func (*listArchive) RemoveMoments(context.Context, []string) (uint64, error) { return 0, nil }

func (*listArchive) ID() string   { return "" }
func (*listArchive) Close() error { return nil }

func (*listArchive) Plan() *api.BackupPlan {
	return &api.BackupPlan{Target: api.BackupTarget{URL: "/mnt/backups"}}
}

func (a *listArchive) List(context.Context) ([]Backup, []string, error) {
	return slices.Clone(a.all), nil, nil
}

func (a *listArchive) Save(_ context.Context, b Backup, _ io.WriterTo) (Backup, error) {
	if len(a.all) >= a.room {
		return b, api.WithCode(errors.New("no space"), api.ReasonTargetFull)
	}
	b.ID = "new"
	a.all = append(a.all, b)
	return b, nil
}

func (a *listArchive) ReadBack(_ context.Context, r ReadBackRequest, _ func(uint64)) (ReadBackResult, error) {
	a.limits = append(a.limits, r.MaxBytes)
	return ReadBackResult{Damage: a.damage}, a.readErr
}

func (a *listArchive) Prune(_ context.Context, remove []string, _ []Backup) (uint64, error) {
	a.all = slices.DeleteFunc(a.all, func(b Backup) bool { return slices.Contains(remove, b.ID) })
	return 0, nil
}

// newSaver returns a saver that keeps one backup. Its archive has two, between which a volume was emptied.
func newSaver(t *testing.T, room int) (*saver, *listArchive) {
	w := controltest.New(t)
	w.Put(&api.Node{Meta: api.Meta{ID: "leader"}})
	a := &listArchive{room: room, all: []Backup{
		{ID: "large", Data: []Data{{Name: "queue", Size: api.DataSize{Bytes: 5}}}},
		{ID: "small", Data: []Data{{Name: "queue"}}},
	}}
	for i := range a.all {
		a.all[i].Header.ClusterID = w.View().Cluster().ID
		a.all[i].Header.Saved = w.Control.Now()
	}
	s := &saver{leader: leader{Control: w.Control, self: "leader"}, activity: &activity{opened: a}}
	s.request.Keep.Last = 1
	return s, a
}

func (a *listArchive) ids() (ids []string) {
	for _, b := range a.all {
		ids = append(ids, b.ID)
	}
	return ids
}

func TestOnlyAConfirmationOnAFullTargetRemovesAHeldBackup(t *testing.T) {
	for _, c := range []struct {
		room         int
		confirmPrune bool
		want         []string
	}{
		{3, true, []string{"large", "new"}},
		{2, false, []string{"large", "small"}},
		{2, true, []string{"new"}},
		{1, true, []string{"small"}},
	} {
		s, a := newSaver(t, c.room)
		s.confirmPrune = c.confirmPrune
		err := s.run(t.Context(), "")
		if diff := cmp.Diff(c.want, a.ids()); diff != "" || (err == nil) != slices.Contains(c.want, "new") {
			t.Errorf("%+v: error %v, backups (-want +got):\n%s", c, err, diff)
		}
	}
}

func TestFullTargetLosesNoBackupBeforeAllAreKnownToBeIntact(t *testing.T) {
	for cause, spoil := range map[string]func(*saver, *listArchive){
		"download cap exceeded": func(_ *saver, a *listArchive) { a.readErr = errors.New("download cap exceeded") },
		"wrong checksum":        func(_ *saver, a *listArchive) { a.damage = errors.New("wrong checksum") },
		"--read-back-limit":     func(s *saver, _ *listArchive) { s.request.ReadBackLimit = new(int64(0)) },
	} {
		s, a := newSaver(t, 2)
		s.confirmPrune = true
		spoil(s, a)
		err := s.run(t.Context(), "")
		if err == nil || !strings.Contains(err.Error(), cause) || !slices.Equal(a.ids(), []string{"large", "small"}) {
			t.Errorf("%s: error %v, backups %v", cause, err, a.ids())
		}
	}
}

func TestVerifyFreesAFullTargetWithAReadBackLimit(t *testing.T) {
	s, a := newSaver(t, 2)
	a.all[1].Data = a.all[0].Data // Nothing has shrunk.
	r := api.FullBackupRequest{Keep: api.Retention{Last: 1}, ReadBackLimit: new(int64(0))}
	if o := saveAll(t, s.leader, a, r).Outcome; !strings.Contains(o.Error, "once with --verify") {
		t.Errorf("without the flag, the outcome is %+v", o)
	}
	r.Verify = true
	if o := saveAll(t, s.leader, a, r).Outcome; !slices.Equal(a.ids(), []string{"new"}) {
		t.Errorf("with the flag, the backups are %v, and the outcome is %+v", a.ids(), o)
	}
}

// saveAll requests a backup as a client does, runs it, and returns the target's record.
func saveAll(t *testing.T, l leader, a *listArchive, r api.FullBackupRequest) *api.FullBackupTarget {
	t.Helper()
	r.Target = a.Plan().Target
	r.Passphrase = secret.New("correct horse")
	open := func(context.Context, OpenOptions) (Archive, error) { return a, nil }
	started, err := Save(t.Context(), l.Control, open, r)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.backUp(t.Context(), targetAt(l.View(), r.Target).ID, started.ID); err != nil {
		t.Fatal(err)
	}
	return targetAt(l.View(), r.Target)
}

func TestLowerKeepFlagsAreNoConfirmation(t *testing.T) {
	s, a := newSaver(t, 3)
	saveAll(t, s.leader, a, api.FullBackupRequest{Keep: api.Retention{Daily: 1}})
	a.room = 2
	a.all[1].Data = []Data{{Name: "queue"}}
	a.all[1].ID = "small"
	o := saveAll(t, s.leader, a, api.FullBackupRequest{Keep: api.Retention{Last: 1}}).Outcome
	if !slices.Equal(a.ids(), []string{"large", "small"}) || !strings.Contains(o.Error, "--confirm-prune also removes") {
		t.Errorf("the backups are %v, and the outcome is %+v", a.ids(), o)
	}
}

func TestScheduleDoesNotRepeatAConfirmation(t *testing.T) {
	s, a := newSaver(t, 2)
	target := saveAll(t, s.leader, a, api.FullBackupRequest{Keep: api.Retention{Last: 1}, Every: time.Hour, ConfirmPrune: true})
	warnings := strings.Join(target.Outcome.Warnings, "\n")
	if !slices.Equal(a.ids(), []string{"new"}) || !strings.Contains(warnings, "--confirm-prune has removed backup large,") {
		t.Errorf("the backups are %v, and the outcome is %+v", a.ids(), target.Outcome)
	}
	if target.Plan.Every != time.Hour || target.Plan.ConfirmPrune {
		t.Errorf("the schedule is %+v", target.Plan)
	}
}

func TestFailedReadBackDoesNotPreventTheBackup(t *testing.T) {
	s, a := newSaver(t, 3)
	a.readErr = errors.New("download cap exceeded")
	s.request.ReadBackLimit = new(int64(500))
	if err := s.run(t.Context(), ""); err != nil || !s.outcome.IsComplete() {
		t.Fatalf("the outcome is %+v: %v", s.outcome, err)
	}
	want := []any{"download cap exceeded", "", []int64{500}}
	if diff := cmp.Diff(want, []any{s.outcome.ReadBackProblem, s.outcome.Damage, a.limits}); diff != "" {
		t.Errorf("problem, damage and limits (-want +got):\n%s", diff)
	}
}

func TestBackupOfADatabaseThatWasInitializedAgainIsKeptForAWeek(t *testing.T) {
	var all []Backup
	for i, at := range []string{"2026-05-01 01", "2026-05-02 01", "2026-05-08 01", "2026-05-10 01"} {
		b := backupAt(t, at)
		d := Data{Name: "db", At: b.At(), Size: api.DataSize{Files: 1000, Bytes: 1 << 30}}
		if i > 0 {
			d.Emptied = "once"
		}
		d.StartedOverAt = startedOverAt(d, all)
		b.Data = []Data{d}
		all = append(all, b)
		kept := keptIDs(all, api.Retention{Last: 1})
		all = slices.DeleteFunc(all, func(b Backup) bool { return !slices.Contains(kept, b.ID) })
		if slices.Contains(kept, "2026-05-01 01") != (i < 3) {
			t.Errorf("at %s, the kept backups are %q", at, kept)
		}
	}
}

func TestRestoreChoosesAHistory(t *testing.T) {
	v := controltest.New(t).View()
	a := &listArchive{all: []Backup{backupAt(t, "2026-05-01 01"), backupAt(t, "2026-05-02 01"), backupAt(t, "2026-05-02 09")}}
	for i := range a.all {
		a.all[i].Header.ClusterID = v.Cluster().ID
	}
	a.all[2].RestoredAt = []time.Time{a.all[0].At().Add(time.Hour)}
	rehearsal := a.all[2].history().Name()
	for want, r := range []api.RestoreRequest{{History: rehearsal, At: a.all[1].At()}, {}, {History: rehearsal}} {
		if got, _, err := choose(t.Context(), a, r, v); err != nil || got.ID != a.all[want].ID {
			t.Errorf("%+v restores %q, want %s: %v", r, got.ID, a.all[want].ID, err)
		}
	}
	for want, r := range map[string]api.RestoreRequest{
		rehearsal:          {},
		`--history "typo"`: {History: "typo"},
		"has no backup":    {History: rehearsal, Backup: a.all[1].ID},
	} {
		if _, _, err := choose(t.Context(), a, r, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v has the error %v, want one with %q", r, err, want)
		}
	}
}

func TestClusterWithAServiceIsNotEmpty(t *testing.T) {
	w := controltest.New(t)
	if got := contentsOf(w.View()); len(got) > 0 {
		t.Errorf("a new cluster has %q", got)
	}
	w.Create(controltest.Spec("web"))
	if err := CheckEmpty(w.View(), "node1"); err == nil || !strings.Contains(err.Error(), "1 service") {
		t.Errorf("the error is %v", err)
	}
}

func TestClusterWithOnlyATokenGetsAWayToRestore(t *testing.T) {
	w := controltest.New(t)
	w.Put(&api.Token{Meta: api.Meta{ID: api.NewID()}})
	if err := CheckEmpty(w.View(), "node1"); err == nil || !strings.Contains(err.Error(), "shoal token rm") {
		t.Errorf("with only a token, the error is %v", err)
	}
	w.Create(controltest.Spec("web"))
	if err := CheckEmpty(w.View(), "node1"); err == nil || strings.Contains(err.Error(), "shoal token rm") {
		t.Errorf("with a service, the error is %v", err)
	}
}
