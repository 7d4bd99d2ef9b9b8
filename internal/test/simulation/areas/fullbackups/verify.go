package fullbackups

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// verify rehearses the restore of the stack.
func verify(r *play.Run, args story.Args) {
	run(r, args, Command(r, "verify")...)
}

// planRestores requires that the dry run of a restore names the volumes.
func planRestores(r *play.Run, _ story.Args) {
	outcome := r.Shoal(Command(r, "restore", "--dry-run", "--stack", stack)...)
	if !outcome.OK() || !strings.Contains(outcome.Stdout, "volume "+stack+"_data") {
		r.Violationf(checker, "the dry run does not name the volumes: %s", outcome)
	}
	if r.State().Restores.Len() > 0 {
		r.Violationf(checker, "a dry run has started a restore")
	}
}

// checkVerifications requires that every verification passes, and leaves nothing behind.
func checkVerifications(r *play.Run) {
	isRunning := func(t *api.FullBackupTarget) bool { return t.Verification != nil && t.Verification.Run != nil }
	world.Until(3*time.Minute, func() bool { return !slices.ContainsFunc(slices.Collect(r.State().FullBackupTargets.All()), isRunning) })
	v := r.State()
	for t := range v.FullBackupTargets.All() {
		if s := t.Verification.Status(); s != nil && (s.InProgress || s.Error != "" || len(s.Stacks) == 0 || len(s.Failures()) > 0) {
			r.Violationf(checker, "the verification has not passed: %+v", s)
		}
	}
	var names []string
	for s := range v.Services.All() {
		names = append(names, s.Spec.Name)
	}
	for n := range v.Networks.All() {
		names = append(names, n.Spec.Name)
	}
	for vol := range v.Volumes.All() {
		names = append(names, vol.Name)
	}
	for release := range v.Releases.All() {
		names = append(names, release.Stack)
	}
	if left := slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "verify-") }); len(left) > 0 {
		r.Violationf(checker, "a verification has left %q", left)
	}
}
