package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// ledger is what the checkers know about the data of one volume.
type ledger struct {
	name string
	// host has the data that is in use. It is nil until a database has opened the volume.
	host *world.Host
	// current has the records that the next task must find.
	current []string
	// replacedAt is when current last changed in another way than by a write.
	replacedAt time.Time
	// owed has the records that must stay on some disk, and when they were written.
	owed map[string]time.Time
	// abandoned has the former home nodes that may still run a task, because they were replaced while they were cut off.
	abandoned map[*world.Host]bool
	// replicas has the records of each volume replica after its last completed transfer.
	replicas map[*world.Host][]string

	stored    *api.Volume // the cluster's record at the last commit
	operation operation
	// failoverAskedAt and choiceAskedAt are when a user last asked for a failover, and last chose the data to continue with.
	failoverAskedAt, choiceAskedAt time.Time
	// missedByRestore is true if host was down when a restored cluster decided where the data is.
	missedByRestore bool
	// sharedAt is the last time at which the settings allowed several writers.
	sharedAt time.Time
	// serviceID and exitedAt describe the last database that used the volume.
	serviceID string
	exitedAt  time.Time

	damage damage
	stops  stops
	// needsBallast is true if the next database that finds the volume empty fills it.
	needsBallast bool
}

// ledger returns the ledger of a volume, and creates it if necessary.
func (a *area) ledger(volume string) *ledger {
	if a.ledgers[volume] == nil {
		a.ledgers[volume] = &ledger{
			name:      volume,
			owed:      map[string]time.Time{},
			abandoned: map[*world.Host]bool{},
			replicas:  map[*world.Host][]string{},
		}
	}
	return a.ledgers[volume]
}

// replace records that the volume continues with other records, or on another host.
func (l *ledger) replace(host *world.Host, records []string) {
	if len(missing(l.current, records)) > 0 || len(missing(records, l.current)) > 0 {
		clear(l.replicas) // The next transfer may replace them at any time.
	}
	l.host = host
	l.current = slices.Clone(records)
	l.replacedAt = time.Now()
	l.missedByRestore = false
	l.damage.replicated = false
	l.damage.removed = false
	delete(l.abandoned, host)
}

// abandon is like replace, but the previous host may not know yet that its data is no longer in use.
func (l *ledger) abandon(host *world.Host, records []string) {
	if l.host != nil {
		l.abandoned[l.host] = true
	}
	l.replace(host, records)
}

// writtenBefore returns the current records that were written before a time.
func (l *ledger) writtenBefore(t time.Time) []string {
	return slices.DeleteFunc(slices.Clone(l.current), func(record string) bool { return !l.owed[record].Before(t) })
}

// lossAccepted reports whether another area has destroyed or given up the data that is in use.
func (l *ledger) lossAccepted(r *play.Run) bool {
	return l.host != nil && r.Facts.HeldSince(l.replacedAt, play.Fact{Kind: play.LossAccepted, Volume: l.name, Host: l.host.Name})
}

// forgive stops requiring that records stay on a disk. A record can be in several volumes, for example after a restore.
func (a *area) forgive(records []string) {
	for _, l := range a.ledgers {
		for _, record := range records {
			delete(l.owed, record)
		}
	}
}

// missing returns the wanted records that are not among the found ones.
func missing(wanted, found []string) []string {
	has := make(map[string]bool, len(found))
	for _, record := range found {
		has[record] = true
	}
	return slices.DeleteFunc(slices.Clone(wanted), func(record string) bool { return has[record] })
}

func isPrefix(prefix, records []string) bool {
	return len(prefix) <= len(records) && slices.Equal(prefix, records[:len(prefix)])
}

// describe summarizes records for a message.
func describe(records []string) string {
	switch len(records) {
	case 0:
		return "no records"
	case 1:
		return "the record " + records[0]
	}
	return fmt.Sprintf("%d records (%s to %s)", len(records), records[0], records[len(records)-1])
}

// hasHappened reports whether a fact of a kind has held at any time in the story.
func hasHappened(r *play.Run, kind play.FactKind) bool {
	return r.Facts.HeldSince(time.Time{}, play.Fact{Kind: kind})
}
