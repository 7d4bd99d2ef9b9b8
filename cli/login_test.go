package cli

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/idprovider"
	"github.com/shoal-cluster/shoal/internal/test/idp"
)

// manager is a mock manager that responds to every request over TLS and records the token of the last request.
type manager struct {
	*httptest.Server
	mu    sync.Mutex
	token string
	offer api.LoginOffer
}

func startManager(t *testing.T) *manager {
	m := &manager{}
	m.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		defer m.mu.Unlock()
		w.Header().Set("Api-Version", "1.50")
		if r.URL.Path == "/shoal/login" {
			_ = json.NewEncoder(w).Encode(m.offer)
			return
		}
		m.token = strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		if m.token == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		body := "[]"
		if strings.HasSuffix(r.URL.Path, "can-i") {
			body = `{"Allowed":true}`
		}
		_, _ = w.Write([]byte(body))
	}))
	t.Cleanup(m.Close)
	return m
}

func (m *manager) addr() string { return "tcp://" + m.Listener.Addr().String() }

// shown returns the token of the last request.
func (m *manager) shown() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.token
}

// emptyHome sets up an empty home directory and environment, with no saved login, and returns the directory.
func emptyHome(t *testing.T) string {
	home := t.TempDir()
	for name, value := range map[string]string{
		"HOME": home, "DOCKER_CONFIG": "", "DOCKER_HOST": "", "DOCKER_CONTEXT": "", "SHOAL_HOST": "", "SHOAL_TOKEN": "", "SHOAL_PIN": "", "SHOAL_CONTEXT": "", "SHOAL_CERT_PATH": "",
	} {
		t.Setenv(name, value)
	}
	return home
}

func shoal(t *testing.T, stdin string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	code = App{}.Run(t.Context(), append([]string{"shoal"}, args...), strings.NewReader(stdin), &out, &errs)
	return out.String(), errs.String(), code
}

func TestLogin(t *testing.T) {
	home, m := emptyHome(t), startManager(t)
	own := filepath.Join(home, ".docker")
	if err := os.MkdirAll(filepath.Join(own, "cli-plugins"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(own, "config.json"), []byte(`{"auths":{"r.test":{"auth":"eA=="}},"credsStore":"pass","currentContext":"other","HttpHeaders":{"X-Proxy":"1"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	root := m.Certificate().Raw
	token := access.NewSecret(root, api.NewID()).String()
	out, errs, code := shoal(t, token+"\n", "login", "--name", "prod", "--token-stdin", m.addr())
	if code != 0 || !strings.Contains(out, "docker --config "+home+"/.shoal/prod service ls") {
		t.Fatalf("%d %s%s", code, out, errs)
	}

	// The Docker CLI looks for a context in a directory named after the SHA-256 hash of the context name,
	// here "prod".
	const id = "6754af9632a2745e85c293e5aac0863370d9bd3330b9938c00cadfd215227d77"
	want := map[string]string{
		"config.json":                                    `"Authorization": "Bearer ` + token,
		"contexts/meta/" + id + "/meta.json":             `"Endpoints":{"docker":{"Host":"` + m.addr() + `"`,
		"contexts/tls/" + id + "/docker/" + login.CAFile: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root})),
		"login.json":                                     token,
		"../.last":                                       "prod",
	}
	for name, text := range want {
		path := filepath.Join(home, ".shoal", "prod", name)
		data, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(data), text) {
			t.Errorf("%s: %v %s", name, err, data)
			continue
		}
		file, _ := os.Stat(path)
		dir, _ := os.Stat(filepath.Dir(path))
		if file.Mode().Perm() != 0o600 || dir.Mode().Perm() != 0o700 {
			t.Errorf("%s: others may read it: %v in %v", name, file.Mode(), dir.Mode())
		}
	}
	config, err := os.ReadFile(filepath.Join(home, ".shoal", "prod", "config.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{`"currentContext": "prod"`, `"credsStore": "pass"`, `"r.test"`, `"X-Proxy": "1"`, own + "/cli-plugins"} {
		if !strings.Contains(string(config), text) {
			t.Errorf("config.json has no %s:\n%s", text, config)
		}
	}

	if out, errs, code := shoal(t, "", "--context", "prod", "service", "ls"); code != 0 || m.shown() != token {
		t.Errorf("%d %s%s", code, out, errs)
	}
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--context", "test", "service", "ls"}, "no login named test: the available logins are prod"},
		{[]string{"--context", "prod", "-H", "tcp://x:1", "service", "ls"}, "mutually exclusive"},
		{[]string{"login", "--name", "default", "--token", token, m.addr()}, `not be "default"`},
		{[]string{"login", "--name", "../x", "--token", token, m.addr()}, "invalid login name"},
		{[]string{"login", "--token", token[:40], m.addr()}, "check that you copied all of it"},
		{[]string{"login", "--token", access.NewSecret([]byte("another root"), "x").String(), m.addr()}, "does not belong to the cluster that issued the token"},
		{[]string{"login", "--token", token, "manager"}, "must be the address of a manager, such as tcp://manager:2376"},
		{[]string{"login", m.addr()}, "no token given: use --token-stdin"},
		{[]string{"login", "--oidc", m.addr()}, "pass the root certificate's fingerprint with --pin"},
		{[]string{"logout", "test"}, "no login named test: the available logins are prod"},
	} {
		if _, errs, code := shoal(t, "", c.args...); code != 1 || !strings.Contains(errs, c.want) {
			t.Errorf("%v: %d %s; want %s", c.args, code, errs, c.want)
		}
	}
	if _, errs, code := shoal(t, "", "logout", "prod"); code != 0 {
		t.Error(errs)
	}
	if left, err := os.ReadDir(filepath.Join(home, ".shoal")); err != nil || len(left) != 0 {
		t.Errorf("after the logout: %v, %v", left, err)
	}
}

// TestLoginOfPeople logs a user in with the OAuth device flow, and checks that the ID token is renewed when
// it is about to expire.
func TestLoginOfPeople(t *testing.T) {
	home, m, p := emptyHome(t), startManager(t), idp.Start(t)
	m.offer.Issuers = []api.LoginIssuer{{Issuer: p.URL, ClientID: idp.ClientID}}
	ca := filepath.Join(home, "ca.pem")
	if err := os.WriteFile(ca, []byte(p.CA), 0o600); err != nil {
		t.Fatal(err)
	}
	p.Person(30*time.Second, map[string]any{"sub": "42"})
	out, errs, code := shoal(t, "", "login", "--oidc", "--oidc-ca", ca, "--pin", access.Pin(m.Certificate().Raw), "--name", "prod", m.addr())
	if code != 0 || !strings.Contains(errs, p.URL+"/activate") || !strings.Contains(errs, "ABCD-EFGH") || !strings.Contains(out, "docker can use this login until") {
		t.Fatalf("%d %s%s", code, out, errs)
	}
	p.Person(time.Hour, map[string]any{"sub": "43"})
	if out, errs, code := shoal(t, "", "--context", "prod", "service", "ls"); code != 0 {
		t.Fatalf("%s%s", out, errs)
	}
	renewed := m.shown()
	if time.Until(idprovider.TokenExpiry(renewed)) < time.Minute {
		t.Error("the ID token was not renewed")
	}
	config, err := os.ReadFile(filepath.Join(home, ".shoal", "prod", "config.json"))
	if err != nil || !strings.Contains(string(config), renewed) {
		t.Errorf("docker still has the old one: %v", err)
	}
	if _, errs, code := shoal(t, "", "--context", "prod", "service", "ls"); code != 0 || m.shown() != renewed {
		t.Errorf("an ID token that is still good was renewed: %s", errs)
	}

	t.Setenv("SHOAL_HOST", m.addr())
	t.Setenv("SHOAL_TOKEN", renewed)
	if _, errs, code := shoal(t, "", "service", "ls"); code != 1 || !strings.Contains(errs, "set SHOAL_PIN") {
		t.Errorf("continuous integration without a pin: %d %s", code, errs)
	}
	t.Setenv("SHOAL_PIN", access.Pin(m.Certificate().Raw))
	if _, errs, code := shoal(t, "", "service", "ls"); code != 0 {
		t.Errorf("continuous integration: %s", errs)
	}
}

func TestLoginToClosedPort(t *testing.T) {
	emptyHome(t)
	m := startManager(t)
	token := access.NewSecret(m.Certificate().Raw, api.NewID()).String()
	m.Close()
	_, errs, code := shoal(t, token, "login", "--token-stdin", m.addr())
	if code != 1 || !strings.Contains(errs, "connection refused") || !strings.Contains(errs, "swarm update --api-port 2376") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}
