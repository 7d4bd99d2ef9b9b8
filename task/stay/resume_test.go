package stay

import (
	"bytes"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/seal"
)

func withOfflineSecrets() *api.NodeState {
	s := state()
	s.OfflineSecrets = true
	return s
}

func TestOnlyConfirmedTasksGetTraffic(t *testing.T) {
	onNode(t, func(n *node) {
		s := withOfflineSecrets()
		s.Remotes["replaced@peer"] = &api.Remote{NodeID: "peer"}
		s.Remotes["web@third"] = &api.Remote{NodeID: "third"}
		n.Set(s)
		n.reboot()
		if n.after(resumeAllAfter - time.Second); n.startedState() != nil {
			t.Fatal("the managers had no time")
		}
		s = n.after(time.Minute)
		expectKeys(t, "tasks", n.startedState().Tasks, "till@here", "web@here")
		if web := s.Endpoints["web"]; !hasBackend(web, "web@here") || hasBackend(web, "web@peer") || s.Remotes["web@peer"] != nil {
			t.Errorf("backends while the peer is silent: %+v", web.Backends)
		}
		n.answer(Answer{Tasks: []string{"web@peer", "new@peer", "web@third"}}, nil)
		expectKeys(t, "remotes", n.after(time.Minute).Remotes, "far@peer", "till@peer", "web@peer")
		n.restart()
		if s := n.after(0); s == nil || len(s.Endpoints["web"].Backends) != 2 {
			t.Errorf("a restart of the daemon applied %+v", s)
		}
	})
}

func TestReasonsToWait(t *testing.T) {
	for name, answer := range map[string]func(*node){
		"a leader exists":  func(n *node) { n.answer(Answer{HasLeader: true}, nil) },
		"node was removed": func(n *node) { n.answer(Answer{}, errdefs.ErrPermissionDenied) },
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, func(n *node) {
				n.Set(state())
				answer(n)
				n.reboot()
				if n.after(time.Hour); n.startedState() != nil {
					t.Error("tasks were started")
				}
				n.answer(Answer{}, nil)
				if n.after(time.Minute); n.startedState() == nil {
					t.Error("no tasks were started when the reason had ended")
				}
			})
		})
	}
}

func TestConfirm(t *testing.T) {
	onNode(t, func(n *node) {
		addr := netip.MustParsePrefix("10.0.0.9/24")
		s := state()
		s.Remotes["web@peer"].Networks = []api.Attachment{{Addr: addr}}
		n.Set(s)
		expect := func(what string, index uint64, owner string, want ...string) {
			t.Helper()
			a, _ := n.Confirm(nil, Question{Index: index, Owners: map[netip.Addr]string{addr.Addr(): owner}})
			if slices.Sort(a.Tasks); !slices.Equal(a.Tasks, want) {
				t.Errorf("%s: %v, want %v", what, a.Tasks, want)
			}
		}
		expect("same owner", 5, "web@peer", "till@here", "web@here")
		expect("address was given away", 5, "earlier")
		expect("this node is behind", 9, "later", "till@here", "web@here")
		n.restart()
		expect("after a restart", 5, "web@peer", "till@here", "web@here")
		expect("address was given away before a restart", 5, "earlier")
		n.reboot()
		expect("after a reboot without a secret", 5, "web@peer", "till@here")
	})
}

func TestOfflineSecrets(t *testing.T) {
	onNode(t, func(n *node) {
		n.Set(withOfflineSecrets())
		n.reboot()
		expectKeys(t, "secrets", n.loaded.Pieces, "till", "web")
		expectKeys(t, "keys", n.Certificates(), "till.test", "web.test")
		key, _ := os.ReadFile(n.disk.KeyPath)
		n.Set(state())
		n.reboot()
		expectKeys(t, "secrets without the setting", n.loaded.Pieces, "till")
		expectKeys(t, "keys without the setting", n.Certificates(), "till.test")
		if now, _ := os.ReadFile(n.disk.KeyPath); bytes.Equal(now, key) {
			t.Error("earlier files can still be decrypted")
		}
		if text := strings.Join(n.Unserved(), "\n"); !strings.Contains(text, "its secret web") || !strings.Contains(text, "web.test") {
			t.Errorf("unserved: %s", text)
		}
		n.disk.Key = seal.NewKey(n.disk.Owner)
		n.restart()
		n.Set(state())
		n.reboot()
		expectKeys(t, "secrets of a manager", n.loaded.Pieces, "till", "web")
	})
}

func TestFileOfEarlierRelease(t *testing.T) {
	onNode(t, func(n *node) {
		if err := n.disk.write(&record{State: Staying(state())}); err != nil {
			t.Fatal(err)
		}
		n.reboot()
		expectKeys(t, "tasks", n.after(resumeAfter).Tasks, "till@here")
		if selectRecord(state(), nil, true).State != nil {
			t.Error("an earlier release would apply the state unchecked")
		}
	})
}

func TestLargeStateIsWrittenRarely(t *testing.T) {
	onNode(t, func(n *node) {
		writes, last := 0, n.file()
		for i := range 60 {
			s := state()
			s.Pieces["till"].Data = secret.NewBytes(make([]byte, 1<<20+i))
			n.Set(s)
			n.after(time.Second)
			if now := n.file(); !bytes.Equal(now, last) {
				writes++
				last = now
			}
		}
		if writes != 3 {
			t.Errorf("%d writes of %d bytes in a minute", writes, len(last))
		}
	})
}

// hasBackend reports whether a task is a backend of an endpoint, which may be nil.
func hasBackend(e *api.Endpoint, taskID string) bool {
	return e != nil && slices.ContainsFunc(e.Backends, func(b api.Backend) bool { return b.TaskID == taskID })
}
