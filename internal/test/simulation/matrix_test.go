package simulation

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/known"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/matrix"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

// regressionCells have each found a bug, and are a part of every sample.
var regressionCells = []string{
	"restore-everything/ha",
	"fail/sleep",
	"rollback-with-data/sidecar",
	"rollback-with-data/all-one-writer",
	"rollback-with-data/all-many-writers",
	"preview-with-data/image-volume",
	"preview-with-data/bound-volume",
}

// TestMatrix plays a sample of the matrix, and all questions. RAPID_SEED chooses the sample, which is random otherwise.
func TestMatrix(t *testing.T) {
	player := runner.ForTest(t)
	failures, err := known.Load()
	if err != nil {
		t.Fatal(err)
	}
	all := matrix.Cells(failures)
	cells, err := matrix.Select(all, slices.Concat(matrix.Sample(all, sampleSeed(t)), regressionCells, []string{"refuse-*"}))
	if err != nil {
		t.Fatal(err)
	}
	for _, cell := range cells {
		t.Run(cell.Name(), func(t *testing.T) {
			t.Parallel()
			outcome, err := player.Run(t.Context(), runner.Request{Story: cell.Story.String()})
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%s simulated with %s of CPU time", outcome.Simulated.Round(time.Second), outcome.CPU)
			if err := cell.Check(outcome.Result, failures); err != nil {
				t.Logf("the end of the trace:\n%s\n%s", strings.Join(outcome.Trace[max(0, len(outcome.Trace)-tracedLines):], "\n"), outcome.Output)
				t.Fatalf("%v\nto play the cell again: make matrix CELLS=%s", err, cell.Name())
			}
		})
	}
}

func sampleSeed(t *testing.T) uint64 {
	text := os.Getenv("RAPID_SEED")
	if text == "" {
		return rand.Uint64()
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("RAPID_SEED is not a number: %v", err)
	}
	return seed
}
