package volume

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// groupCapture stores snapshots of several volumes from one pause. In all its methods, the first member is the volume
// for which the backup was requested.
type groupCapture struct {
	agent    *Agent
	progress *atomic.Uint64
	read     moment
	// wanted names all members that belong in the backup, including those that cannot be saved.
	wanted []string
	// groups and jointPause are as in api.VolumeJob.
	groups     [][]string
	jointPause string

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

// save stores the snapshots, and sets the error of each member that has none. If a single group is too large for the
// target or for one pause, the first member is saved alone.
func (c *groupCapture) save(ctx context.Context, members []*backupMember) {
	if c.point != "" {
		// A second attempt could read data that the deployment has already changed.
		c.attempt(ctx, members)
		return
	}
	own, others := members[0], members[1:]
	mayAttempt := true
	own.err = own.old.withRoom(ctx, func() (int64, error) {
		if mayAttempt {
			c.attempt(ctx, members)
		}
		mayAttempt = c.jointPause == "" // Only the leader can repeat a joint pause.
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
	isSingleGroup := len(c.groups) == 0 && c.jointPause == ""
	if isTooLarge && isSingleGroup && len(others) > 0 {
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
	own := members[0]
	own.err = c.agent.takePauseSteps(ctx, c.jointPause, api.PauseStarted)
	if own.err != nil {
		return
	}
	hashes := map[string]*tree.HashCache{}
	for _, m := range members {
		// A scheduled backup compares whole files, so it does not depend on the kernel's events as the moments do.
		if c.storeLater {
			hashes[m.Name] = c.agent.chains.forkHashes(ctx, m.Name, m.source.dir)
			defer hashes[m.Name].Close()
		}
	}
	pause := sharedPause{gather: c.agent.gatherer(ctx, c.jointPause, len(paused)), pause: c.agent.pauser(paused, c.limit(), &c.read)}
	captured := c.announcer(members)
	momentID := api.NewID()
	ownDone := make(chan struct{})
	var others sync.WaitGroup
	for _, m := range members[1:] {
		options := c.optionsFor(m, momentID, names)
		options.Captured = captured
		options.Hashes = hashes[m.Name]
		options.BeforeCommit = func() error {
			<-ownDone
			return own.err
		}
		others.Go(func() {
			skipRest := m.store(ctx, options, pause)
			skipRest()
		})
	}
	options := c.optionsFor(own, momentID, names)
	options.Captured = captured
	options.Hashes = hashes[own.Name]
	own.store(ctx, options, pause)
	close(ownDone)
	if own.err != nil {
		cancel()
	}
	others.Wait()
}

func (c *groupCapture) limit() pauseLimit {
	return pauseLimit{longest: cmp.Or(c.pauseLimit, maxPause), jointPause: c.jointPause}
}

// gatherer returns a function that waits until all members, also on the other nodes of a joint pause, have stored most of
// their changes. A member that had to wait then catches up, so a large volume does not lengthen the pause of a busy one.
func (a *Agent) gatherer(ctx context.Context, jointPause string, members int) func() error {
	var gathered namedBarriers
	awaitNodes := sync.OnceValue(func() error { return a.takePauseSteps(ctx, jointPause, api.PauseGathered, api.PauseCatchUp) })
	return func() error {
		if _, err := gathered.wait(ctx, "", members, 0); err != nil {
			return err
		}
		return awaitNodes()
	}
}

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

func (c *groupCapture) optionsFor(m *backupMember, momentID string, read []string) backup.BackupOptions {
	// The labels connect only the members of one group, because a restore treats what they connect as a unit.
	wanted := c.wanted
	if i := slices.IndexFunc(c.groups, func(group []string) bool { return slices.Contains(group, m.Name) }); i >= 0 {
		wanted = c.groups[i]
		momentID += "-" + strconv.Itoa(i)
	}
	group := slices.DeleteFunc(slices.Clone(read), func(name string) bool { return !slices.Contains(wanted, name) })
	labels := m.source.labelsOf(m.JobVolume)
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
	if without := slices.DeleteFunc(slices.Clone(wanted), isRead); len(without) > 0 {
		labels[backup.WithoutLabel] = strings.Join(without, " ")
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

// sharedPause has the two points at which the paused members of a capture wait for each other.
type sharedPause struct {
	gather func() error
	pause  tree.PauseFunc
}

// store makes the member's snapshot. If that fails early, the other members wait for this member until skipRest is called.
func (m *backupMember) store(ctx context.Context, options backup.BackupOptions, shared sharedPause) (skipRest func()) {
	hasGathered, hasPaused := !m.job.Pause, !m.job.Pause
	if m.job.Pause {
		// Both use the context of the whole capture, because they must not end when one member's upload fails.
		options.Gather = func(context.Context) error {
			hasGathered = true
			return shared.gather()
		}
		options.Pause = func(context.Context) (func() error, error) {
			hasPaused = true
			return shared.pause(ctx)
		}
	}
	m.saved, m.stats, m.err = m.repository.Backup(ctx, m.source.dir, options)
	return func() {
		if !hasGathered {
			_ = shared.gather() // The other members get the same error.
		}
		if !hasPaused {
			skipPause(ctx, shared.pause)
		}
	}
}

// skipPause takes the place of a failed member in a shared pause.
func skipPause(ctx context.Context, pause tree.PauseFunc) {
	if resume, err := pause(ctx); err == nil {
		_ = resume() // The other members get the same error.
	}
}
