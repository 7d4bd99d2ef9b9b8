package mirror

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// round runs a complete replication round, and returns the warnings of both sides.
func (p *pair) round(t *testing.T, version string, o SendOptions) (string, error) {
	t.Helper()
	var request, answer bytes.Buffer
	must(t, p.WriteIndex(t.Context(), &request, 0))
	stats, sendErr := Send(t.Context(), &answer, &request, p.src, o)
	if _, err := p.accept(answer.Bytes(), version); err != nil {
		return "", errors.Join(sendErr, err)
	}
	return strings.Join(append(stats.Warnings, p.Warnings()...), "\n"), sendErr
}

func TestLongPaths(t *testing.T) {
	if testing.Short() {
		t.Skip("transfers trees with thousands of levels")
	}
	p := newPair(t, treetest.Tmpfs(t, "16m"), treetest.Tmpfs(t, "64m"))
	long, deep := treetest.LongPath(160, "file"), strings.Repeat("d/", tree.MaxDepth-1)+"file"
	treetest.WriteLong(t, p.src, long, "")
	root, err := os.OpenRoot(p.src)
	must(t, err)
	defer root.Close()
	must(t, root.Link(long, "z-link"))
	for _, version := range []string{"1", "2"} {
		treetest.WriteLong(t, p.src, long, version)
		treetest.WriteLong(t, p.src, deep, version)
		_, err := p.round(t, version, SendOptions{})
		must(t, err)
		p.reopen()
		must(t, p.Check(t.Context()))
		for _, name := range []string{long, deep, "z-link"} {
			treetest.HasLong(t, p.data, name, version)
		}
	}
	must(t, root.RemoveAll("d"), root.RemoveAll(long[:200]))
	p.sync("3")
}

func TestUnsupportedEntries(t *testing.T) {
	if testing.Short() {
		t.Skip("transfers trees with thousands of levels")
	}
	for want, create := range map[string]func(t *testing.T, dir string){
		"longer than 32767 bytes": func(t *testing.T, dir string) {
			treetest.WriteLong(t, dir, "odd/"+treetest.LongPath(170, "file"), "x")
		},
		"more than 2048 levels": func(t *testing.T, dir string) {
			treetest.WriteLong(t, dir, "odd/"+strings.Repeat("d/", tree.MaxDepth)+"file", "x")
		},
		"4 EiB": func(t *testing.T, dir string) {
			must(t, os.WriteFile(dir+"/odd", nil, 0o600), os.Link(dir+"/odd", dir+"/odd2"), os.Truncate(dir+"/odd", 1<<62))
		},
		"512 KiB in all": func(t *testing.T, dir string) {
			must(t, os.WriteFile(dir+"/odd", nil, 0o600))
			treetest.AddXattrs(t, dir+"/odd", 10, 60_000)
		},
		"64 KiB of names": func(t *testing.T, dir string) {
			must(t, os.WriteFile(dir+"/odd", nil, 0o600))
			treetest.AddXattrs(t, dir+"/odd", 300, 1)
		},
	} {
		t.Run(want, func(t *testing.T) {
			p := newPair(t, treetest.Tmpfs(t, "16m"), treetest.Tmpfs(t, "16m"))
			create(t, p.src)
			for _, version := range []string{"1", "2"} {
				p.write("rest", []byte(version))
				warnings, err := p.round(t, version, SendOptions{SkipUnsupported: true})
				if err != nil || !strings.HasPrefix(warnings, `"odd`) || !strings.Contains(warnings, want) || len(warnings) > 1000 {
					t.Fatalf("round %s: %v; warnings: %s", version, err, warnings)
				}
				treetest.HasLong(t, p.data, "rest", version)
			}
			if _, err := p.round(t, "move", SendOptions{}); !errors.Is(err, tree.ErrUnsupported) || p.State().Version != "2" {
				t.Errorf("a move: %v; the replica has version %q", err, p.State().Version)
			}
			must(t, p.Check(t.Context()))

			// After a failover, the former volume becomes a replica.
			must(t, os.RemoveAll(p.data), os.Mkdir(p.data, 0o755))
			create(t, p.data)
			_, err := Adopt(t.Context(), p.dir, "3")
			must(t, err, os.RemoveAll(p.src+"/odd"), os.RemoveAll(p.src+"/odd2"))
			p.reopen()
			_, err = p.round(t, "4", SendOptions{})
			must(t, err)
			treetest.HasLong(t, p.data, "rest", "2")
		})
	}
}

func TestReceiverWithoutRoomForXattrs(t *testing.T) {
	src, dir := treetest.Tmpfs(t, "1m"), treetest.Tmpfs(t, "1m")
	hasXattrs := unix.Setxattr(src, "user.test", nil, 0) == nil
	testenv.Need(t, testenv.Variant("Linux 6.6, whose tmpfs limits extended attributes", hasXattrs))
	// tmpfs has 1 KiB for each inode, which extended attributes share.
	must(t, unix.Mount("", dir, "", unix.MS_REMOUNT, "nr_inodes=30"))
	p := newPair(t, src, dir)
	p.write("odd", []byte("content"))
	treetest.AddXattrs(t, src+"/odd", 1, 60_000)
	for _, version := range []string{"1", "2"} {
		warnings, err := p.round(t, version, SendOptions{SkipUnsupported: true})
		if err != nil || !strings.Contains(warnings, `"odd" is not copied completely`) {
			t.Fatalf("round %s: %v; warnings: %s", version, err, warnings)
		}
		p.reopen()
		must(t, p.Check(t.Context()))
		treetest.HasLong(t, p.data, "odd", "content")
	}
	if _, err := p.round(t, "move", SendOptions{}); !errors.Is(err, tree.ErrXattrsNotStored) {
		t.Errorf("a move: %v", err)
	}
	p.reopen()
	must(t, os.Remove(src+"/odd"))
	p.write("odd", []byte("content"))
	p.sync("3")
}
