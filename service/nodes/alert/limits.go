package alert

import (
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// maxLimits is the maximum number of stacks, and of kinds, that a receiver can be limited to.
const maxLimits = 100

// allKinds returns the kinds that a receiver can be limited to.
func allKinds() []string {
	return []string{
		kindBackup, kindBackupDamaged, kindBackupIncomplete, kindBackupPrune, kindBackupShrunk, kindBackupVerify, kindCertificate,
		kindClone, kindCommit, kindCopy, kindCrashLoop, kindDeployed, kindDeployment, kindDisk, kindEngine, kindFailover,
		kindFlapping, kindFollow, kindJob, kindMaintenance, kindMemory, kindNode, kindNodeMemory, kindPort, kindRepository,
		kindRoute, kindSlowStart, kindUpdate, kindVolume, kindWaiting,
	}
}

// canConcernStack reports whether any alert of a kind can be about a stack.
func canConcernStack(kind string) bool {
	return !isAboutNodes(api.Alert{Kind: kind}) && kind != kindBackupDamaged && kind != kindBackupVerify
}

// selects reports whether a receiver gets an alert of a kind. stacks is empty for an alert about nodes or the whole cluster.
func selects(l api.ReceiverLimits, kind string, stacks ...string) bool {
	isKind := matchesAny(l.Kinds, kind) || len(l.Kinds) == 0 && kind != kindDeployed
	isStack := len(l.Stacks) == 0 || slices.ContainsFunc(stacks, func(stack string) bool { return stack != "" && matchesAny(l.Stacks, stack) })
	return isKind && isStack
}

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return api.Matches(pattern, name) })
}

// ofStack marks conditions as being about a stack.
func ofStack(stack string, all []condition) []condition {
	for i := range all {
		all[i].stacks = []string{stack}
	}
	return all
}

func validateLimits(r *api.ReceiverSpec) error {
	isLong := func(text string) bool { return len(text) > control.MaxNameLen }
	switch {
	case r.HasLimits() && r.Type == api.ReceiverHeartbeat:
		return control.Invalid("--stack and --kind are not for a receiver of type heartbeat, which gets no alerts")
	case len(r.Stacks) > maxLimits || len(r.Kinds) > maxLimits || slices.ContainsFunc(slices.Concat(r.Stacks, r.Kinds), isLong):
		return control.Invalid("--stack and --kind can each have at most %d values of at most %d characters", maxLimits, control.MaxNameLen)
	}
	if err := access.CheckStacks(r.Stacks); err != nil {
		return control.Invalid("--%v", err)
	}
	for _, pattern := range r.Kinds {
		kinds := slices.DeleteFunc(allKinds(), func(kind string) bool { return !api.Matches(pattern, kind) })
		if len(kinds) == 0 {
			return control.Invalid("--kind %q: must be one of these kinds, in which * matches any text: %s", pattern, strings.Join(allKinds(), ", "))
		}
		if len(r.Stacks) > 0 && !slices.ContainsFunc(kinds, canConcernStack) {
			return control.Invalid("--kind %q: these alerts are not about a stack, so a receiver with --stack would never get them: "+
				"add another receiver for them", pattern)
		}
	}
	return nil
}

// checkLimitsAreKept refuses limits as long as an older manager can become the leader. That manager would drop them, and
// send all alerts to the receiver.
func checkLimitsAreKept(v *store.View, l api.ReceiverLimits) error {
	if !l.HasLimits() || v.DataVersion() >= api.Version07 {
		return nil
	}
	if err := v.RequireVersion(api.Version07, "a receiver with --stack or --kind"); err != nil {
		return err
	}
	return errdefs.ErrFailedPrecondition.WithMessage("a receiver with --stack or --kind cannot be added until the managers have " +
		`converted their data after the upgrade: see "shoal swarm maintenance", and try again`)
}

// oldestComplete returns the receiver that has got all problems for the longest time, or nil if none gets all.
func oldestComplete(v *store.View) (oldest *api.Receiver) {
	for r := range v.Receivers.All() {
		if r.Type != api.ReceiverHeartbeat && r.GetsAllProblems() && (oldest == nil || r.CreatedAt.Before(oldest.CreatedAt)) {
			oldest = r
		}
	}
	return oldest
}
