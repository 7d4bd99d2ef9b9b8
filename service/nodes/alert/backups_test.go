package alert

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestAlertsOfEachBackupTarget(t *testing.T) {
	now := time.Now()
	fine := api.BackupStatus{Target: "/near", Every: time.Hour, At: now}
	for _, c := range []struct {
		second api.BackupStatus
		want   []string
	}{
		{api.BackupStatus{Every: time.Hour, At: now}, nil},
		{api.BackupStatus{Every: time.Hour, At: now.Add(-3 * time.Hour)}, []string{kindBackup}},
		{api.BackupStatus{Every: time.Hour, At: now, Warning: "a path is too long", Incomplete: true}, []string{kindBackupIncomplete}},
		{api.BackupStatus{Every: time.Hour, At: now, Warning: "all files are read again"}, nil},
		{api.BackupStatus{At: now, PruneProblem: "access denied"}, []string{kindBackupPrune}},
		{api.BackupStatus{Every: time.Hour, At: now, Problem: "no route", Shrunk: "far smaller"}, []string{kindBackup, kindBackupShrunk}},
		{api.BackupStatus{At: now.Add(-2 * api.RecentBackup), PruneProblem: "access denied"}, nil},
	} {
		v := api.VolumeStatus{Name: "data", Backup: &fine, Backups: []api.BackupStatus{fine, c.second, c.second}}
		var got []string
		for _, found := range (facts{now: now}).backupConditions(v) {
			got = append(got, found.Kind)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: alerts %q, want %q", c.second, got, c.want)
		}
	}
}

func TestFailingTargetDoesNotHideAnother(t *testing.T) {
	now := time.Now()
	near := api.BackupStatus{Target: "/near", Every: time.Hour, At: now, Problem: "no space"}
	far := api.BackupStatus{Target: "/far", Every: time.Hour, At: now}
	alertWith := func(far api.BackupStatus) condition {
		v := api.VolumeStatus{Name: "data", Backup: &near, Backups: []api.BackupStatus{near, far}}
		return facts{now: now}.backupConditions(v)[0]
	}
	one := alertWith(far)
	far.Problem = "no route"
	both := alertWith(far)
	if both.Occasion == one.Occasion || !strings.Contains(both.Summary, "/far") || !strings.Contains(both.Reason, "no route") {
		t.Errorf("the second failure sends no message: %+v follows %+v", both.Alert, one.Alert)
	}
}

func TestAlertsOfAContinuousBackup(t *testing.T) {
	now := time.Now()
	status := &api.ContinuousStatus{CheckedAt: now}
	conditions := func() []condition {
		return facts{now: now}.fullBackupConditions(api.FullBackupStatus{Target: "/b", Every: time.Hour, DueFrom: now, Continuous: status})
	}
	status.Timeline.Gaps = []api.TimelineGap{
		{From: now.Add(-time.Hour), To: now.Add(-time.Minute)},
		{From: now.Add(-time.Hour), Volumes: []string{"new"}, IsFirstCopy: true},
		{From: now.Add(-time.Minute), Volumes: []string{"db"}, Stacks: []string{"shop"}, Why: "no space"},
		{From: now.Add(-59 * time.Second), Volumes: []string{"posts"}},
	}
	got := conditions()
	if len(got) != 2 || got[0].lingers || got[0].Reason != "no space" || !slices.Equal(got[0].stacks, []string{"shop"}) || !got[1].lingers {
		t.Errorf("got %+v, want an alert for shop, and none yet for the brief gap", got)
	}

	status.CheckedAt, status.Problem = now.Add(-time.Hour), "cannot prune"
	subjects := map[subject]bool{}
	for _, c := range conditions() {
		subjects[subjectOf(c.Alert)] = true
		if c.Kind != kindBackup {
			t.Errorf("%+v has the wrong kind", c.Alert)
		}
	}
	if len(subjects) != 4 {
		t.Errorf("got %v, want two gaps, the problem and the stale status", subjects)
	}
}
