package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// random returns a layer that cannot be compressed.
func random(seed byte, size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return string(b)
}

var (
	base  = random(1, 1<<20)
	first = fakeImage{"linux/amd64", []string{base, "code one"}}
	next  = fakeImage{"linux/amd64", []string{base, "code two", "code two", "config"}}
)

func want(i ...fakeImage) Wanted {
	w := Wanted{Name: "app:latest"}
	for _, i := range i {
		w.IDs = append(w.IDs, i.id())
	}
	return w
}

func ignore(string) {}

// TestOnlyMissingLayers checks that a node only downloads the layers that it does not have, in whatever form
// the other node's engine provides them.
func TestOnlyMissingLayers(t *testing.T) {
	for name, prepare := range map[string]func(*fakeEngine){
		"files":                    func(*fakeEngine) {},
		"archive":                  func(e *fakeEngine) { e.files = false },
		"archive of an old engine": func(e *fakeEngine) { e.files, e.old = false, true },
	} {
		t.Run(name, func(t *testing.T) {
			source := newFakeEngine(first, next)
			prepare(source)
			c := newCluster(t, source, newFakeEngine(first), newFakeEngine())
			if err := c.fetcher(1).Fetch(t.Context(), want(next), ignore); err != nil {
				t.Fatal(err)
			}
			got := c.engines[1]
			slices.Sort(got.loaded)
			files := []string{"manifest.json", fileOf(next.id()), fileOf(digestOf([]byte("code two"))), fileOf(digestOf([]byte("config")))}
			slices.Sort(files)
			if !slices.Equal(got.loaded, files) || c.sent["n0"] > 1<<10 {
				t.Errorf("%d bytes sent, and loaded: %v", c.sent["n0"], got.loaded)
			}
			if got.names["app:latest"] != next.id() {
				t.Errorf("the name means %s", got.names["app:latest"])
			}
			if err := c.fetcher(2).Fetch(t.Context(), want(next), ignore); err != nil {
				t.Fatal(err)
			}
			if saved := source.saved; saved > 2 || source.files && saved > 0 {
				t.Errorf("the engine wrote %d archives", saved)
			}
		})
	}
}

// TestBrokenDownload checks that when the source node fails during a download, the download continues from
// another node, or from the same node when it is back.
func TestBrokenDownload(t *testing.T) {
	for nodes := 1; nodes <= 2; nodes++ {
		engines := []*fakeEngine{newFakeEngine()}
		for range nodes {
			engines = append(engines, newFakeEngine(next))
		}
		c := newCluster(t, engines...)
		for i := range nodes {
			c.cut[fmt.Sprintf("n%d", i+1)] = 600 << 10
		}
		if err := c.fetcher(0).Fetch(t.Context(), want(next), ignore); err != nil {
			t.Fatalf("%d nodes: %v", nodes, err)
		}
		if all := c.sent["n1"] + c.sent["n2"]; all > int64(len(base))+200<<10 {
			t.Errorf("%d nodes: %d bytes sent for %d", nodes, all, len(base))
		}
	}
}

// blockingEngine blocks each transfer until proceed delivers a value or is closed. A blocked transfer occupies
// a transfer slot.
type blockingEngine struct {
	*fakeEngine
	proceed <-chan struct{}
}

func (e blockingEngine) Blobs(ctx context.Context, id string, want []string) ([]Blob, error) {
	<-e.proceed
	return e.fakeEngine.Blobs(ctx, id, want)
}

// TestManyNodes covers many nodes that need an image at the same time while only one source has it. The source
// must refuse the nodes for which it has no slot. While the source stays busy, the refused nodes must get the
// image from a node that has received it. The test blocks the transfers, because they are so short that they
// would not always overlap.
func TestManyNodes(t *testing.T) {
	const receivers = 4 * transfersAtOnce
	engines := []*fakeEngine{newFakeEngine(next)}
	for range receivers {
		engines = append(engines, newFakeEngine())
	}
	c := newCluster(t, engines...)
	proceed := make(chan struct{}, 1)
	c.sources[0].engine = blockingEngine{engines[0], proceed}

	var nodes sync.WaitGroup
	var refused, finished atomic.Int32
	finishAll := sync.OnceFunc(func() {
		close(proceed)
		nodes.Wait()
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer func() {
		t.Logf("of %d nodes, %d were refused and %d finished", receivers, refused.Load(), finished.Load())
		cancel()
		finishAll()
	}()
	for i := range receivers {
		f := c.fetcher(i + 1)
		open, countRefused := f.cfg.Open, sync.OnceFunc(func() { refused.Add(1) })
		f.cfg.Open = func(ctx context.Context, s api.ImageSource, r Request) (io.ReadCloser, error) {
			body, err := open(ctx, s, r)
			if errdefs.IsResourceExhausted(err) {
				countRefused()
			}
			return body, err
		}
		nodes.Go(func() {
			defer finished.Add(1)
			if err := f.Fetch(ctx, want(next), ignore); err != nil {
				t.Errorf("node %d: %v", i+1, err)
			}
		})
	}
	until(t, func() bool { return refused.Load() == receivers-transfersAtOnce })

	// One transfer finishes, and another node may take its slot. All nodes without a slot need another source.
	proceed <- struct{}{}
	until(t, func() bool { return finished.Load() >= receivers-transfersAtOnce })
	finishAll()
	c.mu.Lock()
	defer c.mu.Unlock()
	if served := c.sent["n0"] / int64(len(base)); served > transfersAtOnce+1 {
		t.Errorf("the source served %d of %d nodes", served, receivers)
	}
}

// TestDamagedContent checks that a node that sends the wrong content is not used as a source again.
func TestDamagedContent(t *testing.T) {
	spoiled := newFakeEngine(next)
	lies := next
	lies.layers = slices.Clone(next.layers)
	lies.layers[3] = "coffee"
	spoiled.lies = &lies
	c := newCluster(t, newFakeEngine(), spoiled)
	f := c.fetcher(0)
	err := f.Fetch(t.Context(), want(next), ignore)
	var none *noSource
	if !errors.As(err, &none) || len(c.engines[0].images) > 0 {
		t.Errorf("%v, and %d images", err, len(c.engines[0].images))
	}
	c.engines[1].lies = nil
	f.mu.Lock()
	clear(f.bad)
	f.mu.Unlock()
	if err := f.Fetch(t.Context(), want(next), ignore); err != nil {
		t.Error(err)
	}
}

// TestWhyNot checks that the error of a failed image transfer names the reason.
func TestWhyNot(t *testing.T) {
	arm := fakeImage{"linux/arm64", []string{"arm"}}
	full := newFakeEngine()
	full.loadErr = fmt.Errorf("write /var/lib/docker/tmp/x: %w", syscall.ENOSPC)
	for name, tt := range map[string]struct {
		here, there *fakeEngine
		want        Wanted
		text        string
	}{
		"nobody has it":    {newFakeEngine(), newFakeEngine(first), want(next), "no node that can be reached has it"},
		"another platform": {newFakeEngine(), newFakeEngine(arm), want(arm), "app:latest is for linux/arm64, and this node is linux/amd64: build it for this platform, too, or keep the service off this node with --constraint node.platform.arch==arm64"},
		"no space":         {full, newFakeEngine(next), want(next), "load image app:latest from node n1: write /var/lib/docker/tmp/x: no space left on device"},
	} {
		c := newCluster(t, tt.here, tt.there)
		err := c.fetcher(0).Fetch(t.Context(), tt.want, ignore)
		if err == nil || !strings.Contains(err.Error(), tt.text) {
			t.Errorf("%s: %v", name, err)
		}
	}
	both := newCluster(t, newFakeEngine(), newFakeEngine(arm), newFakeEngine(next))
	if err := both.fetcher(0).Fetch(t.Context(), want(arm, next), ignore); err != nil {
		t.Errorf("one of the images is for this platform: %v", err)
	}
}

// TestSharedDownload checks that tasks that need the same image share one download, which is canceled when
// the last of these tasks is canceled.
func TestSharedDownload(t *testing.T) {
	c := newCluster(t, newFakeEngine(), newFakeEngine(next))
	c.sources[1].SetLimit(1) // so slow that the download never finishes
	f := c.fetcher(0)
	one, leave := context.WithCancel(t.Context())
	two, leaveToo := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	for _, ctx := range []context.Context{one, two} {
		tasks.Go(func() {
			if err := f.Fetch(ctx, want(next), ignore); !errors.Is(err, context.Canceled) {
				t.Errorf("ended with %v", err)
			}
		})
	}
	waiting := func(n int) func() bool {
		return func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			for _, x := range f.running {
				return len(x.waiting) == n
			}
			return n == 0
		}
	}
	until(t, waiting(2))
	leave()
	until(t, waiting(1))
	leaveToo()
	tasks.Wait()
	until(t, waiting(0))
}

func until(t *testing.T, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("it takes too long")
		}
	}
}

// TestLimit checks that the bandwidth limit applies to the total that a node sends to all other nodes.
func TestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource(t, newFakeEngine(), nil)
		s.SetLimit(1 << 20)
		start := time.Now()
		var nodes sync.WaitGroup
		for range 2 {
			nodes.Go(func() {
				out := &limited{ctx: t.Context(), limit: s.limit, w: discard{}, deadline: func(time.Time) error { return nil }}
				if _, err := out.Write(make([]byte, 5<<20)); err != nil {
					t.Error(err)
				}
			})
		}
		nodes.Wait()
		if took := time.Since(start); took < 9*time.Second || took > 11*time.Second {
			t.Errorf("10 MiB took %s", took)
		}
		s.SetLimit(5) // 5 bytes per second, as set by mistake
		start = time.Now()
		time.AfterFunc(time.Minute, func() { s.SetLimit(0) })
		out := &limited{ctx: t.Context(), limit: s.limit, w: discard{}, deadline: func(time.Time) error { return nil }}
		if _, err := out.Write(make([]byte, 5<<20)); err != nil || time.Since(start) != time.Minute {
			t.Errorf("a new limit applied after %s, %v", time.Since(start), err)
		}
	})
}

// TestAnotherImage checks that a node's answer is rejected if it describes a different image than the requested one.
func TestAnotherImage(t *testing.T) {
	c := newCluster(t, newFakeEngine(), newFakeEngine(next, first))
	f := c.fetcher(0)
	ask := f.cfg.Describe
	f.cfg.Describe = func(ctx context.Context, s api.ImageSource, _ Request) (api.ImageInfo, error) {
		return ask(ctx, s, Request{ID: first.id()})
	}
	err := f.Fetch(t.Context(), want(next), ignore)
	if err == nil || !strings.Contains(err.Error(), "a different image") || len(c.engines[0].images) > 0 {
		t.Errorf("%v, and %d images", err, len(c.engines[0].images))
	}
}

// TestRequests checks that a node only answers image requests that contain a complete image ID.
func TestRequests(t *testing.T) {
	for _, body := range []string{"", "{", `{"ID":"app"}`, `{"ID":"sha256:12"}`, `{"ID":"` + next.id() + `","Skip":-1}`} {
		check := DescribeCall.Handle(func(_ *http.Request, r Request) (api.ImageInfo, error) { return api.ImageInfo{}, r.validate() })
		w := httptest.NewRecorder()
		check.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, DescribeCall.Path, strings.NewReader(body)))
		if err := errhttp.ToNative(w.Code); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%s: %v", body, err)
		}
	}
}
