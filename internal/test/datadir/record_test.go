package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/gitserver"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestRecord records a manager's data directory and a cluster backup, for TestEarlierReleases and
// TestEarlierBackups (internal/membership) and TestUpgradeFromStoredData (internal/test/e2e). It writes
// the directories VERSION, VERSION-wireguard and VERSION-project:
//
//	make build && SHOAL_BIN=$PWD/bin/shoal SHOAL_RECORD=$PWD/internal/membership/testdata/releases/VERSION go test -run TestRecord ./internal/test/datadir
//
// Run it in a checkout of the release. If the release has an older version of this package, copy the
// package there first. The file "objects" must come from the release's own code: if later code wrote it,
// a field that this code has lost would be missing on both sides of the comparison.
func TestRecord(t *testing.T) {
	into := os.Getenv("SHOAL_RECORD")
	if into == "" {
		t.Skip("records the data directory of a release into $SHOAL_RECORD")
	}
	t.Run("plain", func(t *testing.T) {
		r := newRecorder(t)
		r.addServices()
		r.addVolume()
		r.addGitStack()
		r.addAccessControl()
		r.changeAfterSnapshot()
		r.save(into)
	})
	// WireGuard affects only the node and cluster objects, so this recording omits the other features to stay small.
	t.Run("wireguard", func(t *testing.T) {
		r := newRecorder(t, "--wireguard")
		r.addServices()
		r.changeAfterSnapshot()
		r.save(into + "-wireguard")
	})
	t.Run("project", func(t *testing.T) { recordProject(t, into+"-project") })
}

// recorder creates test data in a cluster with the manager h1 and the worker h2. Every external endpoint that
// the cluster connects to has a loopback address, because tests later start daemons with the recorded data.
type recorder struct {
	t       *testing.T
	manager *testbed.Host
	// keepsImages includes the images of the content store. The usual test image alone has 4 MB.
	keepsImages bool
}

func newRecorder(t *testing.T, initFlags ...string) *recorder {
	bed := testbed.Start(t, 2)
	r := &recorder{t: t, manager: bed.Host(0)}
	r.shoal(append([]string{"swarm", "init", "--autolock"}, initFlags...)...)
	r.shoal("swarm", "update", "--snapshot-interval", "20")
	token := r.shoal("swarm", "join-token", "-q", "worker")
	testbed.Must(t, bed.Host(1).Shoal("swarm", "join", "--token", token, r.manager.IP.String()+":2377"))
	r.shoal("node", "update", "--label-add", "zone=a", "h1")
	return r
}

func (r *recorder) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *recorder) shoal(args ...string) string {
	r.t.Helper()
	return r.pipe("", args...)
}

func (r *recorder) pipe(input string, args ...string) string {
	r.t.Helper()
	argv := append([]string{r.manager.ShoalBinary()}, args...)
	return strings.TrimSpace(testbed.Must(r.t, r.manager.RunInput(r.t.Context(), strings.NewReader(input), argv...)))
}

// file writes a file on the manager and returns its path there. The path is the same in each recording.
func (r *recorder) file(name, content string) string {
	r.t.Helper()
	path := "/run/" + name
	r.must(os.WriteFile(filepath.Join(r.manager.Dir(), path), []byte(content), 0o600))
	return path
}

func (r *recorder) addServices() {
	r.shoal("network", "create", "-d", "overlay", "--attachable", "--subnet", "10.77.0.0/24", "--label", "a=b", "back")
	r.pipe("first", "secret", "create", "password", "-")
	r.pipe("settings", "config", "create", "--label", "a=b", "settings", "-")
	r.shoal("service", "create", "--name", "web", "--replicas", "2", "--publish", "8080:80", "--network", "back",
		"--no-resolve-image", "--update-monitor", "300ms", "--constraint", "node.labels.zone==a",
		"--secret", "password", "--config", "source=settings,target=/settings",
		"--env", "A=1", "--label", "a=b", "--limit-memory", "64M", testbed.WebV1)
	r.pipe("second", "secret", "update", "password", "-")
	r.shoal("service", "update", "--no-resolve-image", "--image", testbed.WebV2, "web")
	r.shoal("service", "create", "--name", "everywhere", "--mode", "global", "--no-resolve-image", "--update-monitor", "300ms", testbed.WebV1)
	r.shoal("service", "create", "--name", "once", "--mode", "replicated-job", "--no-resolve-image", testbed.WebV1, "sleep", "1")
	testbed.Must(r.t, r.manager.Docker("run", "-d", "--name", "aside", "--network", "back", testbed.WebV1))
}

const shopStack = `
services:
  db:
    image: ` + testbed.WebV1 + `
    command: [sh, -c, "echo record >/data/file; exec webapp"]
    environment: [SETTING=%d]
    volumes: ["data:/data"]
    deploy:
      update_config: {monitor: 300ms}
volumes:
  data:
    labels: {shoal.copies: "2"}
`

// addVolume adds a stack with two releases. Its volume has a home node, a replica and a backup schedule.
func (r *recorder) addVolume() {
	r.shoal("node", "update", "--availability", "pause", "h2") // Pause h2 so that h1 becomes the volume's home node.
	for release := range 2 {
		r.shoal("stack", "deploy", "--resolve-image", "never", "-c", r.file("shop.yml", fmt.Sprintf(shopStack, release)), "shop")
	}
	r.shoal("node", "update", "--availability", "active", "h2")
	testbed.Eventually(r.t, 3*time.Minute, func() error {
		text := r.shoal("volume", "inspect", "--format", "{{json .}}", "shop_data")
		var status api.VolumeStatus
		r.must(json.Unmarshal([]byte(text), &status))
		if len(status.Copies) != 1 || status.Copies[0].At.IsZero() {
			return fmt.Errorf("the volume has no replica: %s", text)
		}
		return nil
	})
	r.must(os.Mkdir(filepath.Join(r.manager.Dir(), "var/lib/backups"), 0o700))
	r.shoal("volume", "backup", "--passphrase-file", r.file("passphrase", Passphrase+"\n"),
		"--every", "1d", "--keep", "14", "--verify", "shop_data", "/var/lib/backups")
}

const blogStack = `{services: {web: {image: "` + testbed.WebV1 + `", deploy: {replicas: 0}}}}`

// addGitStack adds a stack that is deployed from git, with a webhook and a preview environment.
func (r *recorder) addGitStack() {
	listener, err := r.manager.Listen("tcp", "127.0.0.1:8000")
	r.must(err)
	repo := gitserver.New(r.t)
	url := "http://127.0.0.1:8000" + repo.ServeHTTP(listener)
	repo.Commit("Open the blog", "compose.yml", blogStack)
	r.pipe(gitserver.Token, "secret", "create", "git", "-")
	r.shoal("stack", "deploy", "--git", url, "--git-secret", "git", "--yes", "--resolve-image", "never", "blog")
	r.shoal("swarm", "update", "--ui", "ops.test")
	r.shoal("hook", "create", "--stack", "blog")
	r.shoal("stack", "deploy", "--preview", "draft", "--resolve-image", "never", "-c", r.file("blog.yml", blogStack), "blog")
}

// addAccessControl adds tokens, a role, a quota, a policy, and receivers for alerts and for the audit log.
func (r *recorder) addAccessControl() {
	r.shoal("role", "set", "operators", r.file("role.yml", `{rules: [{verbs: [read, update], kinds: [service], stacks: [shop]}]}`))
	r.shoal("token", "create", "--role", "operators", "operator")
	r.shoal("token", "create", "--role", "deploy", "--stack", "shop", "--allow", "secret:password", "ci")
	r.shoal("swarm", "join-token", "worker", "--ttl", "24h", "--label", "pool=spot")
	r.shoal("quota", "set", "shop", "--tasks", "10", "--ports", "8000-8099")
	r.shoal("policy", "set", "limits", "--mode", "warn", "--require", "spec.TaskTemplate.Resources.Limits.MemoryBytes > 0")
	r.shoal("notify", "add", "--no-test", "--title", "production", "--secret-file", r.file("key", "signing key"),
		"webhook", "http://127.0.0.1:9/alerts")
	r.shoal("swarm", "update", "--audit-to", "file:///run/audit.log")
}

// changeAfterSnapshot makes a change that is only in the Raft log.
func (r *recorder) changeAfterSnapshot() {
	testbed.Eventually(r.t, time.Minute, func() error {
		found, err := filepath.Glob(filepath.Join(r.manager.DataDir(), "raft", "snapshots", "*.snap"))
		if err == nil && len(found) == 0 {
			err = errors.New("no snapshot yet")
		}
		return err
	})
	r.shoal("service", "scale", "web=3")
}

// save writes the recording into a directory.
func (r *recorder) save(into string) {
	r.shoal("backup", "save", "--passphrase-file", r.file("passphrase", Passphrase+"\n"), "/run/cluster.backup")
	backup, err := os.ReadFile(filepath.Join(r.manager.Dir(), "run/cluster.backup"))
	r.must(err)
	key := r.shoal("swarm", "unlock-key", "-q")
	r.must(r.manager.StopShoal(r.t.Context()))

	objects, err := Objects(r.manager.DataDir(), key)
	r.must(err)
	r.must(os.MkdirAll(into, 0o755))
	if !r.keepsImages {
		r.must(os.RemoveAll(filepath.Join(r.manager.DataDir(), "content/images")))
	}
	r.must(Pack(r.manager.DataDir(), filepath.Join(into, "data.tar.gz")))
	for name, content := range map[string]string{
		"unlock-key":     key + "\n",
		"objects":        strings.Join(objects, "\n") + "\n",
		"cluster.backup": string(backup),
	} {
		r.must(os.WriteFile(filepath.Join(into, name), []byte(content), 0o644))
	}
}
