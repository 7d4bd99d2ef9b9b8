package volume

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
)

func TestOnlyEqualSetAsideDataExpires(t *testing.T) {
	testenv.Need(t, testenv.Root, testenv.Programs("cp"))
	// overwrite keeps the size and the modification time.
	overwrite := func(dir string) {
		path := filepath.Join(dir, "file")
		info, err := os.Stat(path)
		must(t, err)
		must(t, os.WriteFile(path, []byte("ROWS"), 0o644), os.Chtimes(path, info.ModTime(), info.ModTime()))
	}
	for _, change := range []string{"never", "before the failover", "after the comparison"} {
		promoted, newHome := newAgent(t)
		former, oldHome := newAgent(t)
		newHome.putCopy("data", "1", "rows")
		r, err := run(t, promoted, api.VolumeJob{Kind: api.JobActivate, Until: occasion}, "data")
		must(t, err, os.MkdirAll(oldHome.data("data"), 0o755))
		must(t, exec.CommandContext(t.Context(), "cp", "-aT", newHome.data("data"), oldHome.data("data")).Run())
		if change == "before the failover" {
			overwrite(oldHome.data("data"))
		}
		_, err = run(t, former, api.VolumeJob{Kind: api.JobSetAside, Until: occasion, ReplacedBy: r.Fingerprints["data"]}, "data")
		must(t, err, former.compareSetAside(t.Context()))
		aside := api.AsideName("data", occasion)
		if change == "after the comparison" {
			oldHome.put(aside, "more rows")
		}
		for _, age := range []time.Duration{time.Hour, api.DefaultTrashTime} {
			_, err = former.emptyTrash(t.Context(), func(t trashed) bool { return t.hasExpired(time.Now().Add(age)) })
			want := change != "never" || age == time.Hour
			if isKept := oldHome.text(aside) != ""; isKept != want {
				t.Errorf("data that changes %s: kept is %t after %s (error: %v)", change, isKept, age, err)
			}
		}
	}
}

func TestEqualDataStaysWithItsGroup(t *testing.T) {
	testenv.Need(t, testenv.Root)
	a, e := newAgent(t)
	e.put("tables", "unchanged")
	e.put("log", "last commits")
	fingerprint, err := mirror.FingerprintOf(t.Context(), e.data("tables"))
	must(t, err)
	for _, name := range []string{"tables", "log"} {
		_, err = run(t, a, api.VolumeJob{Kind: api.JobSetAside, Until: occasion, ReplacedBy: fingerprint}, name)
		must(t, err, a.compareSetAside(t.Context()))
	}
	for _, name := range []string{"log", "tables"} {
		_, err = a.emptyTrash(t.Context(), func(trashed) bool { return true })
		must(t, err)
		_, err = run(t, a, api.VolumeJob{Kind: api.JobActivate, Undelete: api.AsideName(name, occasion), Until: time.Now()}, name)
		must(t, err)
	}
	if e.text("tables") != "unchanged" {
		t.Error("the tables were deleted, although their log was kept")
	}
}
