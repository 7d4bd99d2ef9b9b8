package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/datadir"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestUpgradeFromStoredProject runs the Compose project that each release has stored, with its variable, image, project
// files and data; see datadir.TestRecord. The engines do not have the image, so it must come from the recording, too.
func TestUpgradeFromStoredProject(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"4af6d0c", "55738a4"} {
		recording := filepath.Join(checkout(t), "internal/membership/testdata/releases", release+"-project")
		t.Run(release, func(t *testing.T) { runsStoredProject(t, recording) })
	}
}

func runsStoredProject(t *testing.T, recording string) {
	const (
		first  = "image-one page-one sent state-one row-one password-one"
		second = "image-two page-two sent state-two row-two password-two"
	)
	runs := func(t *testing.T, h *testbed.Host, stack, want string) {
		t.Helper()
		const script = "echo $(/busybox cat /built /site/page /conf/settings /conf/state /data/rows) $PASSWORD"
		shown(t, func() testbed.Result { return h.Shoal("exec", stack+"_app", "/busybox", "sh", "-c", script) }, want)
	}

	t.Run("data directory", func(t *testing.T) {
		h := testbed.Start(t, 1, testbed.WithoutImages()).Host(0)
		do(t, h.StopShoal)
		do(t, h.StopEngine)
		unpackOver(t, filepath.Join(recording, "volumes.tar.gz"), filepath.Join(h.Dir(), "var/lib/docker/volumes"))
		do(t, h.StartEngine)
		startOnRecording(t, h, recording)
		runs(t, h, "wiki", second)
		contains(t, testbed.Must(t, h.Shoal("env", "ls", "--stack", "wiki", "--reveal")), "password-two")
		contains(t, testbed.Must(t, h.Shoal("backup", "ls")), "/var/lib/backups")
		recognizesRecordedFiles(t, h)

		testbed.Must(t, h.Shoal("stack", "rollback", "--with-data", "--to", "1", "wiki"))
		runs(t, h, "wiki", first)
	})
	t.Run("full backup", func(t *testing.T) {
		h := testbed.Start(t, 1, testbed.WithoutImages()).Host(0)
		target := t.TempDir()
		unpackOver(t, filepath.Join(recording, "full-backup.tar.gz"), target)
		restore := []string{"backup", "restore", "--passphrase-file", "/dev/stdin", target}
		pipe(t, h, datadir.Passphrase, restore...)
		runs(t, h, "wiki", second)
		pipe(t, h, datadir.Passphrase, append(restore, "--stack", "wiki", "--as", "copy")...)
		runs(t, h, "copy", second)

		// This deployment has no folder, so it needs the stored Compose file.
		testbed.Must(t, h.Shoal("env", "set", "--stack", "wiki", "PASSWORD=new"))
		runs(t, h, "wiki", strings.Replace(second, "password-two", "new", 1))
	})
}

// recognizesRecordedFiles checks that the same project files count as unchanged. The recording has them as another
// version of Go has compressed them.
func recognizesRecordedFiles(t *testing.T, h *testbed.Host) {
	project := testbed.NewProject(t, h, "wiki")
	project.Write("compose.yaml", `services: {app: {image: "127.0.0.1:9/app", volumes: ["./site:/site:ro", "./conf:/conf"]}}`)
	project.Write("conf/settings", "sent\n")
	for page, wantChanges := range map[string]int{"page-two\n": 0, "page-new\n": 1} {
		project.Write("site/page", page)
		r := project.Shoal("up", "--dry-run", "--pull", "never")
		contains(t, r.Stdout+r.Stderr, "wiki_app")
		if got := strings.Count(r.Stdout, "content changed"); got != wantChanges {
			t.Errorf("with %q, the plan changes %d paths, want %d:\n%s%s", page, got, wantChanges, r.Stdout, r.Stderr)
		}
	}
}

// unpackOver replaces the contents of a directory with those of a recorded archive.
func unpackOver(t *testing.T, archive, dir string) {
	t.Helper()
	run(t, dir, "find", ".", "-mindepth", "1", "-delete")
	if err := datadir.Unpack(archive, dir); err != nil {
		t.Fatal(err)
	}
}

// startOnRecording starts a stopped daemon on a recorded data directory, and unlocks it.
func startOnRecording(t *testing.T, h *testbed.Host, recording string) {
	t.Helper()
	unpackOver(t, filepath.Join(recording, "data.tar.gz"), h.DataDir())
	do(t, startShoal(h))
	key, err := os.ReadFile(filepath.Join(recording, "unlock-key"))
	if err != nil {
		t.Fatal(err)
	}
	refusedEventually(t, h, "needs to be unlocked", "node", "ls")
	pipe(t, h, string(key), "swarm", "unlock")
}
