package docker

import (
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

func socketsAt(text string) (all []netip.AddrPort) {
	for field := range strings.FieldsSeq(text) {
		all = append(all, netip.MustParseAddrPort(field))
	}
	return all
}

func TestListensOn(t *testing.T) {
	for sockets, want := range map[string]string{
		"0.0.0.0:80":             "true false",
		"0.0.0.0:80 [::]:80":     "true true",
		"0.0.0.0:80 [::1]:80":    "true false",
		"[::ffff:10.0.0.8]:80":   "true false",
		"127.0.0.11:80 [::]:443": "false false",
	} {
		if got := fmt.Sprint(listensOn(socketsAt(sockets), 80)); got != want {
			t.Errorf("%s: got %s, want %s", sockets, got, want)
		}
	}
}

// TestSocketWatcher tests a server that starts listening late, first on IPv4 and then on IPv6, while the
// daemon has only just started.
func TestSocketWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProbes(kernelNetwork{})
		defer p.close()
		var sockets atomic.Value
		var hints atomic.Int32
		p.setNotifier(func(string) { hints.Add(1) })
		p.sockets.listeners = func(int, string) ([]netip.AddrPort, error) { return socketsAt(sockets.Load().(string)), nil }
		inspect := func() *api.Listening {
			c := &task.Container{TaskID: "t1", Phase: task.Running, PID: 7, Listening: &api.Listening{Open: []uint16{80}}}
			p.sockets.addFindings(c)
			return c.Listening
		}
		after := func(now string, wantHints int32, want string) {
			t.Helper()
			sockets.Store(now)
			time.Sleep(time.Second)
			if got := fmt.Sprint(inspect().IPv4Only); got != want || hints.Load() != wantHints {
				t.Errorf("sockets %q: IPv4 only on %s after %d hints, want %s after %d", now, got, hints.Load(), want, wantHints)
			}
		}

		sockets.Store("0.0.0.0:80")
		if got := inspect(); got != nil {
			t.Errorf("without the node's state, the status would become %+v", got)
		}
		ports := []api.Port{{Protocol: "tcp", Target: 80, Published: 8080}, {Protocol: "udp", Target: 514, Published: 514}}
		state := &api.NodeState{
			Tasks:     map[string]*api.Assignment{"t1": {Task: &api.Task{ServiceID: "s1", Networks: []api.Attachment{{Dual: true}}}}},
			Endpoints: map[string]*api.Endpoint{"s1": {Ports: ports}},
		}
		p.sockets.useState(func() *api.NodeState { return state })
		after("0.0.0.0:80 0.0.0.0:9000", 1, "[{tcp 80}]")
		after("0.0.0.0:80 0.0.0.0:514", 2, "[{tcp 80} {udp 514}]")
		after("0.0.0.0:80 [::]:80 0.0.0.0:514", 3, "[{udp 514}]")
	})
}
