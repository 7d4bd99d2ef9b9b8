package volumes

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// repository is what the checkers know about the backups of one volume at one target.
type repository struct {
	exists    bool
	isDamaged bool
	// isConfirmed is true once a user has asked to remove earlier backups, even if they have far more data.
	isConfirmed bool
	backups     map[string]content // by ID
	removed     []string           // the IDs that a user has asked to remove
	last        string
	// good is the ID of the last backup before the volume lost nearly all data. No pruning may remove it.
	good string
}

// content is what a backup restores.
type content struct {
	records    []string
	hasBallast bool
}

// report is a backup that has reported success.
type report struct {
	at location
	id string
	// before and after have the records that the volume had when the backup began and ended. They are only valid if
	// isUndisturbed is true.
	before, after []string
	isUndisturbed bool
	// mayShrink is true if the user has turned off the guard for volumes that shrink.
	mayShrink bool
}

func (a *area) repository(at location) *repository {
	if a.repositories[at] == nil {
		a.repositories[at] = &repository{backups: map[string]content{}}
	}
	return a.repositories[at]
}

func (a *area) editRepository(at location, change func(*repository)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(a.repository(at))
}

// backedUp begins to check a backup that has reported success. The records are those that the volume has now.
func (a *area) backedUp(r *play.Run, l *ledger, v *api.Volume, records []string, isUndisturbed bool) {
	op := l.operation
	saved := report{
		at:            location{op.Backup.Target.URL, v.Name},
		id:            wordAfter("saved as ", v.Outcome.Text),
		before:        op.source,
		after:         records,
		isUndisturbed: isUndisturbed,
		mayShrink:     l.damage.mayShrink || v.Settings().Trash < time.Hour,
	}
	if a.repository(saved.at).exists {
		r.Go(func(context.Context) { a.checkBackup(r, saved) })
	}
}

// checkBackup reads a backup back, as an operator without a cluster would.
func (a *area) checkBackup(r *play.Run, saved report) {
	found, ok := a.extract(r, saved.at, saved.id)
	if !ok {
		return
	}
	r.Reach("event: a volume backup was read back")
	if saved.isUndisturbed && (!isPrefix(saved.before, found.records) || !isPrefix(found.records, saved.after)) {
		r.Violationf(backupChecker, "backup %s of volume %s has %s, but the volume had %s before it and %s after it",
			saved.id, saved.at.volume, describe(found.records), describe(saved.before), describe(saved.after))
	}
	var good string
	a.editRepository(saved.at, func(known *repository) {
		if known.good == "" && known.backups[known.last].hasBallast && !found.hasBallast {
			known.good = known.last
		}
		if saved.mayShrink || known.isConfirmed {
			known.good = ""
		}
		known.backups[saved.id] = found
		known.last = saved.id
		good = known.good
	})
	if good != "" {
		r.Reach("event: a volume backup was far smaller than the one before")
		a.extract(r, saved.at, good)
	}
}

// extract returns the content of a backup. It reports a violation if that fails without a reason.
func (a *area) extract(r *play.Run, at location, id string) (found content, ok bool) {
	dir, err := os.MkdirTemp("", "extracted")
	world.Must(err)
	defer os.RemoveAll(dir)
	command := append(a.commandFor(r, "backup-extract", at), "--backup", id, "--output", dir)
	outcome := r.Manager().Run(world.Command{Args: command, Quiet: true})
	if outcome.OK() {
		return content{records: recordsIn(dir), hasBallast: hasBallast(dir)}, true
	}
	a.editRepository(at, func(known *repository) {
		if !known.isDamaged && !slices.Contains(known.removed, id) {
			r.Violationf(backupChecker, "backup %s of volume %s cannot be read: %s", id, at.volume, outcome)
		}
	})
	return content{}, false
}
