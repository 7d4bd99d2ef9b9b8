package volume

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

const megabyte = 1 << 20

// limitDisk makes the node of the replica see a disk of some megabytes, of which other programs use a part. It returns a
// function that reports the least free space that the node has seen.
func (p *pair) limitDisk(size, others uint64) (leastFree func() uint64) {
	least := size * megabyte
	p.replica.spaceAt = func(string) diskSpace {
		used := others*megabyte + *diskUsage(p.to.dir, time.Now().Add(time.Hour))
		space := diskSpace{size: size * megabyte, free: size*megabyte - min(used, size*megabyte)}
		least = min(least, space.free)
		return space
	}
	return func() uint64 { return least }
}

// writeRandom replaces a file of the volume on the home node.
func (p *pair) writeRandom(name string, bytes int) {
	data := make([]byte, bytes)
	_, err := rand.Read(data)
	must(p.t, err, os.WriteFile(filepath.Join(p.from.data("a"), name), data, 0o644))
}

func (p *pair) findsNoRoom() {
	p.t.Helper()
	if err := p.send(); api.ReasonOf(err).Code != api.ReasonNoRoomForReplica || errdefs.IsUnavailable(err) {
		p.t.Fatalf("a transfer to a full disk: %v", err)
	}
}

func (p *pair) bytesOnReplicaNode() uint64 { return *diskUsage(p.to.dir, time.Now().Add(time.Hour)) }

func TestFirstTransferKeepsTheReserve(t *testing.T) {
	p := newPair(t)
	leastFree := p.limitDisk(20, 10)
	p.writeRandom("table", 9*megabyte)
	p.findsNoRoom()
	if leastFree() < 2*megabyte || p.bytesOnReplicaNode() > 0 {
		t.Errorf("only %d bytes were free, and %d bytes are left behind", leastFree(), p.bytesOnReplicaNode())
	}
	p.limitDisk(20, 0)
	must(t, p.send())
}

func TestReplicaThatOutgrowsItsDiskStaysComplete(t *testing.T) {
	for name, c := range map[string]struct{ size, others, growth uint64 }{
		"the journal does not fit":        {size: 20, others: 10, growth: 12},
		"the data would take the reserve": {size: 200, others: 178, growth: 4},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			leastFree := p.limitDisk(c.size, c.others)
			must(t, p.send())
			before := p.bytesOnReplicaNode()
			p.writeRandom("table", int(c.growth*megabyte))
			p.findsNoRoom()
			if leastFree() < 2*megabyte || p.bytesOnReplicaNode() != before {
				t.Errorf("only %d bytes were free, and the replica has %d bytes instead of %d", leastFree(), p.bytesOnReplicaNode(), before)
			}
			if _, err := run(t, p.replica, api.VolumeJob{Kind: api.JobActivate}, "a"); err != nil || p.to.text("a") != "rows" {
				t.Errorf("a failover to the replica: %v", err)
			}
		})
	}
}

func TestReplicaOnLowDiskGetsChangesOfTheSameSize(t *testing.T) {
	p := newPair(t)
	p.writeRandom("table", megabyte)
	must(t, p.send())
	p.limitDisk(200, 190)
	p.writeRandom("table", megabyte)
	must(t, p.send())
}

// replicateAndRestore replicates a table, and then replaces the volume with a copy that differs in one block, as a restore does.
// It returns the directory with the earlier data.
func (p *pair) replicateAndRestore(tableSize int) (earlier string) {
	p.writeRandom("table", tableSize)
	p.writeRandom("upload", 100)
	must(p.t, p.send())
	dir := p.from.data("a")
	earlier = filepath.Join(p.t.TempDir(), "earlier")
	table, err := os.ReadFile(filepath.Join(dir, "table"))
	must(p.t, err, os.Rename(dir, earlier))
	p.from.put("a", "restored")
	table[tableSize/2]++
	must(p.t, os.WriteFile(filepath.Join(dir, "table"), table, 0o644))
	p.identify(p.volume.Data.NextLine(occasion))
	return earlier
}

// hasRestoredData checks that the replica equals the volume, and that its earlier data is in the trash, or is not.
func (p *pair) hasRestoredData(earlier string, isKept bool) {
	p.t.Helper()
	treetest.Same(p.t, filepath.Join(p.to.data(copyPrefix+"a"), dataDir), treetest.Describe(p.t, p.from.data("a")))
	if r := p.replicaFacts(); !r.Complete || r.Data.ID != p.volume.Data.ID {
		p.t.Errorf("%+v", r)
	}
	switch trash := trashOf(p.t, p.replica); {
	case isKept && len(trash) == 1:
		treetest.Same(p.t, p.to.data(trash[0].Name), treetest.Describe(p.t, earlier))
	case isKept || len(trash) > 0:
		p.t.Errorf("the trash has %+v", trash)
	}
}

func TestRestoreSendsOnlyDifferences(t *testing.T) {
	for name, job := range map[string]api.VolumeJob{
		"periodic":   {Kind: api.JobSend, Guarded: true},
		"continuous": {Kind: api.JobSend, Guarded: true, Continuous: time.Millisecond},
		"for a move": {Kind: api.JobSend},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			earlier := p.replicateAndRestore(8 * megabyte)
			r, err := run(t, p.home, job, "a")
			t.Logf("sent %d of %d bytes", r.Sent, r.Bytes["a"])
			if err != nil || r.Sent > 32<<10 {
				t.Fatalf("sent %d bytes: %v", r.Sent, err)
			}
			p.hasRestoredData(earlier, true)
		})
	}
}

func TestRestoreWithoutRoomForAClone(t *testing.T) {
	for name, c := range map[string]struct {
		size   uint64
		isKept bool
	}{
		"the trash stays":     {size: 24, isKept: true},
		"the trash gives way": {size: 12},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			earlier := p.replicateAndRestore(8 * megabyte)
			p.limitDisk(12, 0)
			if err := p.send(); !errdefs.IsUnavailable(err) {
				t.Fatalf("the transfer is not repeated: %v", err)
			}
			p.limitDisk(c.size, 0)
			must(t, p.send())
			p.hasRestoredData(earlier, c.isKept)
		})
	}
}
