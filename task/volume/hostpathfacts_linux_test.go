package volume

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestHostPathFacts(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	err := errors.Join(
		os.MkdirAll(at("my nas/disk"), 0o755),
		os.Mkdir(at("empty"), 0o755),
		os.WriteFile(at("app.db"), []byte("rows"), 0o644),
		os.Symlink(at("my nas"), at("link")),
		unix.Mknod(at("control"), unix.S_IFSOCK|0o600, 0),
	)
	if err != nil {
		t.Fatal(err)
	}
	mounts := "/dev/sda1 / ext4 rw 0 0\n" +
		"systemd-1 " + at(`my\040nas`) + " autofs rw 0 0\n" +
		"nas:/export " + at(`my\040nas`) + " nfs4 rw 0 0\n" +
		"pool " + at(`my\040nas/disk`) + " fuse.mergerfs rw 0 0\n"
	for path, want := range map[string]api.VolumeFacts{
		dir:               {Exists: true, HasData: true},
		at("missing"):     {},
		at("empty"):       {Exists: true},
		at("app.db"):      {Exists: true, HasData: true},
		at("control"):     {Exists: true, Special: true},
		"/dev/null":       {Exists: true, Special: true},
		at("my nas"):      {Exists: true, HasData: true, Network: true},
		at("link/new"):    {Network: true},
		at("my nas/disk"): {Exists: true},
	} {
		got := hostPathFacts(path, mounts)
		got.Modified = time.Time{}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", path, diff)
		}
	}
}
