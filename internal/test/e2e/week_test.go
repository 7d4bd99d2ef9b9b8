package e2e

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// composeEnv is the environment variable with the path of the real Docker Compose.
const composeEnv = "SHOAL_COMPOSE_BIN"

// week is a small team's servers, with three applications.
type week struct {
	bed     *testbed.Bed
	images  *testbed.SelfHosted
	compose string // the path of Docker Compose
	backups string // the backup target, which all hosts see
	apps    []*weekProject

	// nodes are the hosts that serve the domains. The first one gets the commands. It is empty before the move to shoal.
	nodes []*testbed.Host
	// roots has the cluster's certificate authority, which must survive the loss of all servers.
	roots *x509.CertPool
}

// TestWeek takes WordPress, Redmine and a Django app from Docker Compose to a cluster, through a week of ordinary work
// and through the two worst days. After each step, each application must show exactly the entries that it has got, with
// their files, and must accept a new entry.
func TestWeek(t *testing.T) {
	compose := os.Getenv(composeEnv)
	if compose == "" {
		t.Skip("runs with make test-projects, which sets " + composeEnv)
	}
	w := newWeek(t, compose)
	for _, step := range []struct {
		name string
		// servers is the part of the step that concerns all applications.
		servers func(*testing.T)
		app     func(*weekProject, *testing.T)
	}{
		{name: "Compose", app: (*weekProject).startUnderCompose},
		{name: "Move", servers: w.createCluster, app: (*weekProject).moveToShoal},
		{name: "AddNodes", servers: w.addNodes},
		{name: "Update", servers: w.publishUpdates, app: (*weekProject).deployUpdate},
		{name: "BrokenRelease", app: (*weekProject).deployBrokenRelease},
		{name: "LoadDump", app: (*weekProject).loadDump},
		{name: "Reboot", servers: w.reboot},
		{name: "Drain", servers: w.drain},
		{name: "RuinedData", app: (*weekProject).ruinAndRollBack},
		{name: "LostServers", servers: w.loseServersAndRestore, app: (*weekProject).checkRestore},
	} {
		if step.servers != nil && !t.Run(step.name+"/servers", step.servers) {
			return
		}
		// An application that fails does not stop the others.
		var apps sync.WaitGroup
		for _, p := range w.apps {
			apps.Go(func() {
				ok := !p.failed && t.Run(step.name+"/"+p.name, func(t *testing.T) {
					if step.app != nil {
						step.app(p, t)
					}
					p.awaitEntries(t, p.entries)
					p.addEntry(t, step.name)
				})
				p.failed = !ok
			})
		}
		apps.Wait()
	}
}

func newWeek(t *testing.T, compose string) *week {
	bed := testbed.Start(t, 3, testbed.WithoutImages())
	images, err := bed.StartSelfHosted(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w := &week{bed: bed, images: images, compose: compose, backups: t.TempDir()}
	w.publish(t, map[string]string{
		"wordpress:6": "6.1.1", "mariadb:10.11": "10.11", "redmine:5.0.4": "5.0.4", "postgres:15": "15", "rabbitmq:3": "3", "python:3.11": "3.11",
	})
	for _, app := range weekApps {
		p := &weekProject{weekApp: app, week: w, folder: testbed.NewProject(t, bed.Host(0), app.name)}
		if err := os.CopyFS(p.folder.Path("."), os.DirFS(filepath.Join("testdata", "week", app.name))); err != nil {
			t.Fatal(err)
		}
		testbed.Must(t, p.folder.Shell("echo REGISTRY="+images.Registry+" >>.env"))
		w.apps = append(w.apps, p)
	}
	return w
}

func (w *week) publish(t *testing.T, versions map[string]string) {
	for image, version := range versions {
		if err := w.images.Publish(t.Context(), image, version); err != nil {
			t.Fatal(err)
		}
	}
}

func (w *week) publishUpdates(t *testing.T) {
	w.publish(t, map[string]string{"wordpress:6": "6.1.2", "wordpress:6.2": "6.2.0", "redmine:5.0.5": "5.0.5", "redmine:5.1.0": "5.1.0"})
}

func (w *week) createCluster(t *testing.T) {
	server := w.bed.Host(0)
	testbed.Must(t, server.Shoal("swarm", "init"))
	w.nodes = []*testbed.Host{server}
	w.roots = x509.NewCertPool()
	if pem := testbed.Must(t, server.Shoal("http", "ca")); !w.roots.AppendCertsFromPEM([]byte(pem)) {
		t.Fatalf("shoal http ca has printed no certificate:\n%s", pem)
	}
}

func (w *week) addNodes(t *testing.T) {
	for _, h := range w.bed.Hosts()[1:] {
		join(t, w.nodes[0], h, "manager")
	}
	w.nodes = w.bed.Hosts()
}

func (w *week) crashAll(t *testing.T, hosts []*testbed.Host) {
	for _, h := range hosts {
		if err := h.Crash(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// reboot is a power failure of all hosts.
func (w *week) reboot(t *testing.T) {
	w.crashAll(t, w.nodes)
	for _, h := range w.nodes {
		if err := h.Boot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// drain empties the first server, which has had all databases since Docker Compose.
func (w *week) drain(t *testing.T) {
	server := w.bed.Host(0)
	mustAndLog(t, longShoal(t, server, "node", "update", "--availability", "drain", "--wait", "--move-volumes", server.Name))
	if left := testbed.Must(t, server.EngineDocker("ps", "--format", "{{.Names}}")); left != "" {
		t.Errorf("containers still run on the drained node:\n%s", left)
	}
}

// loseServersAndRestore restores a backup on the last host, after that host has lost everything but the registry's images.
func (w *week) loseServersAndRestore(t *testing.T) {
	mustAndLog(t, longShoal(t, w.nodes[0], "backup", "save", "--all", w.backups))

	lost, server := w.nodes[:2], w.nodes[2]
	w.crashAll(t, lost)
	for _, h := range lost {
		if err := h.LinkDown(); err != nil {
			t.Fatal(err)
		}
	}
	wipe(t, server)
	mustAndLog(t, longShoal(t, server, "backup", "restore", w.backups))
	w.nodes = []*testbed.Host{server}
}

// wipe removes a host's cluster, containers, volumes and built images.
func wipe(t *testing.T, h *testbed.Host) {
	testbed.Must(t, h.Shoal("swarm", "leave", "--force"))
	if err := h.StopShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, h.Run(t.Context(), "env", "DOCKER_HOST=unix://"+h.EngineSocket(), "sh", "-ec", `
		docker ps --all --quiet | xargs -r docker rm --force
		docker volume ls --quiet | xargs -r docker volume rm
		docker images --quiet 'shoal.internal/*/*' | sort -u | xargs -r docker rmi --force
		docker image prune --force
		find /var/lib/shoal -mindepth 1 -delete`))
	if left := testbed.Must(t, h.EngineDocker("images")); strings.Contains(left, "django") {
		t.Fatalf("built images remain:\n%s", left)
	}
	if err := h.StartShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// longShoal runs a command that handles all applications, and so may exceed the timeout of Host.Shoal. The command gets the
// passphrase of the backups.
func longShoal(t *testing.T, h *testbed.Host, args ...string) testbed.Result {
	return h.Run(t.Context(), append([]string{"env", "SHOAL_BACKUP_PASSPHRASE=" + weekPassword, h.ShoalBinary()}, args...)...)
}

// mustAndLog requires that a command has succeeded, and logs what the user would see.
func mustAndLog(t *testing.T, result testbed.Result) {
	t.Helper()
	testbed.Must(t, result)
	t.Logf("%s%s", result.Stdout, result.Stderr)
}
