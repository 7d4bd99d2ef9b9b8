package control_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
)

// loopback is an address that only the stack-limited caller in TestNoWayAround specifies. No real connection
// is made to it.
const loopback = "127.0.0.1:8099"

// outside fakes all external systems of the cluster in TestNoWayAround: the node's engine, registries and git
// servers. The engine builds whatever it is asked to, even under an image name that is in use. An image's ID
// is its Dockerfile.
type outside struct {
	control.BuiltImages
	mu        sync.Mutex
	images    map[string]string // image IDs by name
	built     []string          // the IDs of all built images
	commits   map[string]string // by URL
	pushes    int               // each push changes the digests of all tags
	unguarded string            // the first connection to the loopback address that was not guarded
}

func (o *outside) locked(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f()
}

func (o *outside) connect(address string, isGuarded bool) {
	if strings.Contains(address, loopback) && !isGuarded {
		o.locked(func() { o.unguarded = address })
	}
}

// Fetch implements control.Repositories.
func (o *outside) Fetch(_ context.Context, f api.GitFetch) (found api.GitCommit, err error) {
	o.connect(f.URL, f.Guarded)
	o.locked(func() { found.Hash = o.commits[f.URL] })
	return found, nil
}

// Current implements serviceapi.Registries.
func (o *outside) Current(ctx context.Context, image string, _ []string) (digest string, err error) {
	o.connect(image, outbound.RegistryLimit(ctx, api.ImageHost(image)) != nil)
	o.locked(func() { digest = controltest.DigestFor(fmt.Sprint(o.pushes)) })
	return digest, nil
}

// Tags implements serviceapi.Registries.
func (o *outside) Tags(ctx context.Context, repository string, _ []string) ([]string, error) {
	o.connect(repository, outbound.RegistryLimit(ctx, api.ImageHost(repository)) != nil)
	return []string{"v1", "v2"}, nil
}

// NodeImages implements control.ImageFinder.
func (o *outside) NodeImages(_ context.Context, name string, ids []string) []api.NodeImage {
	o.mu.Lock()
	defer o.mu.Unlock()
	found := api.NodeImage{NodeID: "node1", Platform: "linux/amd64", ID: o.images[name]}
	for _, id := range ids {
		if slices.Contains(o.built, id) {
			found.Held = append(found.Held, id)
		}
	}
	return []api.NodeImage{found}
}

// KnownImages implements control.ImageFinder.
func (*outside) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

// ContextUses implements control.Builders.
func (*outside) ContextUses(context.Context, string, string, []string) map[string]time.Time {
	return map[string]time.Time{"node1": {}}
}

// PermitImages implements control.Builders.
func (*outside) PermitImages(string, []api.ImageCopy) func() { return func() {} }

// Build implements control.Builders.
func (o *outside) Build(context.Context, string) (io.ReadWriteCloser, error) {
	return &fakeBuild{outside: o}, nil
}

// fakeBuild responds to a build request with the result of the build.
type fakeBuild struct {
	outside *outside
	answer  bytes.Buffer
}

func (b *fakeBuild) Read(p []byte) (int, error) { return b.answer.Read(p) }
func (*fakeBuild) Close() error                 { return nil }

func (b *fakeBuild) Write(frame []byte) (int, error) {
	var r api.BuildRequest
	if err := readJSONFrame(bytes.NewReader(frame), &r); err != nil {
		return 0, err
	}
	o := b.outside
	o.connect(r.Dockerfile, r.Limit != nil && r.Limit.Outbound != nil)
	o.locked(func() {
		o.images[r.Image()] = r.Dockerfile
		o.built = append(o.built, r.Dockerfile)
	})
	result := api.BuildResult{ID: r.Dockerfile, Inputs: api.BuildInputs(r.BuildOptions, r.Platforms, nil)}
	return len(frame), api.WriteFrameJSON(&b.answer, api.FrameResult, result)
}

func readJSONFrame(from io.Reader, into any) error {
	_, payload, err := api.ReadFrame(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(payload, into)
}
