package remote

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestImageAnswers checks that concurrent requests share one query to the nodes, and that later requests get
// a fresh answer.
func TestImageAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answers imageAnswers
		asked := 0
		get := func(key string) string {
			return answers.get(key, func() []api.NodeImage {
				asked++
				time.Sleep(20 * time.Millisecond)
				return []api.NodeImage{{ID: string(rune('a' + asked))}}
			})[0].ID
		}
		var clients sync.WaitGroup
		for range 10 {
			clients.Go(func() {
				if id := get("web"); id != "b" {
					t.Errorf("got image %s", id)
				}
			})
		}
		clients.Wait()
		if get("other") != "c" || asked != 2 {
			t.Errorf("%d questions for two images", asked)
		}
		time.Sleep(imageAnswerTTL)
		if id := get("web"); id != "d" {
			t.Errorf("image %s was found long ago", id)
		}
		time.Sleep(imageAnswerTTL / 2) // one request refreshes the answer, and the others do not wait for the refresh
		if _, known := answers.peek("web"); known {
			t.Error("nobody asks again before the answer is too old")
		}
		clients.Go(func() { get("web") })
		synctest.Wait()
		before := time.Now()
		if found, known := answers.peek("web"); !known || found[0].ID != "d" || get("web") != "d" || !time.Now().Equal(before) {
			t.Errorf("known: %v", known)
		}
		clients.Wait()
		time.Sleep(imageAnswerTTL / 4)
		if found, known := answers.peek("web"); !known || found[0].ID != "e" || asked != 4 {
			t.Errorf("known: %v, after %d questions", known, asked)
		}
	})
}

// TestWhoMayAskForImages checks that a node may only ask which nodes have the images of its own tasks.
func TestWhoMayAskForImages(t *testing.T) {
	s := store.New()
	r := &api.Revision{Meta: api.Meta{ID: "r"}, Images: api.ImageSet{IDs: []string{"sha256:a"}}}
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		return errors.Join(tx.Put(r), tx.Put(&api.Task{Meta: api.Meta{ID: "t"}, NodeID: "n1", Revision: "r"}))
	}); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		node string
		ids  []string
		ok   bool
	}{
		{"n1", []string{"sha256:a"}, true},
		{"n1", []string{"sha256:b"}, false},
		{"n1", []string{"sha256:a", "sha256:b"}, false},
		{"n1", nil, false},
		{"n2", []string{"sha256:a"}, false},
	} {
		if ok := needsImage(s.View(), tt.node, tt.ids); ok != tt.ok {
			t.Errorf("node %s and %v: %v", tt.node, tt.ids, ok)
		}
	}
	n := &Nodes{Store: s}
	if err := n.PermitImage(t.Context(), "n1", "sha256:a"); err != nil {
		t.Error(err)
	}
	for node, id := range map[string]string{"n1": "sha256:b", "n2": "sha256:a"} {
		if err := n.PermitImage(t.Context(), node, id); !errdefs.IsPermissionDenied(err) {
			t.Errorf("node %s may have %s: %v", node, id, err)
		}
	}
}
