package access

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// No token of this area has the admin role for the whole cluster, so none may remove anything from a protected stack. The
// stack files of this area are in no git checkout, so a protected stack accepts only commits that the leader fetches.

func (a *area) protectionActions() []play.Action {
	return []play.Action{
		{Name: "owner-protect", Weight: 1, Draw: a.withToken(drawProtectedPeriod), Do: a.protectAsOwner},
		{Name: "token-remove", Weight: 1, Draw: a.withToken(drawRemoval), Do: a.sending(removal)},
	}
}

// drawProtectedPeriod adds steps on a protected stack. The step that it returns lifts the protection, so that the other
// actions keep their effect.
func drawProtectedPeriod(d *play.Draft, args story.Args) story.Args {
	onRed := args.With("stack", redStack)
	d.Add("owner-protect", story.NewArgs("do", "protect"))
	d.Add("token-remove", drawRemoval(d, args))
	d.Add("token-deploy", onRed)
	d.Add("token-service", drawServiceChange(d, onRed))
	d.Add("token-routine", onRed.With("do", play.OneOf(d, routines()...)))
	d.Add("token-rollback", drawRollback(d, onRed))
	return story.NewArgs("do", "unprotect")
}

func (a *area) protectAsOwner(r *play.Run, step story.Args) {
	a.admin(r, "stack", step.Get("do"), redStack)
}

func removals() map[string]string {
	return map[string]string{
		"stack":   "stack rm " + redStack,
		"down":    "down --project-name " + redStack,
		"service": "service rm " + redStack + "_web",
	}
}

func drawRemoval(d *play.Draft, args story.Args) story.Args {
	return args.With("do", play.OneOf(d, slices.Sorted(maps.Keys(removals()))...))
}

func removal(r *play.Run, t *token, step story.Args) request {
	line, isKnown := removals()[step.Get("do")]
	_, exists := r.State().Services.One(store.ByName, redStack+"_web")
	isVisible := exists && t.covers(redStack) // The removal of a stack succeeds if the token sees nothing of it.
	if !isKnown || !isVisible || !isProtected(r.State(), redStack) {
		return request{}
	}
	return request{rights: []right{{"remove", "service", redStack}}, onlyIfForbidden: true, command: words(line)}
}

func isProtected(v *store.View, stack string) bool {
	record, exists := v.StoredStacks.One(store.ByName, stack)
	return exists && record.IsProtected
}

// meetsProtection reports whether a request removes something from a protected stack, or deploys uncommitted files to it.
func meetsProtection(v *store.View, q request) bool {
	return slices.ContainsFunc(q.rights, func(wanted right) bool {
		return isProtected(v, wanted.stack) && (wanted.verb == "remove" || q.deploysFiles)
	})
}

// checkProtected requires that the objects of protected stacks have outlasted a request that is no rollback.
func (a *area) checkProtected(r *play.Run, claim string, before snapshot) {
	after := takeSnapshot(r)
	if before.isChanging || after.isChanging || !a.isCalm(r, before.at) {
		return
	}
	for key := range before.objects {
		if !isProtected(r.State(), key.stack) {
			continue
		}
		r.Reach("checked: a protected stack has kept its objects")
		if _, exists := after.objects[key]; !exists {
			r.Violationf(checker, "%s has removed %s %s from the protected stack %s", claim, key.kind, key.name, key.stack)
		}
	}
}
