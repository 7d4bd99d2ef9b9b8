package registry

import (
	"bytes"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	memory "github.com/google/go-containerregistry/pkg/registry"

	"github.com/shoal-cluster/shoal/service/compose"
)

// serve starts a mock registry with the given handler, and returns a reference that points to that registry.
func serve(t *testing.T, h http.HandlerFunc) Reference {
	t.Helper()
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	ref, err := ParseReference(server.Listener.Addr().String() + "/shop:1")
	if err != nil {
		t.Fatal(err)
	}
	return ref
}

// recorded starts a mock registry that serves a manifest written by docker compose publish 2.40.3, and the
// layers embedded in that manifest. The change function can modify each response.
func recorded(t *testing.T, version string, change func([]byte) []byte) Reference {
	t.Helper()
	raw, err := os.ReadFile("testdata/compose-oci-" + version + ".json")
	var m manifest
	if err != nil || json.Unmarshal(raw, &m) != nil {
		t.Fatal("the manifest cannot be read: ", err)
	}
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		answer := raw
		for _, layer := range m.Layers {
			if strings.HasSuffix(r.URL.Path, layer.Digest.Hex) {
				answer = layer.Data
			}
		}
		w.Header().Set("Content-Type", string(m.Type))
		_, _ = w.Write(change(answer))
	})
}

func TestPullWhatComposePublished(t *testing.T) {
	for version, pinned := range map[string]bool{"1.0": false, "1.1": true} {
		a, _, err := Client{}.Pull(t.Context(), recorded(t, version, slices.Clone))
		if err != nil {
			t.Fatal(err)
		}
		p, err := compose.Load(t.Context(), compose.Input{
			Files: []string{"a"}, Artifacts: map[string]*compose.Artifact{"a": a}, Env: map[string]string{"domain": "d"}, Dir: t.TempDir(), Remote: true,
		})
		if err != nil {
			t.Fatal(err)
		}
		stack, err := p.Stack("shop")
		if err != nil || len(stack.Services) != 1 {
			t.Fatalf("%+v, %v", stack, err)
		}
		box := stack.Services[0].Spec.TaskTemplate.ContainerSpec
		if box.User != "1000" || !slices.Equal(box.Env, []string{"DOMAIN=d", "GREETING=good day"}) || strings.Contains(box.Image, "@sha256:") != pinned {
			t.Errorf("OCI %s: %+v", version, box)
		}
	}
}

func TestPullRefuses(t *testing.T) {
	for _, c := range []struct{ old, changed, want string }{
		{"good day", "evil day", "checksum"},
		{"good day", "a much longer day", "bytes that the manifest specifies"},
		{projectType, "application/other", "another kind of artifact (application/other)"},
		{`"size":`, `"size":999999`, "the limit is 4 MiB"},
		{`"compose.yaml"`, `"../compose.yaml"`, "invalid name"},
		{`"layers"`, strings.Repeat(" ", compose.MaxLayer) + `"layers"`, "response is larger than the limit of 4 MiB"},
	} {
		ref := recorded(t, "1.1", func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(c.old), []byte(c.changed)) })
		if _, _, err := (Client{}).Pull(t.Context(), ref); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
	other, err := ParseReference(recorded(t, "1.1", slices.Clone).At("sha256:" + strings.Repeat("0", 64)))
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := (Client{}).Pull(t.Context(), other); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("another manifest than the digest's: %v", err)
	}
}

func TestPushFallsBackToOCI10(t *testing.T) {
	inner := memory.New(memory.Logger(log.New(io.Discard, "", 0)))
	ref := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte("artifactType")) {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		inner.ServeHTTP(w, r)
	})
	sent := &compose.Artifact{Layers: []compose.Layer{
		{Kind: compose.StackFile, Name: "a.yml", Data: []byte("a")},
		{Kind: compose.ExtendedFile, Name: "b.yml", Data: []byte("b")},
		{Kind: compose.EnvFile, Name: "empty.env", Data: []byte{}},
	}}
	if _, err := (Client{}).Push(t.Context(), ref, sent, "1.1"); err == nil {
		t.Error("OCI 1.1 was asked for, and is not what was stored")
	}
	pushed, err := Client{}.Push(t.Context(), ref, sent, "")
	if err != nil {
		t.Fatal(err)
	}
	got, pulled, err := Client{}.Pull(t.Context(), ref)
	if err != nil || pulled != pushed || !cmp.Equal(got.Layers, sent.Layers) {
		t.Errorf("pushed %s, pulled %s: %+v, %v", pushed, pulled, got, err)
	}
}
