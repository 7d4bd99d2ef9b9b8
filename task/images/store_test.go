package images

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
)

// withStore gives a node of a cluster a content store that has some of its engine's images.
func withStore(t *testing.T, c *cluster, node int, ids ...string) *Store {
	t.Helper()
	s := NewStore(StoreConfig{Engine: c.engines[node], Dir: t.TempDir(), Log: zap.NewNop()})
	s.blobs = content.New(s.cfg.Dir, content.Options{Encoding: content.Compressed()}) // The test's disk may be rather full.
	c.sources[node].store = s
	for _, id := range ids {
		if err := s.store(t.Context(), c.sources[node], id); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (e *fakeEngine) prune() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.images)
	clear(e.names)
}

// An image passes from each engine to the next. Each engine is pruned before, and gets the image back from its store.
func TestStoredImagesSurviveAPrune(t *testing.T) {
	o := originalOf(next)
	for id, source := range map[string]*fakeEngine{next.id(): newFakeEngine(next), o.id: engineWithOriginal(o, next)} {
		w := Wanted{Name: "app:latest", IDs: []string{id}}
		for step, target := range []*fakeEngine{newFakeEngine(), containerdEngine(), containerdEngine(), newFakeEngine()} {
			c := newCluster(t, source, target)
			stored := withStore(t, c, 0, id)
			source.prune()

			other := c.fetcher(1)
			other.cfg.Find = func(context.Context, Wanted) ([]api.ImageSource, error) {
				return []api.ImageSource{{NodeID: "n0", Name: "n0", Addr: c.servers[0].URL, IDs: w.IDs}}, nil
			}
			own := c.fetcher(0)
			own.cfg.Store = stored
			own.cfg.Find = func(context.Context, Wanted) ([]api.ImageSource, error) { return nil, errdefs.ErrUnavailable }
			for engine, f := range map[*fakeEngine]*Fetcher{target: other, source: own} {
				if err := f.Fetch(t.Context(), w, ignore); err != nil {
					t.Fatalf("step %d, own store %v: %v", step, f == own, err)
				}
				if local, _ := engine.ResolveImage(t.Context(), id); !slices.Equal(engine.images[local].layers, next.layers) {
					t.Errorf("step %d, own store %v: the image has other layers", step, f == own)
				}
			}
			source = target
		}
	}
}

func TestStoreKeepsALayerOnceAndOnlyWhileItIsNeeded(t *testing.T) {
	c := newCluster(t, newFakeEngine(first, next))
	s := withStore(t, c, 0, first.id(), next.id())
	blobs := func() int {
		entries, _ := os.ReadDir(s.blobs.ScopeDir(layerScope))
		return len(entries)
	}
	if want := len(unique(slices.Concat(first.layers, next.layers))) + 2; blobs() != want {
		t.Errorf("%d blobs, want %d: the layers and two configs", blobs(), want)
	}

	s.cfg.Needed = func(context.Context, []api.LocalImage) ([]string, error) { return nil, errdefs.ErrUnavailable }
	if err := s.collect(t.Context(), true); err == nil || len(s.Held([]string{first.id(), next.id()})) != 2 {
		t.Errorf("without a leader: %v", err)
	}
	s.cfg.Needed = func(context.Context, []api.LocalImage) ([]string, error) { return []string{next.id()}, nil }
	if err := s.collect(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	restarted := NewStore(s.cfg)
	held := restarted.Held([]string{first.id(), next.id()})
	if len(held) != 1 || !held[next.id()].Stored || blobs() != len(unique(next.layers))+1 {
		t.Errorf("held %v, with %d blobs", held, blobs())
	}
}

func TestDamagedStoreFallsBackToOtherNodes(t *testing.T) {
	here := newFakeEngine(next)
	c := newCluster(t, here, newFakeEngine(next))
	f := c.fetcher(0)
	f.cfg.Store = withStore(t, c, 0, next.id())
	here.prune()
	if err := os.WriteFile(f.cfg.Store.blobs.Path(layerScope, digestOf([]byte(next.layers[0]))), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := f.Fetch(t.Context(), want(next), ignore); err != nil || len(f.cfg.Store.Held([]string{next.id()})) > 0 {
		t.Errorf("got %v", err)
	}
}
