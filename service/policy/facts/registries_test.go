package facts

import (
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/registry"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
)

const smallManifest = `{"schemaVersion":2}`

var smallDigest = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(smallManifest)))

// plainRegistry serves two pages of tags, and a manifest without the header Docker-Content-Digest.
func plainRegistry(w http.ResponseWriter, r *http.Request) {
	switch {
	case strings.Contains(r.URL.Path, "/manifests/"):
		w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
		fmt.Fprint(w, smallManifest)
	case r.FormValue("last") == "v1":
		fmt.Fprint(w, `{"tags":["v2"]}`)
	default:
		w.Header().Set("Link", "<"+r.URL.Path+`?last=v1>; rel="next"`)
		fmt.Fprint(w, `{"tags":["v1"]}`)
	}
}

// serveMock starts a server, and returns its host and port.
func serveMock(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func passwordLogin(t *testing.T, password string) []string {
	t.Helper()
	login, err := registry.EncodeAuthConfig(registry.AuthConfig{Username: "ada", Password: password})
	if err != nil {
		t.Fatal(err)
	}
	return []string{login}
}

// checkPlainRegistry checks the answers that a Source gets from plainRegistry.
func checkPlainRegistry(t *testing.T, source *Source, host string, logins []string) {
	t.Helper()
	if tags, err := source.Tags(t.Context(), host+"/app", logins); err != nil || !slices.Equal(tags, []string{"v1", "v2"}) {
		t.Errorf("Tags: %q, %v", tags, err)
	}
	if digest, err := source.Current(t.Context(), host+"/app:v1", logins); digest != smallDigest {
		t.Errorf("Current: %q, %v", digest, err)
	}
	if digest, err := source.Digest(t.Context(), host+"/app:v1", logins); digest != smallDigest {
		t.Errorf("Digest: %q, %v", digest, err)
	}
}

// checkOtherPortIsRefused checks that a caller who may only reach the registry's port gets no further.
func checkOtherPortIsRefused(t *testing.T, host string, requests *atomic.Int32) {
	t.Helper()
	_, port := api.SplitRegistry(host)
	ctx := outbound.WithLimit(t.Context(), &api.OutboundLimit{Ports: []uint16{port}})
	before := requests.Load()
	if _, err := New().Tags(ctx, host+"/app", nil); !errors.Is(err, outbound.ErrRefused) || requests.Load() != before {
		t.Errorf("a limited caller has sent %d requests to another port: %v", requests.Load()-before, err)
	}
}

func TestRegistryThatRedirects(t *testing.T) {
	var requests atomic.Int32
	target := serveMock(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.Header.Get("Authorization") != "" {
			t.Errorf("the credentials were sent to another server, for %s", r.URL)
		}
		plainRegistry(w, r)
	})
	host := serveMock(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://"+target+"/mirror"+r.URL.RequestURI(), http.StatusTemporaryRedirect)
	})
	checkPlainRegistry(t, New(), host, passwordLogin(t, "secret"))
	checkOtherPortIsRefused(t, host, &requests)
}

// The registry library expects plain HTTP on loopback addresses, as it does on private ones.
func TestRegistryWithHTTPSOnAnIPAddress(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(plainRegistry))
	defer server.Close()
	host, source := server.Listener.Addr().String(), &Source{certs: t.TempDir()}
	dir := filepath.Join(source.certs, host)
	root := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "ca.crt"), root, 0o600)); err != nil {
		t.Fatal(err)
	}
	checkPlainRegistry(t, source, host, nil)
}

func TestTokenServerOnAnotherPort(t *testing.T) {
	var requests atomic.Int32
	tokenServer := serveMock(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if _, password, _ := r.BasicAuth(); password != "secret" || r.URL.Path != "/jwt/auth" || !strings.HasPrefix(r.Host, "127.0.0.1:") {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, `{"token":"granted"}`)
	})
	host := serveMock(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer granted" {
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+tokenServer+`/jwt/auth",service="container_registry"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		plainRegistry(w, r)
	})
	checkPlainRegistry(t, New(), host, passwordLogin(t, "secret"))
	checkOtherPortIsRefused(t, host, &requests)
}

func TestExpiredLogin(t *testing.T) {
	host := serveMock(t, func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "old" {
			w.Header().Set("WWW-Authenticate", `Basic realm="registry"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"errors":[{"code":"DENIED","message":"Your authorization token has expired. Reauthenticate and try again."}]}`)
	})
	logins := passwordLogin(t, "old")
	_, err := New().Current(t.Context(), host+"/app:v1", logins)
	wantProblem(t, err, registryauth.ExpiredLogin)
	_, err = New().Tags(t.Context(), host+"/app", logins)
	wantProblem(t, err, registryauth.ExpiredLogin)
}
