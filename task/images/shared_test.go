package images

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// manifest is the registry manifest of the image next, and pinned is that image's name with a digest.
var (
	manifest = `{"config":{"digest":"` + next.id() + `"}}`
	pinned   = "app@" + digestOf([]byte(manifest))
)

// leader is a fake leader that lets only one node at a time pull from the registry.
type leader struct {
	mu   sync.Mutex
	busy bool
	id   string
}

func (l *leader) turn(_ context.Context, r api.ImageTurnRequest) (api.ImageTurn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case r.Pulled != "" || r.Failed:
		l.busy, l.id = false, r.Pulled
		return api.ImageTurn{}, nil
	case r.Missed != "" && r.Missed == l.id:
		l.id = ""
	}
	switch {
	case l.id != "":
		return api.ImageTurn{ID: l.id, Proof: api.ImageProof{Manifest: manifest}}, nil
	case l.busy:
		return api.ImageTurn{Wait: "n0"}, nil
	}
	l.busy = true
	return api.ImageTurn{}, nil
}

// TestOneAsksTheRegistry checks that the registry is only asked once when twenty nodes need an image that is
// pinned by digest.
func TestOneAsksTheRegistry(t *testing.T) {
	const nodes = 20
	var engines []*fakeEngine
	for range nodes {
		engines = append(engines, newFakeEngine())
	}
	c, l := newCluster(t, engines...), &leader{}
	registries := make([]*registry, nodes)
	var all sync.WaitGroup
	for i, e := range engines {
		f := c.fetcher(i)
		f.cfg.Turn = l.turn
		registries[i] = &registry{engine: e, has: &next}
		all.Go(func() {
			if err := (Executor{Executor: registries[i], Fetcher: f}).Pull(t.Context(), taskOf(pinned), ignore); err != nil {
				t.Errorf("n%d: %v", i, err)
			}
		})
	}
	all.Wait()
	asked := 0
	for i, r := range registries {
		asked += r.asked
		if len(engines[i].images) != 1 {
			t.Errorf("n%d has %d images", i, len(engines[i].images))
		}
	}
	if asked != 1 {
		t.Errorf("the registry was asked %d times", asked)
	}
}

// TestMissedOnce covers a node that failed to get an image from other nodes, and waits for another node to
// pull it again. The node must not report the newly pulled image as missing too.
func TestMissedOnce(t *testing.T) {
	here, there := newFakeEngine(), newFakeEngine()
	f := newCluster(t, here, there).fetcher(0)
	var asked []string
	f.cfg.Turn = func(_ context.Context, r api.ImageTurnRequest) (api.ImageTurn, error) {
		if asked = append(asked, r.Missed); len(asked) == 2 {
			there.images[next.id()] = next
			return api.ImageTurn{Wait: "n1"}, nil
		}
		return api.ImageTurn{ID: next.id(), Proof: api.ImageProof{Manifest: manifest}}, nil
	}
	if err := (Executor{Executor: &registry{engine: here}, Fetcher: f}).Pull(t.Context(), taskOf(pinned), ignore); err != nil {
		t.Error(err)
	}
	if want := []string{"", next.id(), ""}; !slices.Equal(asked, want) {
		t.Errorf("it missed %q, want %q", asked, want)
	}
}

// TestOtherImage checks that a node never accepts an image that does not match the service's digest.
func TestOtherImage(t *testing.T) {
	other := fakeImage{"linux/amd64", []string{"malware"}}
	forged := api.ImageProof{Manifest: `{"config":{"digest":"` + other.id() + `"}}`}
	for name, proof := range map[string]api.ImageProof{"no proof": {}, "its own manifest": forged, "the right manifest": {Manifest: manifest}} {
		e := newFakeEngine()
		f := newCluster(t, e, newFakeEngine(other)).fetcher(0)
		f.cfg.Turn = func(context.Context, api.ImageTurnRequest) (api.ImageTurn, error) {
			return api.ImageTurn{ID: other.id(), Proof: proof}, nil
		}
		r := &registry{engine: e, has: &next}
		err := (Executor{Executor: r, Fetcher: f}).Pull(t.Context(), taskOf(pinned), ignore)
		if _, loaded := e.images[other.id()]; err != nil || loaded || r.asked != 1 {
			t.Errorf("%s: loaded %v, asked the registry %d times, %v", name, loaded, r.asked, err)
		}
	}
}

// TestSharingFails checks that a node falls back to the registry whenever it cannot get an image from other nodes.
func TestSharingFails(t *testing.T) {
	for name, turn := range map[string]func(context.Context, api.ImageTurnRequest) (api.ImageTurn, error){
		"no leader, or one of an earlier release": func(context.Context, api.ImageTurnRequest) (api.ImageTurn, error) {
			return api.ImageTurn{}, errors.New("404 page not found")
		},
		"no node has the image any more": (&leader{id: next.id()}).turn,
	} {
		e := newFakeEngine()
		f := newCluster(t, e).fetcher(0)
		f.cfg.Turn = turn
		r := &registry{engine: e, has: &next}
		if err := (Executor{Executor: r, Fetcher: f}).Pull(t.Context(), taskOf(pinned), ignore); err != nil || r.asked != 1 {
			t.Errorf("%s: asked %d times, %v", name, r.asked, err)
		}
	}
}
