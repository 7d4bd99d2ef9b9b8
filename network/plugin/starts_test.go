//go:build linux

package plugin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"
)

// TestRetryStarts checks that containers that failed to start because they got no IP address are started once
// the cluster has a leader. Containers that failed for another reason are not started.
func TestRetryStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := map[string]string{
			"no daemon":   `legacy plugin: could not read CA certificate "` + absentCA + `": no such file or directory`,
			"dead daemon": `Post "http://%2Frun%2Fdocker%2Fplugins%2Fshoal.sock/IpamDriver.RequestAddress": connection refused`,
			"no leader":   "failed to set up container networking: remote: " + noAddress + ": there is no leader",
			"locked":      `remote: this manager is locked: no address can be had for the container before "shoal swarm unlock"`,
			"port":        "Bind for 0.0.0.0:80 failed: port is already allocated",
		}
		started, engine := []string{}, errors.New("the engine is starting")
		g := NewAttachments(AttachmentsConfig{
			Log:          zap.NewNop(),
			FailedStarts: func(context.Context) (map[string]string, error) { return maps.Clone(failed), engine },
			Start: func(_ context.Context, name string) error {
				started = append(started, name)
				delete(failed, name)
				return nil
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- g.RetryStarts(ctx) }()
		synctest.Wait()
		engine = nil
		if synctest.Wait(); len(started) > 0 {
			t.Errorf("without a leader: %v", started)
		}
		g.Online(true)
		synctest.Wait()
		slices.Sort(started)
		if want := []string{"dead daemon", "locked", "no daemon", "no leader"}; !slices.Equal(started, want) {
			t.Errorf("started %v, want %v", started, want)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
