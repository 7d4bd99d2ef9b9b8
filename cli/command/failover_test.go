package command

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errRefused := errors.New("connection refused")
		var mu sync.Mutex
		var dialed, switched []string
		states := map[string]string{"own": "up", "second": "refuses", "third": "up"}
		f := &failover{own: "own", current: "own", hosts: []string{"own", "second", "third"}, headStart: time.Second}
		f.onSwitch = func(host string) { switched = append(switched, host) }
		f.dial = func(ctx context.Context, host string) (net.Conn, error) {
			mu.Lock()
			dialed = append(dialed, host)
			mu.Unlock()
			switch states[host] {
			case "up":
				conn, _ := net.Pipe()
				return conn, nil
			case "silent":
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return nil, errors.Join(errRefused, errors.New(host))
		}
		connect := func(want ...string) error {
			t.Helper()
			dialed = nil
			_, err := f.connect(t.Context())
			if !slices.Equal(dialed, want) {
				t.Errorf("dialed %q, want %q", dialed, want)
			}
			return err
		}
		if err := connect("own"); err != nil {
			t.Fatal(err)
		}
		states["own"] = "silent"
		if err := errors.Join(connect("own", "second", "third"), connect("third")); err != nil || !slices.Equal(switched, []string{"third"}) {
			t.Fatalf("switched to %q: %v", switched, err)
		}
		states["own"], states["third"] = "refuses", "refuses"
		if err := connect("third", "own", "second"); err == nil || err.Error() != "connection refused\nown" {
			t.Errorf("without any manager, the error is %v", err)
		}
	})
}
