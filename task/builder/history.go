package builder

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

const (
	// historyName is the name of the history's file.
	historyName = "history.json"
	// releaseDelay is how long after the end of a build the engine may still mark the build's cache records as used.
	releaseDelay = 5 * time.Second
)

// pastBuild says when a build ran, and for which stack.
type pastBuild struct {
	ID      string
	Stack   string
	Context string // the cache key of the build context
	Start   time.Time
	End     time.Time `json:",omitzero"` // zero while the build runs
}

func (b pastBuild) ranAt(t time.Time) bool {
	return !t.Before(b.Start) && (b.End.IsZero() || !t.After(b.End.Add(releaseDelay)))
}

// history lists the builds whose context or cache records may still exist. If its file is lost, the records of these
// builds count as the user's and stay.
type history struct {
	path string
	log  *zap.Logger

	mu     sync.Mutex
	loaded bool
	builds []pastBuild
}

// begin adds a running build, and returns the function that records its end.
func (h *history) begin(stack, contextKey string) (finish func()) {
	id := api.NewID()
	h.change(func() {
		h.builds = append(h.builds, pastBuild{ID: id, Stack: stack, Context: contextKey, Start: time.Now()})
	})
	return func() {
		h.change(func() {
			if i := slices.IndexFunc(h.builds, func(b pastBuild) bool { return b.ID == id }); i >= 0 {
				h.builds[i].End = time.Now()
			}
		})
	}
}

// list returns the builds in the order in which they began.
func (h *history) list() []pastBuild {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.load()
	return slices.Clone(h.builds)
}

func (h *history) remove(ids map[string]bool) {
	h.change(func() {
		h.builds = slices.DeleteFunc(h.builds, func(b pastBuild) bool { return ids[b.ID] })
	})
}

// change edits the list and saves it. A failed write does not fail the build, and is repeated with the next change.
func (h *history) change(edit func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.load()
	edit()
	if err := h.save(); err != nil {
		h.log.Warn("cannot save the list of builds", zap.Error(err))
	}
}

func (h *history) save() error {
	raw, err := json.Marshal(h.builds)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(h.path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(h.path, raw, 0o600)
}

func (h *history) load() {
	if h.loaded {
		return
	}
	h.loaded = true
	var saved []pastBuild
	raw, err := os.ReadFile(h.path)
	if err == nil {
		err = json.Unmarshal(raw, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.log.Warn("cannot read the list of builds; their cache will not be removed", zap.Error(err))
		return
	}
	for _, b := range saved {
		if b.End.IsZero() { // The daemon was killed during this build.
			b.End = b.Start.Add(min(time.Since(b.Start), api.MaxBuildTime))
		}
		if filepath.IsLocal(b.Context) {
			h.builds = append(h.builds, b)
		}
	}
}
