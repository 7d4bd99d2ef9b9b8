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

	"github.com/shoal-cluster/shoal/internal/test/gitserver"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// hook is a test client that calls a webhook the way GitHub does.
type hook struct {
	sender          *http.Client
	address, secret string
}

// newHook creates a webhook and returns a client for it. The client runs on the sender host and connects to
// the web console's domain through the given node.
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
	testbed.Eventually(t, patience, func() error { // Wait until the node has learned the webhook's URL.
		if answer := h.call(""); !strings.HasPrefix(answer, "401 ") {
			return fmt.Errorf("with another secret: %s", answer)
		}
		return nil
	})
	h.secret = made[1]
	return h
}

// call calls the webhook and returns the status and body of the response, or the error message.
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
	return fmt.Sprintf(`{services: {web: {image: %q, ports: ["8080:80"], stop_grace_period: 1s, deploy: {update_config: {monitor: 500ms}}%s}}`, image, more)
}

// gitWithToken deploys a stack from git with the permissions of a token. Commits that need more permissions than
// the token has, or that refer to files on the manager, must change nothing.
func gitWithToken(t *testing.T, bed *testbed.Bed) {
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
	refused(t, m.Shoal(deploy...), "the git server asks for credentials")
	refused(t, m.Shoal(append(deploy, "--git-secret", "forge")...), "secret forge is sent unencrypted")
	contains(t, testbed.Must(t, m.Shoal(append(deploy, "--git-secret", "forge", "--yes")...)), "Deploying commit "+first[:7]+": Open the shop", "Creating service shop_web")
	contains(t, testbed.Must(t, m.Shoal("stack", "ls")), first[:7], "in sync")
	push := newHook(t, m, outside, worker, "--stack", "shop")

	before := mustLive(t, m, "shop_web")
	if err := os.Symlink("/etc/passwd", repo.Dir+"/deploy/link"); err != nil {
		t.Fatal(err)
	}
	bad := repo.Commit("Read the manager", "deploy/compose.yml", shopFile(testbed.WebV2, ", configs: [c]")+", configs: {c: {file: link}}}")
	contains(t, push.call("?wait"), "409 ", "refused: compose.yml:1", "no such file")
	statuses := func() testbed.Result { return testbed.Result{Stdout: repo.Statuses()} }
	shown(t, statuses, first+" shoal/shop success", bad+" shoal/shop failure refused; see 'shoal stack status shop'")
	repo.Commit("Mount the node", "deploy/compose.yml", shopFile(testbed.WebV2, `, volumes: ["/:/host"]`)+"}")
	contains(t, push.call("?wait"), "409 ", "token ci (role deploy in stack shop) may not")
	untouched(t, m, "shop_web", before)

	repo.Away.Store(true)
	contains(t, push.call("?wait"), "409 ", "the git server answered 503")
	repo.Away.Store(false)

	// Rewrite the git history with a commit whose deployment never converges. The next push must not wait for
	// that deployment.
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
	refused(t, m.Shoal("stack", "status", "shop"), "nothing found in stack: shop")
}

// TestImagesFromCI calls the webhooks of a service and of a stack after pushing images to a registry. Each call waits
// for its webhook's next round, so the two cases run at the same time.
func TestImagesFromCI(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 0)
	m := bed.Host(0)
	registry, err := bed.StartRegistry(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, m.Shoal("swarm", "update", "--ui", "ops.test"))
	subtestsAtOnce(t, map[string]func(*testing.T){
		"service":        func(t *testing.T) { serviceFromCI(t, bed, registry) },
		"stack from git": func(t *testing.T) { gitStackFromCI(t, bed, registry) },
	})

	t.Run("automatic updates", func(t *testing.T) { automaticImageUpdates(t, m, registry) })
	testbed.Must(t, m.Shoal("node", "update", "--availability", "drain", m.Name))
	shown(t, func() testbed.Result { return m.Shoal("stack", "ls") }, "down: shop_web")
}

// serviceFromCI checks that a thousand webhook calls cause only one update to the new image, and that a
// rollback is reported to the caller.
func serviceFromCI(t *testing.T, bed *testbed.Bed, registry string) {
	m := bed.Host(0)
	image := registry + "/web:main"
	push := func(from string) {
		t.Helper()
		if err := m.Push(t.Context(), from, image); err != nil {
			t.Fatal(err)
		}
	}
	push(testbed.WebV1)
	testbed.Must(t, m.Shoal("service", "create", "--name", "web", "--publish", "8081:80",
		"--update-monitor", "1s", "--rollback-monitor", "300ms", "--update-failure-action", "rollback", image))
	h := newHook(t, m, bed.Client(), m, "--service", "web")
	serves := func(want string) {
		t.Helper()
		contains(t, h.call("?wait"), "200 ", `"succeeded"`)
		if version, err := ask(bed.Client().HTTP(), url(m, "8081")); version != want {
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
	push(testbed.WebV1) // Move the image tag back to the first version.
	serves("v1")
	container := strings.TrimSpace(testbed.Must(t, m.EngineDocker("create", testbed.WebV1)))
	testbed.Must(t, m.EngineDocker("commit", "--change", `ENTRYPOINT ["/nothing"]`, container, "broken"))
	push("broken")
	contains(t, h.call("?wait"), "409 ", "service web: ", "roll")
	contains(t, h.call("?wait"), "409 ", "service web: ", "roll") // A repeated call tries the image again.
}

// gitStackFromCI deploys a repository with a submodule and a Git LFS file. CI pushes its images after the leader
// has seen the commit, and then calls the webhook.
func gitStackFromCI(t *testing.T, bed *testbed.Bed, registry string) {
	m, outside := bed.Host(0), bed.Client()
	l, err := outside.Listen("tcp", ":8000")
	if err != nil {
		t.Fatal(err)
	}
	publish := func(from, tag string) {
		t.Helper()
		if err := m.Push(t.Context(), from, registry+"/app:"+tag); err != nil {
			t.Fatal(err)
		}
	}
	file := func(tag string) string {
		return shopFile(registry+"/app:"+tag, ", configs: [style, logo]") + ", configs: {style: {file: theme/style.css}, logo: {file: logo}}}"
	}
	repo := gitserver.New(t)
	address := "http://" + outside.IP.String() + ":8000" + repo.ServeHTTP(l)
	theme := repo.Sibling("theme.git").Commit("Theme", "style.css", "from the submodule")
	for dir, commit := range map[string]string{"theme": theme, "unused": strings.Repeat("1", 40)} {
		if err := os.Mkdir(repo.Dir+"/"+dir, 0o755); err != nil { // Without its directory, git would remove the submodule.
			t.Fatal(err)
		}
		repo.Git("update-index", "--add", "--cacheinfo", "160000,"+commit+","+dir)
	}
	repo.Commit("Open the shop", "compose.yml", file("main"), "logo", repo.AddLFS("from Git LFS"),
		".gitmodules", "[submodule \"theme\"]\npath = theme\nurl = ../theme.git\n")
	publish(testbed.WebV1, "main")
	testbed.Must(t, m.RunInput(t.Context(), strings.NewReader(gitserver.Token), m.ShoalBinary(), "secret", "create", "forge", "-"))
	contains(t, testbed.Must(t, m.Shoal("stack", "deploy", "--git", address, "--git-secret", "forge", "--yes", "shop")), `submodule "unused" could not be fetched`)
	contains(t, testbed.Must(t, m.Shoal("config", "inspect", "--pretty", "shop_style", "shop_logo")), "from the submodule", "from Git LFS")

	ci := newHook(t, m, outside, m, "--stack", "shop")
	serves := func(want string) {
		t.Helper()
		contains(t, ci.call("?wait"), "200 ")
		if version, err := ask(outside.HTTP(), url(m, "8080")); version != want {
			t.Errorf("after the webhook's answer: %q, %v", version, err)
		}
		contains(t, testbed.Must(t, m.Shoal("stack", "ls")), "in sync")
	}
	publish(testbed.WebV2, "main")
	serves("v2")

	repo.Commit("Copy all", "compose.yml", "services: {web: {build: .}}", "Dockerfile", "FROM scratch\nCOPY . /site\n")
	contains(t, ci.call("?wait"), "409 ", "the submodule unused")

	repo.Commit("Next version", "compose.yml", file("next"))
	contains(t, ci.call("?wait"), "409 ")
	publish(testbed.WebV1, "next")
	serves("v1")
}
