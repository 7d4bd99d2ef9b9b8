package stay

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

// node runs successive Keepers on the same disk, to simulate restarts.
type node struct {
	*Keeper
	t      *testing.T
	disk   Disk
	logs   *observer.ObservedLogs
	stop   func()
	loaded *api.NodeState

	mu      sync.Mutex
	applied *api.NodeState
	started *api.NodeState
	peer    func() (Answer, error)
}

func onNode(t *testing.T, story func(n *node)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n := &node{t: t, stop: func() {}, disk: Disk{
			Path: filepath.Join(dir, "worker/stay"), KeyPath: filepath.Join(dir, "tls/stay.key"), Marker: filepath.Join(dir, "run/stay"),
			Owner: seal.Owner{ClusterID: "c", NodeID: "here"},
		}}
		n.answer(Answer{}, errdefs.ErrUnavailable)
		n.restart()
		first := api.TLSCertificate{Chain: "first", Key: secret.New("private-key")}
		n.SetCertificates(api.TLSCertificates{"till.test": first, "web.test": first})
		defer func() { n.stop() }()
		story(n)
	})
}

func (n *node) answer(a Answer, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.peer = func() (Answer, error) { return a, err }
}

// startedState returns the state whose tasks the node has started, or nil.
func (n *node) startedState() *api.NodeState {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.started
}

func (n *node) restart() {
	n.stop()
	core, logs := observer.New(zap.WarnLevel)
	no := func() bool { return false }
	k := New(Config{
		Disk: n.disk, Log: zap.New(core), HasLeader: no, WasRemoved: no,
		StartTasks: func(s *api.NodeState, _ map[string]string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.started = s
		},
		Ask: func(context.Context, api.Peer, Question) (Answer, error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.peer()
		},
	})
	n.started = nil
	n.Keeper, n.logs, n.loaded, n.applied = k, logs, k.Load(), nil
	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		_ = k.Run(ctx, func(_ context.Context, s *api.NodeState) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.applied = s
		})
	})
	n.stop = func() { cancel(); running.Wait() }
}

func (n *node) reboot() {
	n.stop()
	if err := os.RemoveAll(filepath.Dir(n.disk.Marker)); err != nil {
		n.t.Fatal(err)
	}
	n.restart()
}

// after advances time, and returns the state that was applied.
func (n *node) after(d time.Duration) *api.NodeState {
	time.Sleep(d)
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.applied
}

// file returns the content of the state file. Each write encrypts it with a new nonce, so the content shows
// whether the file was rewritten.
func (n *node) file() []byte {
	raw, err := os.ReadFile(n.disk.Path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		n.t.Fatal(err)
	}
	return raw
}

func (n *node) expectCertificate(chain string) {
	n.t.Helper()
	if c, _ := n.Certificate("till.test"); c.Chain != chain {
		n.t.Errorf("certificate %q, want %q", c.Chain, chain)
	}
}

func TestResume(t *testing.T) {
	onNode(t, func(n *node) {
		n.Set(state())
		n.after(time.Minute)
		for _, text := range []string{password, base64.StdEncoding.EncodeToString([]byte(password)), "private-key"} {
			if raw := n.file(); raw == nil || bytes.Contains(raw, []byte(text)) {
				t.Errorf("the file is missing, or shows %s", text)
			}
		}
		n.restart()
		if n.after(time.Minute) != nil || n.loaded != nil {
			t.Error("a restart of the daemon replaced the kernel's state")
		}
		for range 2 { // a second reboot loads the same state
			n.reboot()
			if n.loaded == nil || n.after(resumeAfter-time.Second) != nil {
				t.Fatal("nothing was loaded, or the managers had no time")
			}
			if s := n.after(time.Second); s == nil || string(s.Pieces["till"].Data.Reveal()) != password {
				t.Fatalf("applied %+v", s)
			}
			n.expectCertificate("first")
		}
		if !n.Resumed() {
			t.Error("it does not say that the kept state is in use")
		}
		if n.Set(state()); n.Resumed() {
			t.Error("it says that the kept state is in use after one from the managers")
		}
		n.reboot()
		n.Set(state())
		if n.after(time.Minute) != nil {
			t.Error("the kept state was applied after one from the managers")
		}
	})
}

// TestWrites checks that only relevant changes are written to disk, and that a single node without staying tasks has
// no state files.
func TestWrites(t *testing.T) {
	onNode(t, func(n *node) {
		none := state()
		delete(none.Tasks, "till@here")
		none.Peers = nil
		nothing := func() {
			t.Helper()
			n.Set(none)
			n.after(time.Minute)
			if files, _ := filepath.Glob(filepath.Join(filepath.Dir(n.disk.Path), "../*/*")); len(files) > 0 {
				t.Errorf("there are files: %v", files)
			}
		}
		nothing()
		n.Set(state())
		n.after(time.Minute)
		first := n.file()
		s := state()
		s.Index, s.Node.Version, s.Peers["peer"] = 8, 8, api.Peer{NodeID: "peer"}
		n.Set(s)
		if n.after(24 * time.Hour); !bytes.Equal(first, n.file()) {
			t.Error("the file was written without a change")
		}
		nothing()

		n.Set(none)
		n.after(0)
		n.Set(state()) // this change comes during the delay between two writes
		n.reboot()
		if n.loaded == nil {
			t.Error("the last change before a shutdown is lost")
		}
	})
}

func TestCertificatesFollow(t *testing.T) {
	onNode(t, func(n *node) {
		n.Set(state())
		n.after(time.Minute)
		n.SetCertificates(api.TLSCertificates{"till.test": {Chain: "renewed"}})
		n.after(time.Minute)
		n.reboot()
		n.expectCertificate("renewed")
	})
}

// TestDamage checks that a node with a corrupt state file logs a warning, waits for the managers, and then
// saves their state again.
func TestDamage(t *testing.T) {
	for name, damage := range map[string]func(n *node) error{
		"half a file": func(n *node) error { return os.Truncate(n.disk.Path, int64(len(n.file())/2)) },
		"empty file":  func(n *node) error { return os.Truncate(n.disk.Path, 0) },
		"no key":      func(n *node) error { return os.Remove(n.disk.KeyPath) },
		"damaged key": func(n *node) error { return os.Truncate(n.disk.KeyPath, 5) },
		"promoted":    func(n *node) error { n.disk.Key = seal.NewKey(n.disk.Owner); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, func(n *node) {
				n.Set(state())
				n.after(time.Minute)
				if err := damage(n); err != nil {
					t.Fatal(err)
				}
				n.reboot()
				if n.after(time.Minute) != nil || n.logs.FilterMessageSnippet("cannot read the saved cluster state").Len() != 1 {
					t.Fatalf("a state was applied, or there is no warning: %v", n.logs.All())
				}
				n.Set(state())
				n.after(time.Minute)
				if n.reboot(); n.loaded == nil {
					t.Errorf("nothing is kept any more: %v", n.logs.All())
				}
			})
		})
	}
}
