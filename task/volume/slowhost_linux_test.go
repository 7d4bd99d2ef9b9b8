package volume

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/breaker"
	"github.com/shoal-cluster/shoal/task/mountcheck"
)

func TestBackupTargetOnSleepingDisk(t *testing.T) {
	job := api.VolumeJob{Backup: &api.BackupPlan{Target: api.BackupTarget{URL: t.TempDir()}}}
	synctest.Test(t, func(t *testing.T) {
		a := &Agent{}
		a.Disks.Mounts = mountcheck.New(func(string) { time.Sleep(10 * time.Second) })
		store, err := a.openTarget(t.Context(), job)
		must(t, err)
		must(t, store.Close())

		a.Disks.Mounts = mountcheck.New(func(string) { <-t.Context().Done() })
		for _, want := range []time.Duration{30 * time.Second, 0} {
			start := time.Now()
			if _, err := a.openTarget(t.Context(), job); !errdefs.IsUnavailable(err) || time.Since(start) != want {
				t.Errorf("a hung target returns %v after %s, want an error after %s", err, time.Since(start), want)
			}
		}
	})
}

// stalledEngine answers no request before a given time.
type stalledEngine struct {
	Engine
	breaker *breaker.Breaker
	until   time.Time
}

func (e stalledEngine) RoundTrip(req *http.Request) (*http.Response, error) {
	if !notify.Sleep(req.Context(), time.Until(e.until)) {
		return nil, req.Context().Err()
	}
	return &http.Response{Body: http.NoBody}, nil
}

func (e stalledEngine) Shell(ctx context.Context, _, _ string) error {
	_, err := e.breaker.Wrap(e).RoundTrip(httptest.NewRequestWithContext(ctx, http.MethodGet, "/containers/json", nil))
	return err
}

func TestPostBackupCommandWaitsForStalledEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := stalledEngine{breaker: breaker.New(), until: time.Now().Add(10 * time.Second)}
		defer e.breaker.Close()
		a := &Agent{Config: Config{Engine: e}}
		m := &backupMember{commands: []backupCommands{{service: "db", after: "unlock"}}}
		a.runWithBackupCommands(t.Context(), []*backupMember{m}, func() {})
		if len(m.warnings) > 0 || time.Now().Before(e.until) {
			t.Errorf("the command did not run: %q", m.warnings)
		}
	})
}
