package images

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// fakeImage is an image with one string per layer.
type fakeImage struct {
	platform string
	layers   []string
}

func (i fakeImage) config() []byte {
	var ids []string
	for _, l := range i.layers {
		ids = append(ids, digestOf([]byte(l)))
	}
	b, _ := json.Marshal(map[string]any{"platform": i.platform, "rootfs": map[string]any{"diff_ids": ids}})
	return b
}

func (i fakeImage) id() string { return digestOf(i.config()) }

// compressed is the prefix that stands for the compression of a layer.
const compressed = "gzip:"

// fakeEngine is an engine with either image store. Like Docker's, its classic store does not need the file of a
// layer that it already has on top of the same parent layers.
type fakeEngine struct {
	platform string
	files    bool // its layers can be read from files
	registry bool // the engine's images came from a registry
	old      bool // the engine writes archives like Docker before version 25
	loadErr  error
	lies     *fakeImage // if set, the engine sends this image's content instead of the requested content

	mu     sync.Mutex
	images map[string]fakeImage
	names  map[string]string
	saved  int
	loaded []string // files of the archives that were loaded

	containerd  bool
	content     map[string]map[string]string // the blobs of each image in containerd's store
	conversions sync.Map                     // fakeConversion by the cluster's ID
}

type fakeConversion struct {
	localID   string
	manifests []string
}

func (e *fakeEngine) RecordConversion(_ context.Context, localID string, c Conversion) error {
	e.conversions.Store(c.ID, fakeConversion{localID, c.Manifests})
	return nil
}

func (e *fakeEngine) ResolveImage(_ context.Context, id string) (string, []string) {
	if c, ok := e.conversions.Load(id); ok {
		return c.(fakeConversion).localID, c.(fakeConversion).manifests
	}
	return id, nil
}

// loadLayout loads an OCI layout with one manifest.
func (e *fakeEngine) loadLayout(files map[string]string) error {
	var index, m ociManifest
	if err := json.Unmarshal([]byte(files["index.json"]), &index); err != nil {
		return err
	}
	id := index.Manifests[0].Digest
	if err := json.Unmarshal([]byte(files[fileOf(id)]), &m); err != nil {
		return err
	}
	image, blobs := fakeImage{platform: e.platform}, map[string]string{}
	if len(m.Manifests) > 0 { // An original has an index, whose last entry is the image.
		blobs[id] = files[fileOf(id)]
		for _, d := range m.Manifests {
			blobs[d.Digest] = files[fileOf(d.Digest)]
		}
		if err := json.Unmarshal([]byte(blobs[m.Manifests[len(m.Manifests)-1].Digest]), &m); err != nil {
			return err
		}
		for _, d := range append(m.Layers, m.Config) {
			blobs[d.Digest] = files[fileOf(d.Digest)]
			if layer, ok := strings.CutPrefix(blobs[d.Digest], compressed); ok {
				image.layers = append(image.layers, layer)
			}
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		e.images[id], e.content[id] = image, blobs
		return nil
	}
	for _, d := range append(m.Layers, m.Config) {
		blobs[d.Digest] = files[fileOf(d.Digest)]
		if d.Size == 0 || int64(len(blobs[d.Digest])) != d.Size {
			return fmt.Errorf("blob %s is missing, or has another size", d.Digest)
		}
		if d.MediaType == layerType {
			image.layers = append(image.layers, blobs[d.Digest])
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.images[id], e.content[id] = image, blobs
	return nil
}

func newFakeEngine(has ...fakeImage) *fakeEngine {
	e := &fakeEngine{platform: "linux/amd64", files: true, images: map[string]fakeImage{}, names: map[string]string{}}
	e.content = map[string]map[string]string{}
	for _, i := range has {
		e.images[i.id()] = i
	}
	return e
}

func (e *fakeEngine) Image(ctx context.Context, name string, ids []string) (found api.NodeImage, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	found.ID = e.names[name]
	if _, ok := e.images[name]; ok {
		found.ID = name
	}
	for _, id := range ids {
		local, _ := e.ResolveImage(ctx, id)
		if _, ok := e.images[local]; ok {
			found.Held = append(found.Held, id)
			if e.registry {
				found.Pulled = append(found.Pulled, id)
			}
		}
	}
	found.Registry = e.registry && found.ID != ""
	return found, nil
}

func (e *fakeEngine) ImageInfo(ctx context.Context, id string) (api.ImageInfo, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	local, manifests := e.ResolveImage(ctx, id)
	i, ok := e.images[local]
	if !ok {
		return api.ImageInfo{}, errdefs.ErrNotFound.WithMessage("No such image: " + id)
	}
	info := api.ImageInfo{ID: id, Platform: i.platform, Converted: len(manifests) > 0}
	info.Manifest = info.Converted || e.containerd && local == id
	for _, l := range i.layers {
		info.Layers = append(info.Layers, digestOf([]byte(l)))
	}
	return info, nil
}

func (e *fakeEngine) ImageHost(context.Context) (string, bool, error) {
	return e.platform, e.containerd, nil
}

func (e *fakeEngine) LayersHeld(_ context.Context, layers []string) (held int, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, i := range e.images {
		n := 0
		for n < min(len(layers), len(i.layers)) && digestOf([]byte(i.layers[n])) == layers[n] {
			n++
		}
		held = max(held, n)
	}
	return held, nil
}

func (e *fakeEngine) Blobs(_ context.Context, id string, want []string) (out []Blob, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	i, ok := e.images[id]
	if !ok || !e.files || len(want) == 0 {
		return nil, errors.ErrUnsupported
	}
	if e.containerd {
		for _, digest := range want {
			data, ok := e.content[id][digest]
			if !ok {
				return nil, errors.ErrUnsupported
			}
			out = append(out, textBlob(digest, data))
		}
		return out, nil
	}
	parts := append([]string{string(i.config())}, i.layers...)
	for n, data := range parts {
		digest := digestOf([]byte(data))
		if e.lies != nil && n > 0 {
			data = e.lies.layers[n-1]
		}
		if slices.Contains(want, digest) && !slices.Contains(parts[:n], parts[n]) {
			out = append(out, textBlob(digest, data))
		}
	}
	return out, nil
}

func (e *fakeEngine) SaveImage(_ context.Context, id string) (io.ReadCloser, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	i, ok := e.images[id]
	if !ok {
		return nil, errdefs.ErrNotFound.WithMessage("No such image: " + id)
	}
	e.saved++
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	add := func(name, data string) {
		_ = w.WriteHeader(header(name, int64(len(data))))
		_, _ = io.WriteString(w, data)
	}
	if blobs := e.content[id]; e.containerd && blobs[id] != "" {
		for digest, data := range blobs {
			add(fileOf(digest), data)
		}
		return io.NopCloser(&out), w.Close()
	}
	for n, l := range i.layers {
		if e.old {
			add(fmt.Sprintf("%d/VERSION", n), "1.0")
			add(fmt.Sprintf("%d/layer.tar", n), l)
		} else {
			add(fileOf(digestOf([]byte(l))), l)
		}
	}
	if e.old {
		add(strings.TrimPrefix(id, "sha256:")+".json", string(i.config()))
	} else {
		add(fileOf(id), string(i.config()))
	}
	add("manifest.json", "[]")
	return io.NopCloser(&out), w.Close()
}

func (e *fakeEngine) NameFor(_ context.Context, id, name string) (string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if was := e.names[name]; was != "" && was != id {
		return "", nil
	}
	return name, nil
}

func (e *fakeEngine) NameSpareCopy(ctx context.Context, id, name string) error {
	tag, err := e.NameFor(ctx, id, name)
	e.mu.Lock()
	defer e.mu.Unlock()
	for other, image := range e.names {
		if tag != "" && image == id && api.IsSpareCopy(other) {
			e.names[tag] = id
		}
	}
	return err
}

func (e *fakeEngine) LoadImage(_ context.Context, _, _ string, archive io.Reader) error {
	files := map[string]string{}
	for r := tar.NewReader(archive); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return err
		}
		files[h.Name] = string(data)
	}
	if e.loadErr != nil {
		return e.loadErr
	}
	if e.containerd {
		return e.loadLayout(files)
	}
	var index []struct {
		Config           string
		RepoTags, Layers []string
	}
	if err := json.Unmarshal([]byte(files["manifest.json"]), &index); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for name := range files {
		e.loaded = append(e.loaded, name)
	}
	image := fakeImage{platform: e.platform}
	diffIDs, err := diffIDsOf([]byte(files[index[0].Config]))
	if err != nil {
		return err
	}
	for at, l := range index[0].Layers {
		data, ok := files[l]
		data = strings.TrimPrefix(data, compressed)
		for _, i := range e.images {
			for n, have := range i.layers {
				if digestOf([]byte(have)) == diffIDs[at] && n == len(image.layers) && slices.Equal(i.layers[:n], image.layers) {
					data, ok = have, true
				}
			}
		}
		if !ok {
			return fmt.Errorf("open %s: no such file or directory", l)
		}
		image.layers = append(image.layers, data)
	}
	e.images[digestOf([]byte(files[index[0].Config]))] = image
	for _, name := range index[0].RepoTags {
		e.names[name] = digestOf([]byte(files[index[0].Config]))
	}
	return nil
}

// cluster connects fake engines as the nodes n0, n1 and so on.
type cluster struct {
	t       *testing.T
	engines []*fakeEngine
	sources []*Source
	servers []*httptest.Server
	mu      sync.Mutex
	cut     map[string]int64 // the number of bytes after which a node aborts its response; 0 for never
	sent    map[string]int64 // the bytes of image data sent by each node
	permit  func(Permission) error
}

func newSource(t *testing.T, e Engine, permit func(Permission) error) *Source {
	return NewSource(SourceConfig{
		Engine: e, Dir: t.TempDir(), Log: zap.NewNop(), Caller: func(*http.Request) (string, error) { return "caller", nil },
		Permit: func(_ context.Context, p Permission) error { return permit(p) },
	})
}

func newCluster(t *testing.T, engines ...*fakeEngine) *cluster {
	c := &cluster{t: t, engines: engines, cut: map[string]int64{}, sent: map[string]int64{}, permit: func(Permission) error { return nil }}
	for i, e := range engines {
		s, name := newSource(t, e, func(p Permission) error { return c.permit(p) }), fmt.Sprintf("n%d", i)
		mux := http.NewServeMux()
		mux.Handle(DescribeCall.Path, DescribeCall.Handle(s.Describe).Handler)
		send := func(w http.ResponseWriter, r *http.Request, req Request) { s.Send(&metered{w, c, name}, r, req) }
		mux.Handle(SendCall.Path, SendCall.Handle(send).Handler)
		srv := httptest.NewServer(mux)
		t.Cleanup(srv.Close)
		c.sources, c.servers = append(c.sources, s), append(c.servers, srv)
	}
	return c
}

// metered counts the bytes that a node sends, and aborts the response at the configured limit.
type metered struct {
	http.ResponseWriter
	c    *cluster
	name string
}

func (m *metered) Unwrap() http.ResponseWriter { return m.ResponseWriter }

func (m *metered) Write(p []byte) (int, error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	if left := m.c.cut[m.name]; left > 0 && m.c.sent[m.name]+int64(len(p)) > left {
		m.c.cut[m.name] = 0 // the node restarts, so it only fails once
		part := p[:max(left-m.c.sent[m.name], 0)]
		_, _ = m.ResponseWriter.Write(part)
		_ = http.NewResponseController(m.ResponseWriter).Flush()
		return 0, errors.New("killed")
	}
	m.c.sent[m.name] += int64(len(p))
	return m.ResponseWriter.Write(p)
}

// fetcher returns the Fetcher of a node.
func (c *cluster) fetcher(node int) *Fetcher {
	post := func(ctx context.Context, s api.ImageSource, path string, in any) (*http.Response, error) {
		raw, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.Addr+path, bytes.NewReader(raw))
		if err != nil {
			return nil, err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode != http.StatusOK {
			defer resp.Body.Close()
			text, _ := io.ReadAll(resp.Body)
			return nil, errors.Join(errhttp.ToNative(resp.StatusCode), errors.New(string(text)))
		}
		return resp, nil
	}
	return New(Config{
		Engine: c.engines[node], Log: zap.NewNop(),
		Find: func(ctx context.Context, w Wanted) (out []api.ImageSource, err error) {
			for i, e := range c.engines {
				found, _ := e.Image(ctx, w.Name, w.IDs)
				if i != node && len(found.Held) > 0 {
					name := fmt.Sprintf("n%d", i)
					out = append(out, api.ImageSource{NodeID: name, Name: name, Addr: c.servers[i].URL, IDs: found.Held, Registry: e.registry})
				}
			}
			return out, nil
		},
		Describe: func(ctx context.Context, s api.ImageSource, in Request) (out api.ImageInfo, err error) {
			resp, err := post(ctx, s, DescribeCall.Path, in)
			if err != nil {
				return out, err
			}
			defer resp.Body.Close()
			err = json.NewDecoder(resp.Body).Decode(&out)
			return out, err
		},
		Open: func(ctx context.Context, s api.ImageSource, in Request) (io.ReadCloser, error) {
			resp, err := post(ctx, s, SendCall.Path, in)
			if err != nil {
				return nil, err
			}
			return resp.Body, nil
		},
	})
}

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }
