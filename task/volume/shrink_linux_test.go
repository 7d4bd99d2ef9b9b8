package volume

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

var largeText = strings.Repeat("rows", 100_000)

// replicate replaces the content of the volume's file, and sends it.
func (p *pair) replicate(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.from.put("a", text)
		must(p.t, p.send())
	}
}

func TestShrunkVolumeIsReplicated(t *testing.T) {
	p := newPair(t)
	in := func(name string) string { return filepath.Join(p.from.data("a"), name) }
	must(t, os.Mkdir(in("gone"), 0o750), os.WriteFile(in("gone/table"), []byte(largeText), 0o640), os.Symlink("file", in("link")))
	must(t, os.WriteFile(in("gone/twice"), []byte("x"), 0o600), os.Link(in("gone/twice"), in("stays")))
	must(t, os.WriteFile(in("gone/sparse"), []byte("x"), 0o600), os.Truncate(in("gone/sparse"), 1<<20))
	p.replicate(largeText)
	before := treetest.Describe(t, p.from.data("a"))
	must(t, os.RemoveAll(in("gone")), os.WriteFile(in("stays"), []byte("y"), 0o600))
	p.replicate("few")

	trash := trashOf(t, p.replica)
	if len(trash) != 1 {
		t.Fatalf("the trash has %+v", trash)
	}
	treetest.Same(t, p.to.data(trash[0].Name), before)
	must(t, p.to.RemoveVolume(t.Context(), trash[0].Name))
	if _, err := run(t, p.replica, api.VolumeJob{Kind: api.JobActivate}, "a"); err != nil || p.to.text("a") != "few" {
		t.Errorf("a failover to the replica: %v", err)
	}
}

func TestTrashOfVolumeThatKeepsShrinking(t *testing.T) {
	for name, c := range map[string]struct {
		label, value string
		usedPercent  float64
		want         int
	}{
		"by default":            {want: 3},
		"on a nearly full disk": {usedPercent: 90, want: 2},
		"that may shrink":       {label: api.ShrinkLabel, value: "true"},
		"without a trash":       {label: api.TrashLabel, value: "0"},
	} {
		p := newPair(t)
		p.volume.Labels = map[string]string{c.label: c.value}
		p.replica.usedPercent = func(string) float64 { return c.usedPercent }
		p.replicate(largeText, "lost")
		for range 3 {
			p.replicate(largeText+"log", "new")
		}
		if trash := trashOf(t, p.replica); len(trash) != c.want || c.want > 0 && p.to.text(trash[0].Name) != largeText {
			t.Errorf("%s: the trash has %+v", name, trash)
		}
	}
}

func TestReplicaThatCannotBeClonedGoesToTheTrash(t *testing.T) {
	p := newPair(t)
	p.replicate(largeText)
	must(t, mirror.Release(p.to.data(copyPrefix+"a")), os.Remove(filepath.Join(p.from.data("a"), "file")))
	if err := p.send(); !errdefs.IsUnavailable(err) {
		t.Fatalf("the transfer is not repeated: %v", err)
	}
	must(t, p.send())
	if trash := trashOf(t, p.replica); len(trash) != 1 || p.to.text(trash[0].Name) != largeText || !p.replicaFacts().Complete {
		t.Errorf("%+v, with the trash %+v", p.replicaFacts(), trash)
	}
}

// TestReinitializedVolumeKeepsItsReplica covers a database that initializes its emptied volume between two transfers.
func TestReinitializedVolumeKeepsItsReplica(t *testing.T) {
	p := newPair(t)
	must(t, p.send(), os.Remove(filepath.Join(p.from.data("a"), "file")))
	_, err := p.home.Inspect(t.Context(), nil, false)
	must(t, err)
	p.replicate("initialized", "more rows")
	if trash := trashOf(t, p.replica); len(trash) != 1 || p.to.text(trash[0].Name) != "rows" {
		t.Errorf("the trash has %+v", trash)
	}
}

func TestReinitializedVolumeKeepsItsBackup(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	createRepository(t, dir, "cluster", secret.New("long enough"))
	h.run()
	_, err := backUpTo(t, h.agent, dir, false)
	must(t, err)
	h.removeFiles()
	h.run()
	if r, err := backUpTo(t, h.agent, dir, false); err != nil || len(r.Repository.Removed) > 0 {
		t.Errorf("%+v, %v", r.Repository, err)
	}
}
