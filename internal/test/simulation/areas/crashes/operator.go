package crashes

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/crashes/points"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// failedCommand is a command of the operation that has not reported success.
type failedCommand struct {
	world.Command
	outcome world.Outcome
}

// noteCommand is the hook that keeps the operator's last command if it has failed. Only checkers run quiet commands.
func (a *area) noteCommand(_ *world.Host, c world.Command, outcome world.Outcome) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.isCounting || c.Quiet {
		return
	}
	a.failed = nil
	if !outcome.OK() {
		a.failed = &failedCommand{c, outcome}
	}
}

// completeCommand follows "If the leader fails during a command" in docs/reference/failures.md if the command of the previous step
// has failed. The operator repeats the command at most once, and that must succeed. With "fails", the command
// is a deployment that fails without a crash, too.
func (a *area) completeCommand(r *play.Run, args story.Args) {
	a.mu.Lock()
	failed, before, hasCrashed := a.failed, a.before, a.hasCrashed
	a.mu.Unlock()
	if failed == nil {
		return
	}
	line := strings.Join(failed.Args, " ")
	if args.Bool("fails") && !hasCrashed {
		return
	}
	if !hasCrashed || failed.outcome.Interrupted {
		r.Violationf(checker, "%q has failed without a crash, or has not ended: %s", line, failed.outcome)
		return
	}
	r.SetValue(points.RepairedValue, "true")
	a.awaitRestart()
	world.Until(time.Minute, func() bool { return hasRecovered(r) })
	if continuesWithoutClient(failed.Args, before, r.State()) {
		r.Tracef("the operator sees that the cluster has accepted the command, and does not repeat it")
		return
	}
	if failed.Args[0] == "volume" && failed.Args[1] == "move" {
		a.mu.Lock()
		a.hasRepeatedMove = true
		a.mu.Unlock()
	}
	if outcome := r.Manager().Run(failed.Command); !outcome.OK() && !args.Bool("fails") {
		r.Violationf(checker, "%q has failed again after the leader's crash: %s", line, outcome)
	}
}

// hasRecovered reports whether there is a leader, and each node whose host has power is Ready.
func hasRecovered(r *play.Run) bool {
	isDown := func(h *world.Host) bool {
		return h.IsOn() && h.Node() != nil && h.Node().Status.State != swarm.NodeStateReady
	}
	return r.Manager().Run(world.Command{Args: []string{"node", "ls"}, Quiet: true}).OK() && !slices.ContainsFunc(r.Hosts(), isDown)
}

// continuesWithoutClient reports whether a command has taken effect, for those commands that the manual tells the operator
// to check before repeating them.
func continuesWithoutClient(args []string, before, now *store.View) bool {
	switch command := strings.Join(args[:2], " "); {
	case args[0] == "up" || args[0] == "stack":
		return now.Deployments.Len() > before.Deployments.Len()
	case command == "backup restore":
		return now.Restores.Len() > before.Restores.Len()
	case command == "backup save":
		return slices.ContainsFunc(slices.Collect(now.FullBackupTargets.All()), func(t *api.FullBackupTarget) bool { return t.Run != nil })
	case args[0] == "volume":
		id := lastOperation(now, args[2])
		return id != "" && id != lastOperation(before, args[2])
	case command == "swarm ca":
		return before.Cluster().Spec.CAConfig.ForceRotate != now.Cluster().Spec.CAConfig.ForceRotate
	case command == "service rollback" && !slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--to") }):
		name := args[len(args)-1]
		return revisionOf(before, name) != revisionOf(now, name)
	}
	return false
}

// lastOperation returns the ID of the operation that is in progress on a volume, or else of the last one if it has succeeded.
func lastOperation(view *store.View, volume string) string {
	v, exists := view.Volumes.One(store.ByName, volume)
	switch {
	case exists && v.Operation != nil:
		return v.Operation.ID
	case exists && v.Outcome != nil && !v.Outcome.Failed:
		return v.Outcome.ID
	}
	return ""
}

func revisionOf(view *store.View, service string) string {
	s, exists := view.Services.One(store.ByName, service)
	if !exists {
		return ""
	}
	return s.Revision
}
