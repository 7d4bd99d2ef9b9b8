package volumes

import (
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestOnlyAPersonEndsSparing(t *testing.T) {
	keep := api.BackupPlan{Target: api.BackupTarget{URL: "/backups"}, Keep: 2}
	schedule := keep
	schedule.Every = time.Hour
	for name, c := range map[string]struct {
		op   api.VolumeOperation
		ends bool
	}{
		"a script with --keep": {api.VolumeOperation{Backup: &keep}, false},
		"the schedule":         {api.VolumeOperation{Backup: &schedule, Scheduled: true}, false},
		"a confirmation":       {api.VolumeOperation{Backup: &keep, ConfirmPrune: true}, true},
		"a new schedule":       {api.VolumeOperation{Backup: &schedule}, true},
	} {
		other := api.VolumeBackup{Plan: keep, At: time.Now()}
		u := &Use{Volume: &api.Volume{Created: true, Backup: &api.VolumeBackup{}, OtherBackups: []api.VolumeBackup{other}}}
		u.suspendPruning()
		job := new(planner).planForJob(u, &c.op)
		after := recordAfter(*u.BackupTo(&keep), &c.op, result{}, "n1")
		if (job.Keep == 2) != c.ends || (after.Plan.Keep == 2) != c.ends || after.EarlierAt.IsZero() != c.ends {
			t.Errorf("%s: the node is to keep %d, and the record is %+v", name, job.Keep, after)
		}
	}
}

func TestRecordFollowsTheRepository(t *testing.T) {
	b := api.VolumeBackup{Plan: api.BackupPlan{Target: api.BackupTarget{URL: "/backups"}, Every: time.Hour, Keep: 2}}
	for i, step := range []struct {
		node            string
		report          *api.RepositoryReport
		problem, shrunk string
		nodes           []string
	}{
		{"n1", &api.RepositoryReport{ID: "a", PruneProblem: "denied"}, "denied", "", []string{"n1"}},
		{"n1", &api.RepositoryReport{ID: "a", Shrunk: "smaller"}, "denied", "smaller", []string{"n1"}},
		{"n2", &api.RepositoryReport{Shrunk: "smaller"}, "denied", "smaller", []string{"n1", "n2"}},
		{"n3", &api.RepositoryReport{ID: "a", Pruned: true}, "", "", []string{"n2", "n3"}}, // n3 shares its backup directory with n1
	} {
		op := api.VolumeOperation{Backup: &b.Plan, Scheduled: true}
		b = recordAfter(b, &op, result{JobResult: api.JobResult{Repository: step.report}}, step.node)
		var nodes []string
		for _, l := range b.Locations {
			nodes = append(nodes, l.NodeID)
		}
		if b.PruneProblem != step.problem || b.Shrunk != step.shrunk || !slices.Equal(nodes, step.nodes) {
			t.Errorf("step %d: %+v", i, b)
		}
	}
}

func TestOnlyTheLastBackupCountsAsIncomplete(t *testing.T) {
	var b api.VolumeBackup
	for _, incomplete := range []bool{true, false} {
		r := result{JobResult: api.JobResult{Repository: &api.RepositoryReport{Incomplete: incomplete}}}
		b = recordAfter(b, &api.VolumeOperation{Backup: &api.BackupPlan{}}, r, "n1")
		if b.Incomplete != incomplete {
			t.Errorf("after a backup with Incomplete %v: %+v", incomplete, b)
		}
	}
}

func TestEndingAScheduleConfirmsNothing(t *testing.T) {
	plan := api.BackupPlan{Target: api.BackupTarget{URL: "/backups"}, Every: time.Hour, Keep: 2}
	u := &Use{Volume: &api.Volume{Created: true, Backup: &api.VolumeBackup{Plan: plan, At: time.Now()}}}
	u.suspendPruning()
	u.EndSchedules("")
	script := api.BackupPlan{Target: plan.Target, Keep: 2}
	if job := new(planner).planForJob(u, &api.VolumeOperation{Backup: &script}); job.Keep != 0 {
		t.Errorf("the node is to remove all but %d backups", job.Keep)
	}
}

func TestSkippedFilesOfAMemberAreNamed(t *testing.T) {
	saved := []api.MemberResult{
		{Name: "logs", Warnings: []string{"a socket was skipped"}},
		{Name: "wal", Warnings: []string{"a disk is mounted on archive"}, Repository: api.RepositoryReport{Incomplete: true}},
	}
	got := skippedInMembers(saved)
	if len(got) != 1 || got[0] != "volume wal of the same group is incomplete: a disk is mounted on archive" {
		t.Errorf("the warnings are %q", got)
	}
}
