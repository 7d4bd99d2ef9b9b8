package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestDamagedData starts the daemon with data that is damaged or belongs to another node. The daemon must
// refuse to start, name the file and a fix, and leave running containers untouched.
func TestDamagedData(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	quiet(t, h)
	rnd, _ := seeded(t)
	deploy(t, h, "web", 1, 8080)

	// Copy the data directory before the host leaves the cluster. The copy later serves as the files of a
	// different node.
	do(t, h.StopShoal)
	other := copyDir(t, h.DataDir())
	ours := t.TempDir()
	do(t, startShoal(h))
	testbed.Must(t, h.Shoal("swarm", "leave", "--force"))
	testbed.Must(t, h.Shoal("swarm", "init"))
	deploy(t, h, "web", 2, 8080)
	before := mustLive(t, h, "web")
	do(t, h.StopShoal)
	copyInto(t, h.DataDir(), ours)

	path := func(name ...string) string { return filepath.Join(append([]string{h.DataDir()}, name...)...) }
	overwrite := func(name string, content string) {
		if err := os.WriteFile(path(name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	restore := func(name string, from string) { copyInto(t, filepath.Join(from, name), path(name)) }
	log := "raft/raft.wal"
	const remedy = "move the data directory away"
	for _, c := range []struct {
		name   string
		damage func()
		words  []string
	}{
		{"log cut short", func() { truncate(t, path(log), 1+rnd.Int64N(12<<10)) }, []string{"/var/lib/shoal/raft/raft.wal is damaged", remedy}},
		{"log empty", func() { truncate(t, path(log), 0) }, []string{"/var/lib/shoal/raft/raft.wal is damaged", remedy}},
		{"log missing", func() { remove(t, path(log)) }, []string{"/var/lib/shoal/raft/raft.wal is missing", remedy}},
		{"log with a damaged head", func() { scribble(t, path(log), 0, 512) }, []string{"/var/lib/shoal/raft/raft.wal is damaged", remedy}},
		{"log of another node", func() { restore("raft", other) }, []string{"/var/lib/shoal/raft/key belongs to node", remedy}},
		{"log of another life", func() { restore("raft/raft.wal", other) }, []string{"/var/lib/shoal/raft/raft.wal belongs to node", remedy}},
		{"data key damaged", func() { scribble(t, path("raft/key"), 30, 20) }, []string{"/var/lib/shoal/raft/key is damaged", remedy}},
		{"data key missing", func() { remove(t, path("raft/key")) }, []string{"/var/lib/shoal/raft/key does not exist", remedy}},
		{"snapshot damaged", func() { overwrite("raft/snapshots/00000000000000000009-00000000000000000009.snap", "not a snapshot") }, []string{".snap is damaged", remedy}},
		{"snapshot of another cluster", func() { overwrite("raft/snapshots/00000000000000000009-00000000000000000009.snap", foreignSnapshot) }, []string{".snap belongs to cluster elsewhere", "remove the snapshot file"}},
		{"identity empty", func() { overwrite("node.json", "") }, []string{"/var/lib/shoal/node.json is damaged", "move the directory /var/lib/shoal away"}},
		{"identity cut short", func() { truncate(t, path("node.json"), 40) }, []string{"/var/lib/shoal/node.json is damaged", "move the directory /var/lib/shoal away"}},
		{"identity of another node", func() { restore("node.json", other) }, []string{"/var/lib/shoal is mixed", "node.json", "restore the directory from a single backup"}},
		{"identity without addresses", func() { overwrite("node.json", stripAddresses(t, path("node.json"))) }, []string{"/var/lib/shoal/node.json is damaged", "move the directory /var/lib/shoal away"}},
		{"key damaged", func() { scribble(t, path("tls/node.key"), 60, 20) }, []string{"/var/lib/shoal/tls is damaged", remedy}},
		{"certificate empty", func() { overwrite("tls/node.crt", "") }, []string{"/var/lib/shoal/tls is damaged", remedy}},
		{"root missing", func() { remove(t, path("tls/ca.crt")) }, []string{"/var/lib/shoal/tls", "ca.crt", remedy}},
		{"key material missing", func() { copyInto(t, t.TempDir(), path("tls")) }, []string{"/var/lib/shoal/tls", remedy}},
		{"key material of another node", func() { restore("tls", other) }, []string{"/var/lib/shoal is mixed", "restore the directory from a single backup"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			defer restore(".", ours)
			c.damage()
			refused(t, runDaemon(t, h), c.words...)
			untouched(t, h, "web", before)
		})
	}
	t.Run("log damaged where it is in use", func(t *testing.T) {
		scribble(t, path(log), entriesAt, 512)
		refused(t, runDaemon(t, h), "/var/lib/shoal/raft/raft.wal is damaged", remedy)
		untouched(t, h, "web", before)
		restore(".", ours)
	})
	t.Run("log damaged anywhere", func(t *testing.T) {
		for range rounds(t, 1) {
			at := rnd.Int64N(written(t, path(log)))
			scribble(t, path(log), at, 512)
			if r := runDaemon(t, h); r.Code != 0 {
				refused(t, r, "/var/lib/shoal/raft/raft.wal is damaged", remedy)
			} // Otherwise the damage affected only an unused part of the file, and runDaemon has checked that the daemon works.
			untouched(t, h, "web", before)
			restore(".", ours)
		}
	})
	t.Run("records that are only caches", func(t *testing.T) {
		for _, name := range []string{"worker/tasks.json", "network/plugin.json"} {
			overwrite(name, `{"Tasks":`)
		}
		if r := runDaemon(t, h); r.Code != 0 {
			t.Errorf("refused over what the managers and the engine know: %s", r.Stderr)
		}
		untouched(t, h, "web", before)
		restore(".", ours)
	})
	t.Run("two daemons", func(t *testing.T) {
		do(t, startShoal(h))
		r := runDaemon(t, h, "--socket", "/run/second.sock")
		refused(t, r, "data directory /var/lib/shoal is already in use by pid")
		testbed.Eventually(t, patience, func() error { return settled(h, "web", 2) })
	})
	untouched(t, h, "web", before)
	testbed.Eventually(t, patience, func() error { return meshed(outside, h, "web", 8080, 2) })
}

// runDaemon runs a daemon until the daemon exits or becomes usable, and then stops it. The returned exit code
// is 0 if the daemon became usable.
func runDaemon(t *testing.T, h *testbed.Host, flags ...string) testbed.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	// Write the output to a file. The helper process that holds the daemon's sockets also keeps the daemon's
	// output open, so with a pipe, Wait would block until that process exits.
	log := filepath.Join(t.TempDir(), "log")
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	argv := append([]string{os.Getenv(testbed.ShoalEnv), "daemon"}, flags...)
	cmd := h.Command(ctx, argv...)
	cmd.Stderr = out
	if err := h.StartOn(cmd); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the exit code is read below
	}()
	api := dialed(t, h.API)
	usable := testbed.Poll(ctx, patience, func() error {
		select {
		case <-ended:
			return nil
		default:
		}
		if len(flags) > 0 { // Skip the API check, because the API socket belongs to a different daemon.
			return errNotYet
		}
		_, err := api.NodeList(ctx, swarm.NodeListOptions{})
		return err
	})
	select {
	case <-ended:
	default:
		if usable == nil {
			usable = testbed.Poll(ctx, patience, func() error { return settled(h, "web", 2) })
		}
		_ = cmd.Process.Signal(os.Interrupt)
		<-ended
	}
	said, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	r := testbed.Result{Args: argv, Stderr: string(said), Code: cmd.ProcessState.ExitCode()}
	for _, bad := range []string{"panic", "fatal error"} {
		if strings.Contains(r.Stderr, bad) {
			t.Errorf("%s: %s", bad, r.Stderr)
		}
	}
	if r.Code == 0 && usable != nil {
		t.Errorf("the daemon neither refused nor worked: %v\n%s", usable, r.Stderr)
	}
	return r
}

// foreignSnapshot is a raft snapshot of another cluster, with a valid header followed by invalid data.
var foreignSnapshot = func() string {
	text := `{"ClusterID":"elsewhere","Meta":{"Index":9,"Term":9}}`
	return "SHOALSN2\x00\x00\x00" + string(rune(len(text))) + text + strings.Repeat("x", 100)
}()

func stripAddresses(t testing.TB, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var kept []string
	for line := range strings.Lines(string(raw)) {
		if strings.Contains(line, "NodeID") || strings.Contains(line, "ClusterID") {
			kept = append(kept, strings.TrimRight(strings.TrimSpace(line), ","))
		}
	}
	return "{" + strings.Join(kept, ",") + "}"
}

// entriesAt is the offset of the first entry in a raft log.
const entriesAt = 4096

// written returns the length of a file up to the last byte that is not zero.
func written(t testing.TB, path string) int64 {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return int64(len(bytes.TrimRight(b, "\x00")))
}

func truncate(t testing.TB, path string, size int64) {
	t.Helper()
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
}

func remove(t testing.TB, path string) {
	t.Helper()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
}

// scribble corrupts a file by overwriting n bytes at the given offset.
func scribble(t testing.TB, path string, at int64, n int) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, n)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	for i := range b {
		b[i] ^= 0x55
	}
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

func copyDir(t testing.TB, from string) string {
	t.Helper()
	to := t.TempDir()
	copyInto(t, from, to)
	return to
}

// copyInto replaces the file or directory at the path "to" with a copy of "from". An existing directory is
// kept and only its contents are replaced, because the directory may be mounted somewhere.
func copyInto(t testing.TB, from, to string) {
	t.Helper()
	if info, err := os.Stat(from); err != nil {
		t.Fatal(err)
	} else if info.IsDir() {
		if err := os.MkdirAll(to, 0o700); err != nil {
			t.Fatal(err)
		}
		from += "/."
		old, err := os.ReadDir(to)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range old {
			if err := os.RemoveAll(filepath.Join(to, e.Name())); err != nil {
				t.Fatal(err)
			}
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatal(fmt.Errorf("cp: %w: %s", err, out))
	}
}
