package images

import (
	"context"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// withFarSource returns the Fetcher of the last node, for which n0 is in another zone. asked is called before
// each request to the leader, and returns the node to wait for.
func (c *cluster) withFarSource(asked func() (after string)) *Fetcher {
	f := c.fetcher(len(c.engines) - 1)
	find := f.cfg.Find
	f.cfg.Find = func(ctx context.Context, w Wanted) ([]api.ImageSource, error) {
		after := asked()
		found, err := find(ctx, w)
		found[0].Far, found[0].After = true, after
		return found, err
	}
	return f
}

func TestImageComesFromTheSameZone(t *testing.T) {
	fetch := func(t *testing.T, c *cluster, from string, asked func() string) (notes string) {
		t.Helper()
		if err := c.withFarSource(asked).Fetch(t.Context(), want(first), func(s string) { notes += s + "\n" }); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.sent) != 1 || c.sent[from] == 0 {
			t.Errorf("bytes by node: %v; want only %s", c.sent, from)
		}
		return notes
	}
	nobody := func() string { return "" }
	t.Run("a node there has it", func(t *testing.T) {
		for range 10 { // repeat, because without the zone preference the order would be random
			fetch(t, newCluster(t, newFakeEngine(first), newFakeEngine(first), newFakeEngine()), "n1", nobody)
		}
	})
	t.Run("that node is busy", func(t *testing.T) {
		c := newCluster(t, newFakeEngine(first), newFakeEngine(first), newFakeEngine())
		for range transfersAtOnce {
			c.sources[1].transferSlots <- struct{}{}
		}
		questions := 0
		fetch(t, c, "n1", func() string {
			if questions++; questions == 3 {
				<-c.sources[1].transferSlots
			}
			return ""
		})
	})
	t.Run("that node does not answer", func(t *testing.T) {
		c := newCluster(t, newFakeEngine(first), newFakeEngine(first), newFakeEngine())
		c.servers[1].Close()
		fetch(t, c, "n0", nobody)
	})
	t.Run("a node there is getting it", func(t *testing.T) {
		c := newCluster(t, newFakeEngine(first), newFakeEngine(), newFakeEngine())
		questions := 0
		notes := fetch(t, c, "n1", func() string {
			if questions++; questions == 3 {
				c.engines[1].mu.Lock()
				defer c.engines[1].mu.Unlock()
				c.engines[1].images[first.id()] = first
			}
			return "n1"
		})
		if !strings.Contains(notes, "n1: it is getting the image into this zone") {
			t.Errorf("the task said:\n%s", notes)
		}
	})
}
