package comparecompose

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

var (
	composeFlag  = flag.String("compose", "", "the binary of Docker Compose; without it, the tests that need hosts are skipped")
	cacheFlag    = flag.String("recordings", "", "the directory that keeps the recordings of Docker Compose between runs")
	seedsFlag    = flag.String("seeds", "1-100", "the sequences to run, such as 1-20,57")
	parallelFlag = flag.Int("sequences", 12, "how many sequences shoal runs at the same time")
	updateFlag   = flag.Bool("update", false, "rewrite the recordings in testdata")
)

// composeParallel is how many sequences Docker Compose runs at the same time. It hardly waits, and its engine has
// subnets for only 30 networks.
const composeParallel = 6

func requireCompose(t *testing.T) {
	t.Helper()
	if *composeFlag == "" {
		t.Skip("compares with Docker Compose: make compare-compose")
	}
}

// TestFixedRecordings checks that Docker Compose does what the recordings of "make test-all" say.
func TestFixedRecordings(t *testing.T) {
	requireCompose(t)
	e := startCompose(t, *composeFlag)
	forEach(t, fixedSeeds, composeParallel, func(t *testing.T, s sequence) {
		fresh, err := e.record(t.Context(), s)
		must(t, err)
		if *updateFlag {
			must(t, fresh.write(filepath.Join("testdata", recordingName(s.Seed))))
			return
		}
		stored, err := readRecording(os.DirFS("testdata"), s)
		must(t, err)
		for i := range fresh.Steps {
			if got, want := fresh.Steps[i].Facts, stored.Steps[i].Facts; !maps.Equal(got, want) {
				t.Errorf("step %d: Docker Compose gives\n%q\nbut the recording has\n%q", i+1, got, want)
			}
		}
	})
}

// TestRecord runs the sequences that have no recording yet with Docker Compose.
func TestRecord(t *testing.T) {
	requireCompose(t)
	must(t, os.MkdirAll(*cacheFlag, 0o755))
	missing := slices.DeleteFunc(chosenSeeds(t), func(seed int) bool {
		_, err := readRecording(cache(), generate(seed))
		return err == nil
	})
	if len(missing) == 0 {
		return
	}
	e := startCompose(t, *composeFlag)
	forEach(t, missing, composeParallel, func(t *testing.T, s sequence) {
		r, err := e.record(t.Context(), s)
		must(t, err)
		must(t, r.write(filepath.Join(*cacheFlag, recordingName(s.Seed))))
		fmt.Printf("seed %d: recorded\n", s.Seed)
	})
}

// TestCompare runs the recorded sequences with shoal on three hosts.
func TestCompare(t *testing.T) {
	requireCompose(t)
	e := startShoal(t, startCluster(t))
	var (
		mu     sync.Mutex
		agreed int
		met    = map[string]int{}
	)
	seeds := chosenSeeds(t)
	forEach(t, seeds, *parallelFlag, func(t *testing.T, s sequence) {
		expected, err := readRecording(cache(), s)
		must(t, err)
		intended, err := e.compare(t.Context(), s, expected)
		// The results of subtests appear only at the end of a long run, so each sequence prints its own.
		if err != nil {
			fmt.Printf("seed %d: differs; %v\n\n", s.Seed, err)
			t.FailNow()
		}
		fmt.Printf("seed %d: agrees in %d steps, with the intended differences %q\n", s.Seed, len(s.Steps), intended)
		mu.Lock()
		defer mu.Unlock()
		agreed++
		for _, name := range intended {
			met[name]++
		}
	})
	fmt.Printf("%d of %d sequences have no unexplained difference\n", agreed, len(seeds))
	for _, d := range differences {
		fmt.Printf("%5d with the intended difference %q\n", met[d.name], d.name)
	}
}

func cache() fs.FS { return os.DirFS(*cacheFlag) }

// startCluster starts a manager and two workers.
func startCluster(t *testing.T) *testbed.Bed {
	t.Helper()
	bed := testbed.Start(t, 3, testbed.WithoutImages())
	manager := bed.Host(0)
	testbed.Must(t, manager.Shoal("swarm", "init"))
	token := strings.TrimSpace(testbed.Must(t, manager.Shoal("swarm", "join-token", "--quiet", "worker")))
	for _, h := range bed.Hosts()[1:] {
		testbed.Must(t, h.Shoal("swarm", "join", "--token", token, manager.IP.String()+":2377"))
	}
	return bed
}

func chosenSeeds(t *testing.T) (seeds []int) {
	t.Helper()
	for part := range strings.SplitSeq(*seedsFlag, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.Atoi(from)
		last, lastErr := strconv.Atoi(to)
		if firstErr != nil || lastErr != nil || last < first {
			t.Fatalf("invalid seeds %q: use numbers and ranges, such as 1-20,57", part)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	slices.Sort(seeds)
	return slices.Compact(seeds)
}
