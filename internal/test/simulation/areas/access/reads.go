package access

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func (a *area) readActions() []play.Action {
	return []play.Action{
		{Name: "token-look", Weight: 2, Draw: a.withToken(nil), Do: a.look},
		{Name: "token-can-i", Weight: 1, Do: a.askCanI, Draw: a.withToken(func(d *play.Draft, args story.Args) story.Args {
			args = args.With("verb", play.OneOf(d, "read", "create", "update", "remove"))
			return args.With("kind", play.OneOf(d, "service", "secret", "network")).With("stack", play.OneOf(d, redStack, euStack, vaultStack))
		})},
	}
}

// look requires that lists show a token the objects of its stacks, and of other stacks only those that it was allowed to use.
func (a *area) look(r *play.Run, step story.Args) {
	t := a.tokens[step.Get("token")]
	if t == nil || t.isRevoked {
		return
	}
	for _, kind := range []string{"service", "secret", "config", "network"} {
		before := takeSnapshot(r)
		outcome, _ := a.runWith(r, r.Manager(), t.name, t.secret, world.Command{Args: []string{kind, "ls", "--format", "{{.Name}}"}})
		listed := strings.Fields(outcome.Stdout)
		for _, name := range listed {
			mayUse := slices.Contains(a.mayHaveHad(t.name), kind+":"+name)
			if stack := stackOf(r.State(), kind, name); stack != "" && !t.covers(stack) && !mayUse {
				r.Violationf(checker, "token %s sees the %s %s of stack %s", t.name, kind, name, stack)
			}
		}
		if !outcome.OK() || before.isChanging || !a.isCalm(r, before.at) {
			continue
		}
		r.Reach("checked: the lists of a token")
		for key := range before.objects {
			if key.kind == kind && t.covers(key.stack) && !slices.Contains(listed, key.name) {
				r.Violationf(checker, "token %s does not see the %s %s", t.name, kind, key.name)
			}
		}
	}
}

// stackOf returns the stack of the object with a kind and a name, or "".
func stackOf(v *store.View, kind, name string) string {
	switch kind {
	case "service":
		if s, ok := v.Services.One(store.ByName, name); ok {
			return stackOfService(&s.Spec)
		}
	case "network":
		if n, ok := v.Networks.One(store.ByName, name); ok {
			return n.Spec.Labels[api.StackLabel]
		}
	default:
		if f, ok := v.Files(api.Kind(kind)).One(store.ByName, name); ok {
			return f.Spec.Labels[api.StackLabel]
		}
	}
	return ""
}

// askCanI requires that "shoal can-i" agrees with the manual.
func (a *area) askCanI(r *play.Run, step story.Args) {
	t := a.tokens[step.Get("token")]
	if t == nil || t.isRevoked {
		return
	}
	wanted := right{step.Get("verb"), step.Get("kind"), step.Get("stack")}
	command := world.Command{Args: []string{"can-i", wanted.verb, wanted.kind, "--stack", wanted.stack}}
	outcome, _ := a.runWith(r, r.Manager(), t.name, t.secret, command)
	saysYes, saysNo := strings.HasPrefix(outcome.Stdout, "yes"), strings.HasPrefix(outcome.Stdout, "no")
	if saysYes && !t.has(wanted) || saysNo && t.has(wanted) {
		r.Violationf(checker, "can-i has the wrong answer for token %s and %v: %s", t.name, wanted, outcome)
	}
}
