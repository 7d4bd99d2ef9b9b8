package e2e

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"shoal/internal/test/gitserver"
	"shoal/internal/test/testbed"
)

// hook is one that a sender calls, as GitHub does.
type hook struct {
	sender          *http.Client
	address, secret string
}

// newHook creates a hook, for a sender that reaches the console's address at a node.
func newHook(t *testing.T, m, sender, at *testbed.Host, args ...string) hook {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(testbed.Must(t, m.Shoal("http", "ca"))))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return sender.Dial(ctx, network, strings.Replace(addr, "ops.test", at.IP.String(), 1))
	}}
	t.Cleanup(transport.CloseIdleConnections)
	made := strings.Fields(testbed.Must(t, m.Shoal(append([]string{"hook", "create", "--format", "{{.Address}} {{.Secret}}"}, args...)...)))
	h := hook{&http.Client{Transport: transport, Timeout: 2 * patience}, made[0], "not " + made[1]}
	testbed.Eventually(t, patience, func() error { // the node learns of the address
		if answer := h.call(""); !strings.HasPrefix(answer, "401 ") {
			return fmt.Errorf("with another secret: %s", answer)
		}
		return nil
	})
	h.secret = made[1]
	return h
}

// call returns the status and the body of the answer, or the error.
func (h hook) call(query string) string {
	const body = `{"ref":"refs/heads/main"}`
	r, err := http.NewRequest(http.MethodPost, h.address+query, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	sum := hmac.New(sha256.New, []byte(h.secret))
	sum.Write([]byte(body))
	r.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", sum.Sum(nil)))
	answer, err := h.sender.Do(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return fmt.Sprint(answer.StatusCode, " ", string(text))
}

func shopFile(image, more string) string {
	return fmt.Sprintf(`{services: {web: {image: %q, ports: ["8080:80"], stop_grace_period: 1s, deploy: {update_config: {monitor: 300ms}}%s}}`, image, more)
}

// TestGit: a token's stack follows a repository. Commits that ask for more than the token has, or for the manager's
// files, change nothing.
func TestGit(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	m, worker, outside := bed.Host(0), bed.Host(1), bed.Client()
	l, err := outside.Listen("tcp", ":8000")
	if err != nil {
		t.Fatal(err)
	}
	repo := gitserver.New(t)
	address := "http://" + outside.IP.String() + ":8000" + repo.ServeHTTP(l)
	first := repo.Commit("Open the shop", "deploy/compose.yml", shopFile(testbed.WebV1, "")+"}")
	testbed.Must(t, m.Shoal("swarm", "update", "--ui", "ops.test"))
	testbed.Must(t, m.RunInput(t.Context(), strings.NewReader(gitserver.Token+"\n"), m.ShoalBinary(), "secret", "create", "forge", "-"))
	token := strings.TrimSpace(testbed.Must(t, m.Shoal("token", "create", "--role", "deploy", "--stack", "shop", "--allow", "secret:forge", "ci")))

	deploy := []string{"--token", token, "stack", "deploy", "--git", address, "--path", "deploy/", "--resolve-image", "never", "shop"}
	refused(t, m.Shoal(deploy...), "the server asks for credentials")
	contains(t, testbed.Must(t, m.Shoal(append(deploy, "--git-secret", "forge")...)), "Deploying commit "+first[:7]+": Open the shop", "Creating service shop_web")
	contains(t, testbed.Must(t, m.Shoal("stack", "ls")), first[:7], "in sync")
	push := newHook(t, m, outside, worker, "--stack", "shop")

	before := mustLive(t, m, "shop_web")
	if err := os.Symlink("/etc/passwd", repo.Dir+"/deploy/link"); err != nil {
		t.Fatal(err)
	}
	bad := repo.Commit("Read the manager", "deploy/compose.yml", shopFile(testbed.WebV2, ", configs: [c]")+", configs: {c: {file: link}}}")
	contains(t, push.call("?wait"), "409 ", "refused: compose.yml:1", "no such file")
	shown(t, func() testbed.Result { return testbed.Result{Stdout: repo.Statuses()} }, first+" shoal/shop success", bad+" shoal/shop failure refused: compose.yml:1")
	repo.Commit("Mount the node", "deploy/compose.yml", shopFile(testbed.WebV2, `, volumes: ["/:/host"]`)+"}")
	contains(t, push.call("?wait"), "409 ", "token ci (role deploy in stack shop) may not")
	untouched(t, m, "shop_web", before)

	repo.Away.Store(true)
	contains(t, push.call("?wait"), "409 ", "the server answers 503")
	repo.Away.Store(false)

	// The history is rewritten, with a commit that never converges. The next push does not wait for it.
	repo.Git("reset", "--hard", first)
	stuck := repo.Commit("Never healthy", "deploy/compose.yml", shopFile(testbed.WebV1, ", healthcheck: {test: [CMD, /none], start_period: 1h}")+"}")
	contains(t, push.call(""), "202 ")
	shown(t, func() testbed.Result { return m.Shoal("stack", "ls") }, stuck[:7]+" deploying")
	good := repo.Commit("Next version", "deploy/compose.yml", shopFile(testbed.WebV2, "")+"}")
	contains(t, push.call("?wait"), "200 ", good)
	if version, err := ask(outside.HTTP(), url(worker, "8080")); version != "v2" {
		t.Errorf("after the hook's answer: %q, %v", version, err)
	}

	testbed.Must(t, m.Shoal("service", "scale", "--detach", "shop_web=2"))
	contains(t, testbed.Must(t, m.Shoal("stack", "ls")), good[:7], "drift: shop_web")
	contains(t, push.call("?wait"), "409 ", "no new commit, and shop_web changed")
	testbed.Must(t, m.Shoal("stack", "rm", "shop"))
	refused(t, m.Shoal("stack", "status", "shop"), "follows no repository")
}

// TestImageHook: a thousand calls bring the new image once, and the caller learns of a rollback.
func TestImageHook(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 0)
	m := bed.Host(0)
	registry, err := bed.StartRegistry(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	image := registry + "/app:main"
	push := func(from string) {
		t.Helper()
		if err := m.Push(t.Context(), from, image); err != nil {
			t.Fatal(err)
		}
	}
	push(testbed.WebV1)
	testbed.Must(t, m.Shoal("swarm", "update", "--ui", "ops.test"))
	testbed.Must(t, m.Shoal("service", "create", "--name", "web", "--publish", "8080:80", "--update-monitor", "1s", "--rollback-monitor", "300ms", "--update-failure-action", "rollback", image))
	h := newHook(t, m, bed.Client(), m, "--service", "web")
	serves := func(want string) {
		t.Helper()
		contains(t, h.call("?wait"), "200 ", `"succeeded"`)
		if version, err := ask(bed.Client().HTTP(), url(m, "8080")); version != want {
			t.Errorf("after the hook's answer: %q, %v", version, err)
		}
	}
	push(testbed.WebV2)
	for range 1000 {
		if answer := h.call(""); !strings.HasPrefix(answer, "202 ") {
			t.Fatal(answer)
		}
	}
	serves("v2")
	if audit := testbed.Must(t, m.Shoal("audit")); strings.Count(audit, "update service web") != 1 {
		t.Errorf("not one update:\n%s", audit)
	}
	push(testbed.WebV1) // the tag moves back
	serves("v1")
	container := strings.TrimSpace(testbed.Must(t, m.EngineDocker("create", testbed.WebV1)))
	testbed.Must(t, m.EngineDocker("commit", "--change", `ENTRYPOINT ["/nothing"]`, container, "broken"))
	push("broken")
	contains(t, h.call("?wait"), "409 ", "service web: ", "roll")
	contains(t, h.call("?wait=10s"), "409 ", "is not tried again")
}
