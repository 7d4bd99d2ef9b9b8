package mirror

import (
	"os"
	"os/exec"
	"testing"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// TestReplicaOnAnotherDisk copies a replica as an operator does who moves Docker's data directory.
func TestReplicaOnAnotherDisk(t *testing.T) {
	for name, damage := range map[string]string{
		"intact":       "",
		"missing file": "touch -r dir ../time; rm dir/db; touch -r ../time dir",
		"other data":   "touch -r dir/db ../time; printf other | dd of=dir/db conv=notrunc; touch -r ../time dir/db",
		"other mode":   "chmod u+x dir/db",
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, t.TempDir(), t.TempDir()+"/copy")
			p.write("dir/db", treetest.Bytes(1, 3*blockSize+1))
			p.write("empty", nil)
			must(t, os.Symlink("dir", p.src+"/symlink"), os.Link(p.src+"/empty", p.src+"/link"))
			p.sync("old")
			script := `mv "$0" "$0.old"; cp -a "$0.old" "$0"; cd "$0/data"; ` + damage
			if output, err := exec.Command("sh", "-ec", script, p.dir).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, output)
			}
			p.reopen()
			if damage == "" {
				must(t, p.Check(t.Context()))
				p.has("old", treetest.Describe(t, p.src))
			} else if p.State().Version != "" {
				t.Fatal("a damaged replica has kept its version")
			}
			p.sync("new")
		})
	}
}
