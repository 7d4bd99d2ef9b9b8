package docker

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// TestManagedPlugins checks that plugins installed with "docker plugin install", which are missing from the
// engine's system info, are listed among the node's drivers.
func TestManagedPlugins(t *testing.T) {
	const installed = `[
		{"Name":"loki:latest","Enabled":true,"Config":{"Interface":{"Types":["docker.logdriver/1.0"]}}},
		{"Name":"vieux/sshfs:latest","Enabled":true,"Config":{"Interface":{"Types":["docker.volumedriver/1.0","docker.metrics/1.0"]}}},
		{"Name":"used:latest","Enabled":true,"Config":{"Interface":{"Types":["docker.volumedriver/1.0"]}}},
		{"Name":"off:latest","Enabled":false,"Config":{"Interface":{"Types":["docker.volumedriver/1.0"]}}}]`
	own := []string{"Log json-file", "Volume local", "Volume used:latest"}
	for _, tt := range []struct {
		name   string
		status int
		answer string
		want   []string // nil if the engine counts as unavailable
	}{
		{"installed", 200, installed, []string{"Log json-file", "Log loki:latest", "Volume local", "Volume used:latest", "Volume vieux/sshfs:latest"}},
		{"none", 200, `[]`, own},
		{"an engine that knows none", 404, `{"message":"not supported"}`, own},
		{"an engine that ends", 0, "", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("API-Version", "1.41")
				w.Header().Set("Content-Type", "application/json")
				switch {
				case strings.HasSuffix(r.URL.Path, "/info"):
					_, _ = fmt.Fprint(w, `{"Plugins":{"Volume":["local","used:latest"],"Log":["json-file"]}}`)
				case strings.HasSuffix(r.URL.Path, "/plugins") && tt.status == 0:
					panic(http.ErrAbortHandler)
				case strings.HasSuffix(r.URL.Path, "/plugins"):
					w.WriteHeader(tt.status)
					_, _ = fmt.Fprint(w, tt.answer)
				}
			}))
			defer engine.Close()
			e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), FilesDir: t.TempDir()})
			defer func() { _ = e.Close() }()
			d, err := e.Conn.Describe(t.Context())
			if (err != nil) != (tt.want == nil) {
				t.Fatalf("error %v", err)
			}
			var got []string
			for _, p := range d.Engine.Plugins {
				got = append(got, p.Type+" "+p.Name)
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

// TestRemoveAllDuringRemoval checks that a node can leave its cluster while the engine is still removing one
// of the node's containers.
func TestRemoveAllDuringRemoval(t *testing.T) {
	for result, want := range map[string]string{`{}`: "<nil>", `{"Error":{"Message":"device busy"}}`: "remove container c1: device busy"} {
		e := fakeEngineAt(t, "1.41", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case strings.HasSuffix(r.URL.Path, "/containers/json"):
				_, _ = fmt.Fprint(w, `[{"Id":"c1"}]`)
			case strings.HasSuffix(r.URL.Path, "/c1/json"):
				_, _ = fmt.Fprint(w, `{"Id":"c1"}`)
			case r.Method == http.MethodDelete:
				http.Error(w, "removal of container c1 is already in progress", http.StatusConflict)
			case strings.HasSuffix(r.URL.Path, "/c1/wait") && r.URL.Query().Get("condition") == "removed":
				_, _ = fmt.Fprint(w, result)
			default:
				_, _ = fmt.Fprint(w, `[]`)
			}
		})
		if err := e.Tasks.RemoveAll(t.Context(), "cluster"); fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// TestFirstTaskUsesDescription checks that a node's first task reuses the engine's system info instead of
// waiting for another info request, and that a new connection requests the info again.
func TestFirstTaskUsesDescription(t *testing.T) {
	var asked atomic.Int32
	e := fakeEngineAt(t, "1.41", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/info"):
			asked.Add(1)
			_, _ = fmt.Fprint(w, `{"OSType":"linux","Architecture":"aarch64","SecurityOptions":["name=selinux"]}`)
		case strings.HasSuffix(r.URL.Path, "/plugins"):
			_, _ = fmt.Fprint(w, `[]`)
		}
	})
	if _, err := e.Conn.Describe(t.Context()); err != nil {
		t.Fatal(err)
	}
	on, err := e.Conn.fileHost(t.Context())
	if err != nil || !on.selinux {
		t.Errorf("%+v, %v; want SELinux", on, err)
	}
	wantPlatformAfter := func(requests int32) {
		t.Helper()
		platform, _, err := e.Images.ImageHost(t.Context())
		if err != nil || platform != "linux/arm64" || asked.Load() != requests {
			t.Errorf("%q, %v after %d requests; want linux/arm64 after %d", platform, err, asked.Load(), requests)
		}
	}
	wantPlatformAfter(1)

	// The engine may have been restarted with another configuration.
	if _, err := e.Conn.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantPlatformAfter(2)
	wantPlatformAfter(2)
}
