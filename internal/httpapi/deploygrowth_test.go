package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/growth"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// largeStack is a deployed stack with many services. Its images are in no registry.
type largeStack struct {
	deploy.Deployer
	stack   *compose.Stack
	lookups atomic.Int64 // how often the engine was asked for a digest
}

var detached = deploy.Options{Detach: true}

// deployLargeStack deploys two releases of a stack with n services, which share the given number of images.
func deployLargeStack(t testing.TB, n, images int) *largeStack {
	s := new(largeStack)
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", maxVersion.String())
		switch {
		case strings.Contains(r.URL.Path, "/distribution/"):
			s.lookups.Add(1)
			http.NotFound(w, r)
		case strings.HasSuffix(r.URL.Path, "/networks"):
			fmt.Fprint(w, "[]")
		case strings.HasSuffix(r.URL.Path, "/info"), r.URL.Path == "/_ping", r.URL.Path == "/version":
			fmt.Fprint(w, "{}")
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(engine.Close)
	w := newWorld(t)
	handler := w.on(w.node, "tcp://"+engine.Listener.Addr().String())
	runDeployments(t, w.node, handler, &writeRecorder{})
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	ctx := t.Context()
	serving.Go(func() { _ = Serve(ctx, listener, handler, zap.NewNop()) })
	t.Cleanup(serving.Wait)
	s.Cluster = client.NewUnix(socket)
	for release := range 2 {
		var file strings.Builder
		file.WriteString("services:\n")
		for i := range n {
			fmt.Fprintf(&file, "  s%d: {image: 'registry.test/app%d:1', environment: {A: '%d'}, deploy: {replicas: 0}}\n", i, i%images, release)
		}
		project, err := compose.Load(t.Context(), compose.Input{Name: "large", Files: []string{"-"}, Stdin: strings.NewReader(file.String()), Alone: true})
		if err != nil {
			t.Fatal(err)
		}
		if s.stack, err = project.Stack("large"); err != nil {
			t.Fatal(err)
		}
		if err := s.Deploy(t.Context(), s.stack, detached); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestDeploymentResolvesEachImageOnce(t *testing.T) {
	if got := deployLargeStack(t, 6, 2).lookups.Load(); got != 4 {
		t.Errorf("two deployments of two images asked the registry %d times", got)
	}
}

// BenchmarkDeployGrowth measures the client and the manager together, without Raft and nodes.
func BenchmarkDeployGrowth(b *testing.B) {
	bench := func(name string, servicesPerImage int, run func(*largeStack) error) {
		b.Run(name, func(b *testing.B) {
			growth.Bench(b, 40, func(t testing.TB, n int) func() {
				s := deployLargeStack(t, n, max(1, n/servicesPerImage))
				return func() {
					if err := run(s); err != nil {
						t.Fatal(err)
					}
				}
			})
		})
	}
	const all = 1 << 20
	redeploy := func(s *largeStack) error { return s.Deploy(b.Context(), s.stack, detached) }
	bench("redeploy", all, redeploy)
	bench("redeploy with an image for each service", 1, redeploy)
	bench("plan", all, func(s *largeStack) error {
		_, err := s.Plan(b.Context(), s.stack, detached)
		return err
	})
	bench("rollback", all, func(s *largeStack) error { return s.Rollback(b.Context(), s.stack.Name, 1, detached) })
}
