package volume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/task/volume/backup"
	"shoal/task/volume/tree"
)

// groupCapture stores snapshots of several volumes from one pause. In all its methods, the first member is the volume
// for which the backup was requested.
type groupCapture struct {
	agent    *Agent
	progress *atomic.Uint64
	read     moment
	// wanted names all members that belong in the backup, including those that cannot be saved.
	wanted []string

	// point is the ID of the restore point that the snapshots belong to, if any.
	point      string
	storeLater bool
	pauseLimit time.Duration // 0 means maxPause.
	// onCaptured, if set, may get a preliminary result once all members have been read.
	onCaptured func(api.JobResult)
	// beforeStoring, if set, delays each member between reading and storing, provided that onCaptured gets a result.
	beforeStoring func()
	firstPasses   map[string]*tree.FirstPass // by volume name
}

// save stores the snapshots, and sets the error of each member that has none. If the group is too large for the target
// or for one pause, the first member is saved alone.
func (c *groupCapture) save(ctx context.Context, members []*backupMember) {
	if c.point != "" {
		// A second attempt could read data that the deployment has already changed.
		c.attempt(ctx, members)
		return
	}
	own, others := members[0], members[1:]
	own.err = own.old.withRoom(ctx, func() (int64, error) {
		c.attempt(ctx, members)
		return own.stats.Transferred, own.err
	})
	for _, m := range others {
		if own.err != nil {
			m.err = own.err
		}
		if !errors.Is(m.err, backup.ErrWrite) {
			continue
		}
		if err := m.old.makeRoom(ctx, backup.MayBeFull(m.err)); err != nil {
			c.agent.Log.Warn("cannot make room for backups", zap.String("volume", m.Name), zap.Error(err))
		}
	}
	isTooLarge := errors.Is(own.err, backup.ErrWrite) || errors.Is(own.err, errLongPause)
	if isTooLarge && len(others) > 0 {
		c.save(ctx, members[:1])
	}
}

// attempt reads all members at the same time. The others store their snapshots only after the first member has, so that
// the repetitions of a failing backup do not fill their repositories.
func (c *groupCapture) attempt(ctx context.Context, members []*backupMember) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.read.set()
	c.progress.Store(0)
	var names []string
	var paused []api.JobVolume
	for _, m := range members {
		names = append(names, m.Name)
		if m.job.Pause {
			paused = append(paused, m.JobVolume)
		}
	}
	pause := c.agent.pauser(paused, c.limit(), &c.read)
	captured := c.announcer(members)
	momentID := api.NewID()
	own := members[0]
	ownDone := make(chan struct{})
	var others sync.WaitGroup
	for _, m := range members[1:] {
		options := c.optionsFor(m, momentID, names)
		options.Captured = captured
		options.BeforeCommit = func() error {
			<-ownDone
			return own.err
		}
		others.Go(func() {
			if missedPause := m.store(ctx, options, pause); missedPause {
				skipPause(ctx, pause)
			}
		})
	}
	options := c.optionsFor(own, momentID, names)
	options.Captured = captured
	own.store(ctx, options, pause)
	close(ownDone)
	if own.err != nil {
		cancel()
	}
	others.Wait()
}

func (c *groupCapture) limit() pauseLimit { return pauseLimit{longest: cmp.Or(c.pauseLimit, maxPause)} }

// announcer returns a function that each member calls when it has been read. The last call passes a result to onCaptured.
func (c *groupCapture) announcer(members []*backupMember) func(pause time.Duration) {
	// The deployment must wait for a post-backup command, which may release a lock in a task that it is about to replace.
	hasAfter := func(m *backupMember) bool {
		return slices.ContainsFunc(m.commands, func(c backupCommands) bool { return c.after != "" })
	}
	if c.onCaptured == nil || len(members) < len(c.wanted) || slices.ContainsFunc(members, hasAfter) {
		return nil
	}
	early := preliminaryResult(members)
	var mu sync.Mutex
	left := len(members)
	return func(pause time.Duration) {
		if c.beforeStoring != nil {
			defer c.beforeStoring()
		}
		mu.Lock()
		defer mu.Unlock()
		early.Paused = max(early.Paused, pause)
		left--
		if left == 0 {
			early.Age = c.read.age()
			c.onCaptured(early)
		}
	}
}

// preliminaryResult is the result for members whose snapshots are yet to be stored.
func preliminaryResult(members []*backupMember) api.JobResult {
	early := api.JobResult{Snapshots: []api.VolumeSnapshot{{}}}
	for _, m := range members[1:] {
		early.With = append(early.With, api.MemberResult{Name: m.Name})
	}
	return early
}

func (c *groupCapture) optionsFor(m *backupMember, momentID string, group []string) backup.BackupOptions {
	labels := map[string]string{}
	maps.Copy(labels, m.source.labels)
	if c.point != "" {
		labels[pointLabel] = c.point
	}
	if len(group) > 1 {
		others := slices.DeleteFunc(slices.Clone(group), func(name string) bool { return name == m.Name })
		labels[backup.MomentLabel] = momentID
		labels[backup.WithLabel] = strings.Join(others, " ")
		labels[backup.RequesterLabel] = m.requester
	}
	isRead := func(name string) bool { return slices.Contains(group, name) }
	if without := slices.DeleteFunc(slices.Clone(c.wanted), isRead); len(without) > 0 {
		labels[backup.WithoutLabel] = strings.Join(without, " ")
	}
	if len(m.Hostnames) > 0 {
		raw, _ := json.Marshal(m.Hostnames) // This cannot fail for strings and numbers.
		labels[backup.HostnamesLabel] = string(raw)
	}
	var counted atomic.Int64
	return backup.BackupOptions{
		CheckPause: c.agent.pauseCheck([]api.JobVolume{m.JobVolume}, c.limit()),
		Busy:       !m.job.Pause,
		File:       m.source.file,
		SpoolDir:   m.source.spoolDir,
		StoreLater: c.storeLater,
		FirstPass:  c.firstPasses[m.Name],
		Node:       c.agent.hostname(),
		Labels:     labels,
		Progress:   func(s backup.Stats) { c.progress.Add(uint64(s.Transferred - counted.Swap(s.Transferred))) },
	}
}

// store makes the member's snapshot. It reports whether it failed before a pause for which the other members wait.
func (m *backupMember) store(ctx context.Context, options backup.BackupOptions, pause tree.PauseFunc) (missedPause bool) {
	if m.job.Pause {
		missedPause = true
		// The pause gets the context of the whole group, because it must not end when one member's upload fails.
		options.Pause = func(context.Context) (func() error, error) {
			missedPause = false
			return pause(ctx)
		}
	}
	m.saved, m.stats, m.err = m.repository.Backup(ctx, m.source.dir, options)
	return missedPause
}

// skipPause takes the place of a failed member in a shared pause.
func skipPause(ctx context.Context, pause tree.PauseFunc) {
	if resume, err := pause(ctx); err == nil {
		_ = resume() // The other members get the same error.
	}
}
