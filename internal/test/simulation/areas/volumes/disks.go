package volumes

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// replicaPrefix begins the name of the Docker volume that holds a volume replica.
	replicaPrefix = "shoal-copy."
	// A volume with ballast is large enough that shoal must notice when nearly all of its data is gone.
	ballastFile = "ballast"
	ballastSize = 300 << 10
)

func replicaDir(h *world.Host, volume string) string {
	return filepath.Join(h.Engine.VolumePath(replicaPrefix+volume), "data")
}

func recordsIn(dir string) []string {
	records, err := engine.ReadRecords(dir)
	world.Must(err)
	return records
}

// recordsOn returns the records in a Docker volume of a host.
func recordsOn(h *world.Host, volume string) []string { return recordsIn(h.Engine.VolumePath(volume)) }

func hasBallast(dir string) bool {
	info, err := os.Stat(filepath.Join(dir, ballastFile))
	return err == nil && info.Size() == ballastSize
}

// addBallast does what a database does when it initializes its directory. It leaves a full disk as it is.
func addBallast(dir string) {
	file := filepath.Join(dir, ballastFile)
	err := os.WriteFile(file, make([]byte, ballastSize), 0o644)
	if errors.Is(err, syscall.ENOSPC) {
		err = os.RemoveAll(file)
	}
	world.Must(err)
}

// volumesOn returns the names of the Docker volumes on a host's disk that match a pattern.
func volumesOn(h *world.Host, pattern string) []string {
	dirs, err := filepath.Glob(h.Engine.VolumePath(pattern))
	world.Must(err)
	for i, dir := range dirs {
		dirs[i] = filepath.Base(filepath.Dir(dir))
	}
	return dirs
}

// awaitQuiet returns at a moment at which no daemon is in the middle of changing files. Virtual time advances only
// when all goroutines wait, and no other timer is likely to expire at the same nanosecond.
func awaitQuiet() { time.Sleep(1237 * time.Nanosecond) }

// checkSurvival requires that every record that was written is on some disk: in its volume, in a volume replica, in
// data that was set aside, or in the trash.
func (a *area) checkSurvival(r *play.Run) {
	awaitQuiet()
	var found []string
	for _, h := range r.Hosts() {
		for _, volume := range volumesOn(h, "*") {
			found = slices.Concat(found, recordsOn(h, volume), recordsIn(filepath.Join(h.Engine.VolumePath(volume), "data")))
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, l := range a.ledgers {
		lost := slices.DeleteFunc(missing(slices.Collect(maps.Keys(l.owed)), found), func(record string) bool {
			return r.Facts.HeldSince(l.owed[record], play.Fact{Kind: play.LossAccepted, Volume: l.name})
		})
		slices.SortFunc(lost, func(x, y string) int { return l.owed[x].Compare(l.owed[y]) })
		if len(lost) > 0 {
			r.Violationf(dataChecker, "no host has %s of volume %s, although no user deleted them", describe(lost), l.name)
		}
	}
}
