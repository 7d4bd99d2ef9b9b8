package e2e

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestVolumeBackups backs up a volume to each kind of backup target, and restores the backups in the same
// cluster and in a different cluster.
func TestVolumeBackups(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	h, other := bed.Host(0), bed.Host(1)
	testbed.Must(t, h.Shoal("swarm", "init"))
	testbed.Must(t, other.Shoal("swarm", "init"))
	machine := h.IP.As4()
	machine[3] = 254
	server := netip.AddrPortFrom(netip.AddrFrom4(machine), 0).String()
	dir, ssh, s3 := t.TempDir(), backupservers.SSH(t, server), backupservers.S3(t, server)
	with := func(h *testbed.Host, passphrase string, args ...string) testbed.Result {
		return h.Run(t.Context(), slices.Concat([]string{
			"env", "SHOAL_BACKUP_PASSPHRASE=" + passphrase, "AWS_ACCESS_KEY_ID=" + s3.S3AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3.S3SecretKey.Reveal(), "AWS_ENDPOINT_URL=" + s3.S3Endpoint,
			h.ShoalBinary(), "volume",
		}, args)...)
	}
	const passphrase = "open sesame"
	db := newLedger(t, bed, map[string]string{
		"shoal.backup.before": "[ ! -e /shared/locked ] || { echo the tables are locked >&2; exit 3; }; cp /data/log /data/dump",
		"shoal.backup.after":  "rm -f /data/dump; echo after >>/shared/commands",
	})
	// The daemon creates the repository in dir itself, with the default work factor.
	db.createCheapRepository(ssh.Config, passphrase)
	db.createCheapRepository(s3, passphrase)
	db.deploy()
	volumeIs(t, h, "shop_data", func(s api.VolumeStatus) bool { return s.State == "ready" })
	written, before := db.writes(), mustLive(t, h, "shop_db")

	// If the pre-backup command fails, the backup is aborted and no backup schedule is created.
	db.must(os.WriteFile(filepath.Join(db.dir, "locked"), nil, 0o600))
	refused(t, with(h, passphrase, "backup", "--only", "--every", "1d", "shop_data", dir), "shoal.backup.before of service shop_db: exit code 3: the tables are locked")
	db.must(os.Remove(filepath.Join(db.dir, "locked")))
	refused(t, with(h, "not the same", "backup", "shop_data", dir), "wrong passphrase")
	refused(t, with(h, passphrase, "backup", "shop_data"), "no backup target is recorded")

	key := filepath.Join(t.TempDir(), "key")
	db.must(os.WriteFile(key, ssh.Config.SSHKey.Reveal(), 0o600))
	contains(t, testbed.Must(t, with(h, passphrase, "backup", "--verify", "--ssh-key", key, "shop_data", ssh.Config.URL)), "saved as 1-", "and verified")
	contains(t, testbed.Must(t, with(h, passphrase, "backup", "--every", "10s", "--keep", "1", "shop_data", s3.URL)), "every 10s to "+s3.URL)
	first := volumeIs(t, h, "shop_data", func(s api.VolumeStatus) bool { return s.Backup != nil }).Backup.At
	volumeIs(t, h, "shop_data", func(s api.VolumeStatus) bool { return s.Backup.At.After(first) })
	testbed.Must(t, h.Shoal("volume", "backup", "--every", "0", "shop_data"))
	volumeIs(t, h, "shop_data", func(s api.VolumeStatus) bool { return s.State == "ready" })
	if kept := lines(testbed.Must(t, h.Shoal("volume", "backups", "--format", "{{.ID}} {{.Added}}", "shop_data"))); len(kept) != 1 || strings.HasPrefix(kept[0], "1-") || strings.HasSuffix(kept[0], "MB") {
		t.Errorf("the target has %q, and should have the last backup, which added little", kept)
	}
	untouched(t, h, "shop_db", before)
	if _, err := os.Stat(volumeFile(h, "shop_data", "dump")); err == nil {
		t.Error("the command after the backups did not run")
	}
	for _, shown := range []string{h.Shoal("volume", "inspect", "shop_data").Stdout, h.Shoal("audit").Stdout, h.TailLogs(1000)} {
		if strings.Contains(shown, passphrase) || strings.Contains(shown, s3.S3SecretKey.Reveal()) || strings.Contains(shown, "PRIVATE KEY") {
			t.Errorf("a secret is in: %s", shown)
		}
	}

	// A different cluster may restore the backups under any volume name, but may not write to the same backup target.
	contains(t, testbed.Must(t, with(other, passphrase, "restore", "--ssh-key", key, "--to", "copy", "shop_data", ssh.Config.URL)), "copy: is on h2: backup 1-")
	if dump, err := os.ReadFile(volumeFile(other, "copy", "dump")); err != nil || strings.Count(string(dump), "\n") < written {
		t.Errorf("the backup lacks what the command before it wrote: %d bytes, %v", len(dump), err)
	}
	testbed.Must(t, other.EngineDocker("volume", "create", "shop_data"))
	testbed.Must(t, other.Shoal("volume", "update", "--force", "--home", "h2", "shop_data"))
	refused(t, with(other, passphrase, "backup", "shop_data", ssh.Dir), "another cluster", "--take-over")

	// The shoal binary can read the backups without a running daemon.
	out := filepath.Join(t.TempDir(), "out")
	alone := func(args ...string) string {
		env := []string{"env", "SHOAL_BACKUP_PASSPHRASE= " + passphrase + " ", "SHOAL_HOST=unix://" + filepath.Join(dir, "no.sock"), other.ShoalBinary(), "volume"}
		return testbed.Must(t, other.Run(t.Context(), slices.Concat(env, args)...))
	}
	contains(t, alone("backups", "-q", "shop_data", ssh.Dir), "1-")
	contains(t, alone("backup-files", "--ssh-key", key, "shop_data", ssh.Config.URL), "dump", "log")
	contains(t, alone("backup-extract", "-o", out, "shop_data", ssh.Dir, "dump"), "Extracted 1 file")
	if dump, err := os.ReadFile(filepath.Join(out, "dump")); err != nil || strings.Count(string(dump), "\n") < written {
		t.Errorf("the extracted file has %d bytes: %v", len(dump), err)
	}
	last := strings.TrimSpace(testbed.Must(t, h.Shoal("volume", "backups", "-q", "shop_data")))
	refused(t, h.Shoal("volume", "backup-rm", "--backup", last, "shop_data"), "no whole backup", "--force")

	// If a volume's data has been deleted, the service must not start with a new, empty volume.
	refused(t, h.Shoal("volume", "restore", "shop_data", "shop_wal"), "has data on node h1", "--force")
	refused(t, h.Shoal("volume", "restore", "--force", "shop_data"), "restore --force shop_data shop_wal", "restore --force --only shop_data")
	testbed.Must(t, h.Shoal("service", "stop", "shop_db"))
	testbed.Must(t, h.EngineDocker("container", "prune", "--force"))
	testbed.Must(t, h.EngineDocker("volume", "rm", "shop_data"))
	testbed.Must(t, h.Shoal("service", "start", "--detach", "shop_db"))
	says(t, h, "shop_db", "Rejected", "volume shop_data is gone from its home h1")
	contains(t, testbed.Must(t, h.Shoal("volume", "ls", "--format", "{{.Name}} {{.State}}")), "shop_data missing")

	// Both volumes return to one moment, which db.started checks.
	contains(t, testbed.Must(t, h.Shoal("volume", "restore", "--force", "shop_data", "shop_wal")), "is in volume shop_wal.until-")
	db.started(1)
	if all := db.starts(); all[1].data < written || all[1].seed != all[0].seed {
		t.Errorf("after the restore: %+v, and record %d was to be in the backup", all, written)
	}
}
