package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/task/volume/fsevents"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// TestRenamesRaceWithPasses moves directories and hard links while the passes and scans are inside them.
func TestRenamesRaceWithPasses(t *testing.T) {
	p := newPair(t, treetest.Ext4(t), treetest.Tmpfs(t, "64m"))
	o := SendOptions{History: trackedHistory(t, new(fsevents.Pool), p.src)}
	p.sync("empty")
	var paused sync.Mutex
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		random := rand.New(rand.NewPCG(1, 1))
		for ctx.Err() == nil {
			paused.Lock()
			changeNames(random, p.src)
			paused.Unlock()
			_ = unix.Nanosleep(&unix.Timespec{Nsec: 20_000}, nil) // With more changes, each round would scan everything.
		}
	})
	var want []string
	o.Pause = pauseWith(paused.Lock, func() {
		defer paused.Unlock()
		want = treetest.Describe(t, p.src)
	})
	for range repeat.Times(30, 150, 3000) {
		answer, _, err := p.trackedAnswer(o)
		if errors.Is(err, tree.ErrEventsLost) {
			continue
		}
		must(t, err)
		_, err = p.accept(answer, "1")
		must(t, err)
		p.has("1", want)
	}
}

// changeNames makes one change, and ignores it if it is impossible.
func changeNames(random *rand.Rand, top string) {
	dir := func() string { return fmt.Sprintf("%s/%d/%d", top, random.IntN(3), random.IntN(3)) }
	file := func() string { return fmt.Sprint(dir(), "/", random.IntN(4)) }
	switch random.IntN(12) {
	case 0:
		_ = os.MkdirAll(dir(), 0o755)
	case 1:
		_ = unix.Renameat2(unix.AT_FDCWD, dir(), unix.AT_FDCWD, dir(), unix.RENAME_EXCHANGE)
	case 2:
		if d := dir(); os.Rename(d, top+"/away") == nil {
			_ = os.Rename(top+"/away", d)
		}
	case 3, 4, 5:
		_ = os.Link(file(), file())
	case 6:
		_ = os.Rename(file(), file())
	case 7, 8:
		_ = os.Remove(file())
	default:
		_ = os.WriteFile(file(), fmt.Append(nil, random.Uint64()), 0o644)
	}
}
