// Package volumes is the simulation's area for volumes with a home node: services with data, volume replicas, moves,
// failovers, backups, the trash, and faults that destroy data.
//
// Its checkers follow the records that simulated databases write (engine.Wrote), and compare them with the records
// that later tasks find (engine.Opened) and with the files on the hosts' disks. They cover the volumes of all areas.
package volumes

import (
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

// These are the names of the checkers.
const (
	dataChecker    = "volume-data"
	writerChecker  = "one-writer"
	fencingChecker = "fencing"
	backupChecker  = "backup"
)

// area is the state of the actions and checkers in one story.
type area struct {
	planned plans
	s3      *outside.S3

	// The engines' methods report events, so no code may call them while it holds mu.
	mu      sync.Mutex
	ledgers map[string]*ledger // by volume name
	// seen has the operations, outcomes and transfers that were checked. A restored cluster shows them again.
	seen map[string]bool
	// writers has the mounts whose records belong to a ledger.
	writers map[mountOf]bool
	// fenced has the mounts that must have ended before another host writes their highly available volume.
	fenced map[mountOf]bool
	// promised has the mounts that must get a home node according to the manual, by service ID.
	promised map[mountOf]bool
	// unprotected has the Docker volumes that were created without a home node, by host name. A prune may remove them.
	unprotected  map[mountOf]bool
	repositories map[location]*repository
	storyEnded   time.Time
}

// mountOf names a volume of a container, a service or a host.
type mountOf struct{ owner, volume string }

// New returns the area for one story.
func New() play.Area {
	a := &area{
		ledgers:      map[string]*ledger{},
		seen:         map[string]bool{},
		writers:      map[mountOf]bool{},
		fenced:       map[mountOf]bool{},
		promised:     map[mountOf]bool{},
		unprotected:  map[mountOf]bool{},
		repositories: map[location]*repository{},
	}
	return play.Area{
		Name:    "volumes",
		Actions: slices.Concat(a.serviceActions(), a.moveActions(), a.backupActions(), a.manageActions(), a.faultActions()),
		Begin:   a.begin,
		Watch:   a.watch,
		Started: func(r *play.Run) { r.Go(a.endStopFacts(r)) },
		Repair:  a.repair,
		Settled: a.settled,
		Check:   a.checkSurvival,
	}
}

func (a *area) watch(r *play.Run) {
	a.prepareTargets(r)
	r.Hooks.Engine = append(r.Hooks.Engine, a.watchEngines(r))
	r.Hooks.Commit = append(r.Hooks.Commit, a.watchCommits(r))
	r.Hooks.Request = append(r.Hooks.Request, a.watchRequests(r))
}

// edit calls a function with the ledger of a volume, under the area's lock.
func (a *area) edit(volume string, change func(*ledger)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(a.ledger(volume))
}

// isNew reports whether it is called for the first time with a key.
func (a *area) isNew(key string) bool {
	if a.seen[key] {
		return false
	}
	a.seen[key] = true
	return true
}
