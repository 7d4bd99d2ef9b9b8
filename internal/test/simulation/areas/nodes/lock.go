package nodes

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// wrongKey has the format of an unlock key.
const wrongKey = "SWMKEY-1-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

func (a *area) lockActions() []play.Action {
	return []play.Action{
		{Name: "autolock", Weight: 3, Draw: a.drawAutolock, Do: autolock},
		{Name: "manager-locked", Weight: 2, Draw: a.drawLockedRestart, Do: a.exclusive(a.restartLocked)},
	}
}

func (a *area) drawAutolock(d *play.Draft) (story.Args, bool) {
	set := "on"
	if a.planned.isLocked {
		set = play.OneOf(d, "rotate", "rotate", "off")
	}
	a.planned.isLocked = set != "off"
	return story.NewArgs("set", set), true
}

// autolock turns autolock on or off, or rotates the unlock key.
func autolock(r *play.Run, args story.Args) {
	switch args.Get("set") {
	case "on":
		run(r, "swarm", "update", "--autolock=true")
	case "off":
		run(r, "swarm", "update", "--autolock=false")
	default:
		run(r, "swarm", "unlock-key", "--rotate")
	}
}

func (a *area) drawLockedRestart(d *play.Draft) (story.Args, bool) {
	if !a.planned.isLocked {
		a.planned.isLocked = true
		d.Add("autolock", story.NewArgs("set", "on"))
	}
	args := story.NewArgs("host", play.OneOf(d, "leader", "follower"), "for", d.Between(time.Second, 20*time.Second))
	return sometimes(d, args, 0.4, "rotate", true), true
}

// restartLocked restarts a manager, and unlocks it only after a while. With "rotate", the key is rotated meanwhile.
func (a *area) restartLocked(r *play.Run, args story.Args) {
	h, _, ok := a.pick(r, args.Get("host"))
	if !ok {
		return
	}
	began, lock := time.Now(), r.State().Cluster().Lock
	time.Sleep(2 * time.Second) // The manager applies the setting to its disk.
	mustLock := !lock.Key.IsZero() && !isNoVoter(h) && isUndisturbed(r, began)
	defer a.beginDowntime(r, h)()
	a.edit(h, func(m *member) { m.staysLocked = true })
	defer a.edit(h, func(m *member) { m.staysLocked = false })
	h.StopDaemon()
	h.StartDaemon()
	time.Sleep(time.Second)
	if mustLock && isCalm(r, began) && r.State().Cluster().Lock.Epoch == lock.Epoch {
		r.Reach("checked: a manager restarted with autolock")
		if tryKey(h, wrongKey).OK() || h.OwnState() != nil {
			r.Violationf(lockChecker, "%s has the cluster's state after a restart without the unlock key", h.Name)
		}
	}
	if args.Bool("rotate") && leader(r) != h {
		runOn(leader(r), "swarm", "unlock-key", "--rotate")
	}
	time.Sleep(args.Duration("for"))
	a.unlock(r, h)
}

// noteUnlockKey is the hook that keeps each unlock key, as the operator's password manager would.
func (a *area) noteUnlockKey(_ *world.Host, _, now api.Object) {
	c, ok := now.(*api.Cluster)
	if !ok || c == nil || c.Lock.Key.IsZero() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if key := c.Lock.Key.Reveal(); !slices.Contains(a.unlockKeys, key) {
		a.unlockKeys = slices.Insert(a.unlockKeys, 0, key)
	}
}

func (a *area) knownKeys() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.unlockKeys)
}

// mayBeLocked reports whether a host's daemon has a manager's files, but has not opened them.
func (a *area) mayBeLocked(h *world.Host) bool {
	return len(a.knownKeys()) > 0 && h.DaemonResponds() && h.OwnState() == nil && hasManagerFiles(h)
}

func hasManagerFiles(h *world.Host) bool {
	_, err := os.Stat(cluster.KeyFile(h.DataDir))
	return err == nil
}

func (a *area) hasLockedManager(r *play.Run) bool {
	return slices.ContainsFunc(a.workingHosts(r), a.mayBeLocked)
}

// keepUnlocked unlocks each manager within a second of its restart.
func (a *area) keepUnlocked(ctx context.Context, r *play.Run) {
	for world.Sleep(ctx, time.Second) {
		for _, h := range r.Hosts() {
			if !a.member(h).staysLocked {
				a.unlock(r, h)
			}
		}
	}
}

// unlock unlocks a manager if it is locked. It requires that one of the keys that "swarm unlock-key" shows is the right one.
func (a *area) unlock(r *play.Run, h *world.Host) {
	if !a.mayBeLocked(h) {
		return
	}
	lock := r.State().Cluster().Lock
	shown := secret.RevealAll(append([]secret.Value{lock.Key}, lock.Previous...))
	n, exists := nodeOf(r, h)
	isCurrentManager := exists && n.Role == swarm.NodeRoleManager && a.isWorking(h) && h.Name == n.Description.Hostname
	for _, key := range a.knownKeys() {
		outcome := tryKey(h, key)
		switch {
		case strings.Contains(outcome.Stderr, "invalid key"):
			continue
		case outcome.Interrupted && membership.LoadRefusal(h.DataDir) != nil && isCalm(r, outcome.Began):
			r.Violationf(lockChecker, "swarm unlock does not return on %s, which was refused as a clone", h.Name)
		case outcome.OK() && isCurrentManager && !slices.Contains(shown, key) && isCalm(r, outcome.Began):
			r.Violationf(lockChecker, "%s needs an earlier unlock key that the cluster no longer shows", h.Name)
		case outcome.OK():
			r.Reach("event: a manager was unlocked")
		}
		return
	}
	r.Violationf(lockChecker, "none of the cluster's unlock keys unlocks %s", h.Name)
}

// tryKey waits for longer than the 5 seconds for which the command waits for a manager that finds no leader.
func tryKey(h *world.Host, key string) world.Outcome {
	return h.Run(world.Command{Args: []string{"swarm", "unlock"}, Stdin: key + "\n", Timeout: 10 * time.Second})
}
