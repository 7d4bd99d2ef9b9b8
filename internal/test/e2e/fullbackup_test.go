package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const fullBackupProject = `
services:
  web:
    build: .
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 300ms}}
    labels: {shoal.http: shop.example.com, shoal.http.tls: "off"}
    volumes: ["data:/data", "cache:/cache", "./conf:/conf", "/var/lib/docker/shop:/path"]
volumes:
  data:
  cache: {labels: {shoal.backup: "false"}}
`

// TestFullBackup loses the only server of a project with a built image and every kind of data.
func TestFullBackup(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	lost, fresh := bed.Host(0), bed.Host(1)
	testbed.Must(t, lost.Shoal("swarm", "init"))
	project := testbed.NewProject(t, lost, "shop")
	project.Write("conf/settings", "sent\n")
	project.Write("Dockerfile", fmt.Sprintf("FROM %s\nRUN echo built >/version\n", testbed.WebV1))
	project.Write("compose.yaml", fullBackupProject)
	testbed.Must(t, project.Shoal("up"))
	write := func(word string) {
		testbed.Must(t, lost.Shoal("exec", "shop_web", "sh", "-c", "echo "+word+" | tee /data/f /cache/f /conf/f /path/f"))
	}
	has := func(h *testbed.Host, stack, want string) {
		t.Helper()
		out := testbed.Must(t, h.Shoal("exec", stack+"_web", "sh", "-c", "cat /version /conf/settings /data/f /conf/f /path/f; ls /cache"))
		if got := strings.Join(strings.Fields(out), " "); got != want {
			t.Fatalf("stack %s has %q, want %q", stack, got, want)
		}
	}
	write("one")
	shown(t, func() testbed.Result { return lost.Shoal("volume", "ls") }, "shop_conf.files-")

	target, passphrase := t.TempDir(), filepath.Join(t.TempDir(), "passphrase")
	if err := os.WriteFile(passphrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	backup := func(h *testbed.Host, verb string, flags ...string) testbed.Result {
		return h.Shoal(append([]string{"backup", verb, target, "--passphrase-file", passphrase}, flags...)...)
	}
	contains(t, testbed.Must(t, backup(lost, "save", "--all")), "1 stack, 3 volumes")
	write("two")
	contains(t, testbed.Must(t, backup(lost, "verify")), "Stack shop: passed")
	if left := testbed.Must(t, lost.Shoal("volume", "ls")) + testbed.Must(t, lost.Shoal("volume", "ls", "--trash")); strings.Contains(left, "verify-") {
		t.Errorf("the verification has left volumes:\n%s", left)
	}
	contains(t, testbed.Must(t, backup(lost, "restore", "--stack", "shop", "--dry-run")), "volume shop_data", "replaces the present data")
	testbed.Must(t, backup(lost, "restore", "--stack", "shop", "--as", "copy"))
	has(lost, "copy", "built sent one one one")
	has(lost, "shop", "built sent two two two f")
	contains(t, backup(lost, "restore", "--stack", "shop").Stderr, "add --force")
	testbed.Must(t, lost.Shoal("http", "maintenance", "on", "shop"))
	testbed.Must(t, lost.Shoal("service", "update", "--env-add", "PASSWORD=new", "shop_web"))
	replaced := backup(lost, "restore", "--stack", "shop", "--force")
	contains(t, testbed.Must(t, replaced), "shop_data is on h1: the backup of ")
	contains(t, replaced.Stderr, "with the writes until 2")
	// The point from before the restore lacks a directory of the host, so the user must choose.
	partial := lost.Shoal("stack", "rollback", "--dry-run", "shop").Stderr
	contains(t, partial, "does not cover host path", "--with-data=false")
	kept := testbed.Must(t, lost.Shoal("stack", "rollback", "--dry-run", "--with-data=false", "shop"))
	contains(t, kept, "does not undo the restore")
	testbed.Must(t, lost.Shoal(strings.Fields(regexp.MustCompile(`volume update [^']+`).FindString(partial))...))
	contains(t, testbed.Must(t, lost.Shoal("stack", "rollback", "--dry-run", "shop")), "undoes all writes to", "shop_data")
	contains(t, testbed.Must(t, lost.Shoal("exec", "shop_web", "cat", "/data/f")), "one")
	contains(t, testbed.Must(t, lost.Shoal("http", "ls")), "in maintenance mode")
	undelete := regexp.MustCompile(`volume undelete --force shop_data[^"]+`).FindString(replaced.Stdout)
	testbed.Must(t, lost.Shoal(strings.Fields(undelete)...))
	shown(t, func() testbed.Result { return lost.Shoal("exec", "shop_web", "cat", "/data/f") }, "two")
	// A restore replaces the empty cluster that "node add" leaves, but a refused restore does not.
	testbed.Must(t, fresh.Shoal("swarm", "init"))
	contains(t, backup(fresh, "restore").Stderr, "the cluster in this backup is running", "--force")
	testbed.Must(t, fresh.Shoal("node", "ls"))

	testbed.Must(t, lost.Shoal("swarm", "leave", "--force"))
	// In an empty cluster of several managers, each one names the others, and the steps of its error work.
	join := func() {
		token := strings.TrimSpace(testbed.Must(t, fresh.Shoal("swarm", "join-token", "--quiet", "manager")))
		testbed.Must(t, lost.Shoal("swarm", "join", "--token", token, fresh.IP.String()+":2377"))
	}
	join()
	contains(t, backup(lost, "restore", "--dry-run").Stderr, `"shoal swarm leave --force" on h2.`)
	contains(t, backup(fresh, "restore").Stderr, `"shoal swarm leave --force" on h1.`)
	testbed.Must(t, lost.Shoal("swarm", "leave", "--force"))
	contains(t, testbed.Must(t, backup(fresh, "restore")), "shop.example.com.  A  "+fresh.IP.String(), "shop_cache starts empty")
	has(fresh, "shop", "built sent one one one")
	contains(t, testbed.Must(t, backup(fresh, "save", "--all", "--keep", "1", "--format", "json")), `{"Status":"complete"`)
	contains(t, testbed.Must(t, backup(fresh, "ls")), "(h1)", "(h2, restored ", ", this cluster)")
	join()
}

// TestVerificationFails breaks a backup in each of the ways that only a restore shows.
func TestVerificationFails(t *testing.T) {
	t.Parallel()
	h := testbed.Start(t, 1).Host(0)
	testbed.Must(t, h.Shoal("swarm", "init"))
	project := testbed.NewProject(t, h, "shop")
	project.Write("Dockerfile", fmt.Sprintf("FROM %s\nRUN echo built >/version\n", testbed.WebV1))
	project.Write("passphrase", "correct horse\n")
	project.Write("compose.yaml", `
services:
  db:
    build: .
    entrypoint: [sh, -c, "test ! -e /data/broken && exec sleep 1000"]
    healthcheck: {test: "true", interval: 1s}
    stop_grace_period: 0s
    volumes: ["data:/data"]
volumes: {data: {}}
`)
	testbed.Must(t, project.Shoal("up"))
	testbed.Must(t, h.Shoal("exec", "shop_db", "sh", "-c", "echo yes >/data/broken"))
	target := t.TempDir()
	testbed.Must(t, project.Shoal("backup", "save", "--all", "--passphrase-file", "passphrase", target))
	fails := func(want ...string) {
		t.Helper()
		r := project.Shoal("backup", "verify", "--passphrase-file", "passphrase", target)
		if r.Code != 1 {
			t.Errorf("the verification exits with %d", r.Code)
		}
		contains(t, r.Stdout+r.Stderr, want...)
	}
	fails("Stack shop: unhealthy in isolation", "service shop_db")
	damage := `for p in $(find %s -type f -path '*/%s*/packs/*'); do %s; done`
	testbed.Must(t, project.Shell(fmt.Sprintf(damage, target, "shop_data", "echo damage | dd of=$p bs=1 seek=30 conv=notrunc")))
	fails("Stack shop: failed", "shop_data")
	testbed.Must(t, project.Shell(fmt.Sprintf(damage, target, "_images", "rm $p")))
	fails("Stack shop: failed", "of service shop_db cannot be restored")
}
