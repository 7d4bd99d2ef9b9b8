package metrics

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func someBackupTargets() []*api.FullBackupTarget {
	at := time.Unix(2000, 0)
	daily := &api.FullBackupTarget{
		CompleteAt:   at,
		Outcome:      &api.FullBackupOutcome{Error: "denied"},
		Data:         map[string]time.Time{"db": at, "lost": at},
		Verification: &api.Verification{},
	}
	daily.Plan.Target.URL = "s3://b"
	daily.Plan.Every = 24 * time.Hour
	daily.Verification.Results.Stacks = []api.StackVerification{{Stack: "shop", Result: api.VerifyFailed, PassedAt: at, Duration: time.Minute}}
	sameURL := &api.FullBackupTarget{Outcome: &api.FullBackupOutcome{}}
	sameURL.Plan.Target.URL = "s3://b"
	continuous := &api.FullBackupTarget{Continuous: &api.ContinuousStatus{CheckedAt: time.Now().Add(time.Hour), Timeline: api.Timeline{Since: at, Until: at}}}
	continuous.Plan.Target.URL = "/continuous"
	return []*api.FullBackupTarget{sameURL, daily, continuous}
}

func TestFullBackups(t *testing.T) {
	text, _ := scrape(t, all, "")
	for _, want := range []string{
		`shoal_backup_timestamp_seconds{target="s3://b"} 2000`,
		`shoal_backup_interval_seconds{target="s3://b"} 86400`,
		`shoal_backup_failed{target="s3://b"} 1`,
		`shoal_backup_verify_timestamp_seconds{stack="shop",target="s3://b"} 2000`,
		`shoal_backup_verify_failed{stack="shop",target="s3://b"} 1`,
		`shoal_backup_verify_duration_seconds{stack="shop",target="s3://b"} 60`,
		`shoal_volume_backup_timestamp_seconds{target="s3://b",volume="lost"} 2000`,
		`shoal_volume_backup_interval_seconds{target="s3://b",volume="lost"} 86400`,
		`shoal_volume_backup_timestamp_seconds{target="s3://b",volume="db"} 1000`,
	} {
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("%s is missing", want)
		}
	}
}

func TestContinuousBackup(t *testing.T) {
	text, _ := scrape(t, all, "")
	if want := `shoal_volume_backup_lag_seconds{target="/continuous",volume="db"} 15`; !strings.Contains(text, "\n"+want+"\n") {
		t.Errorf("%s is missing", want)
	}
	if strings.Contains(text, `shoal_volume_backup_lag_seconds{target="s3://b"`) {
		t.Error("a target without a continuous backup has a lag")
	}
}
