package access

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// revocationTime is the second within which every manager must refuse a secret that has ended, plus a margin for the network.
const revocationTime = 1200 * time.Millisecond

// token is what the operator knows about a token.
type token struct {
	grant
	secret  string
	allowed []string
	// isRevoked is set if the token was removed or has expired. Its holder keeps trying the secret.
	isRevoked bool
	// isUncertain is set if a change of the token has failed, and may have taken effect all the same.
	isUncertain bool
}

func (a *area) tokenActions() []play.Action {
	return []play.Action{
		{Name: "token-create", Weight: 3, Do: a.createToken, Draw: func(d *play.Draft) (story.Args, bool) {
			return a.drawToken(d, play.OneOf(d, grants()...).name), true
		}},
		{Name: "token-allow", Weight: 2, Do: a.changePrivileges, Draw: a.withToken(func(d *play.Draft, args story.Args) story.Args {
			return sometimesPrivileged(d, args, 1).With("change", play.OneOf(d, "add", "add", "rm"))
		})},
		{Name: "token-rotate", Weight: 1, Do: a.rotateToken, Draw: a.withToken(func(d *play.Draft, args story.Args) story.Args {
			return args.With("keep-old", play.OneOf(d, "0s", "4s"))
		})},
		{Name: "token-rm", Weight: 1, Do: a.removeToken, Draw: a.withToken(nil)},
	}
}

func (a *area) drawToken(d *play.Draft, name string) story.Args {
	a.drafted = append(a.drafted, name)
	args := story.NewArgs("token", name)
	if d.Chance(0.3) {
		args = args.With("with", play.OneOf(d, featureNames()...))
	}
	if name != firstToken && d.Chance(0.05) {
		args = args.With("ttl", "1m")
	}
	return args
}

// withToken returns a Draw function that chooses a token, and then lets draw, if it is not nil, add more arguments.
func (a *area) withToken(draw func(*play.Draft, story.Args) story.Args) func(*play.Draft) (story.Args, bool) {
	return func(d *play.Draft) (story.Args, bool) {
		if len(a.drafted) == 0 {
			return nil, false
		}
		args := story.NewArgs("token", play.OneOf(d, a.drafted...))
		if draw != nil {
			args = draw(d, args)
		}
		return args, true
	}
}

// createToken creates a token. With "ttl", it waits until the token has expired.
func (a *area) createToken(r *play.Run, step story.Args) {
	g, ok := grantNamed(step.Get("token"))
	if !ok {
		return
	}
	t, command := &token{grant: g}, []string{"token", "create", "--role", g.role, g.name}
	if g.stack != "" {
		command = append(command, "--stack", g.stack)
	}
	if step.Has("ttl") {
		command = append(command, "--ttl", step.Get("ttl"))
	}
	if f, ok := featureOf(r, step); ok {
		a.noteAllowed(g.name, f.privilege)
		t.allowed, command = []string{f.privilege}, append(command, "--allow", f.privilege)
	}
	if g.role == operatorRole {
		r.Manager().Run(world.Command{Args: []string{"role", "set", operatorRole, "-"}, Stdin: operatorRules, Timeout: commandTimeout})
	}
	outcome := a.admin(r, command...)
	if !outcome.OK() {
		return
	}
	t.secret = strings.TrimSpace(outcome.Stdout)
	a.tokens[g.name] = t
	if listed := a.admin(r, "token", "ls"); strings.Contains(listed.Stdout, t.secret) {
		r.Violationf(checker, `"token ls" shows the secret of token %s`, g.name)
	}
	if !step.Has("ttl") {
		a.checkAccepted(r, t, t.secret, "its new secret")
		return
	}
	time.Sleep(step.Duration("ttl"))
	a.checkEnded(r, t, t.secret, "it has expired")
	t.isRevoked = true
	a.admin(r, "token", "rm", g.name)
}

func (a *area) noteAllowed(name, privilege string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.everAllowed[name] = append(a.everAllowed[name], privilege)
}

// mayHaveHad returns all privileges that a token can ever have had, apart from those of its role.
func (a *area) mayHaveHad(name string) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.everAllowed[name])
}

// mayHave returns the privileges that a token can have now, apart from those of its role.
func (a *area) mayHave(r *play.Run, t *token) []string {
	if t.isUncertain || wasRestored(r) {
		return a.mayHaveHad(t.name)
	}
	return t.allowed
}

func (a *area) changePrivileges(r *play.Run, step story.Args) {
	t := a.tokens[step.Get("token")]
	f, ok := featureOf(r, step)
	if t == nil || !ok {
		return
	}
	change := cmp.Or(step.Get("change"), "add")
	allowed := slices.DeleteFunc(slices.Clone(t.allowed), func(privilege string) bool { return privilege == f.privilege })
	if change == "add" {
		a.noteAllowed(t.name, f.privilege)
		allowed = append(allowed, f.privilege)
	}
	if a.changeToken(r, t, "update", "--allow-"+change, f.privilege).OK() {
		t.allowed = allowed
	}
}

// changeToken runs a subcommand of "shoal token" for a token.
func (a *area) changeToken(r *play.Run, t *token, args ...string) world.Outcome {
	outcome := a.admin(r, slices.Concat([]string{"token"}, args, []string{t.name})...)
	if !outcome.OK() && !a.isCalm(r, outcome.Began) {
		t.isUncertain = true
	}
	return outcome
}

func (a *area) rotateToken(r *play.Run, step story.Args) {
	t := a.tokens[step.Get("token")]
	if t == nil || t.isRevoked {
		return
	}
	keepOld := step.Duration("keep-old")
	outcome := a.changeToken(r, t, "rotate", "--keep-old", keepOld.String())
	if !outcome.OK() {
		return
	}
	old := t.secret
	t.secret = strings.TrimSpace(outcome.Stdout)
	if time.Since(outcome.Began) < keepOld/2 {
		a.checkAccepted(r, t, old, "the old secret that was to be kept")
	}
	a.checkAccepted(r, t, t.secret, "its new secret")
	time.Sleep(keepOld)
	a.checkEnded(r, t, old, "its secret was replaced")
}

// removeToken removes a token while its holder follows a log.
func (a *area) removeToken(r *play.Run, step story.Args) {
	t := a.tokens[step.Get("token")]
	if t == nil {
		return
	}
	followed := make(chan world.Outcome, 1)
	follow := []string{"--token", t.secret, "service", "logs", "--follow", redStack + "_web"}
	go func() {
		followed <- r.Manager().Run(world.Command{Args: follow, Timeout: 5 * time.Second, Quiet: true})
	}()
	time.Sleep(500 * time.Millisecond)
	removal := a.changeToken(r, t, "rm")
	isQuick := time.Since(removal.Began) < time.Second
	if removal.OK() {
		t.isRevoked = true
		a.checkEnded(r, t, t.secret, "it was removed")
	}
	if (<-followed).Interrupted && removal.OK() && isQuick && a.isCalm(r, removal.Began) {
		r.Violationf(checker, "token %s was removed, but its holder still follows the log of a service", t.name)
	}
	if _, exists := r.State().Roles.One(store.ByName, t.role); exists && removal.OK() {
		a.removeRole(r, t.role)
	}
}

func (a *area) removeRole(r *play.Run, name string) {
	removal := a.admin(r, "role", "rm", name)
	listed := a.admin(r, "role", "ls", "--quiet")
	if removal.OK() && slices.Contains(strings.Fields(listed.Stdout), name) && a.isCalm(r, removal.Began) {
		r.Violationf(checker, "role %s was removed, but is still listed", name)
	}
}

// checkAccepted requires that a secret works at once.
func (a *area) checkAccepted(r *play.Run, t *token, secret, what string) {
	outcome, wasRefused := a.runWith(r, r.Manager(), t.name, secret, world.Command{Args: []string{"node", "ls", "--quiet"}})
	if wasRefused && !t.isUncertain && a.isCalm(r, outcome.Began) {
		r.Violationf(checker, "token %s is refused with %s: %s", t.name, what, outcome)
	}
}

// checkEnded requires that no manager accepts a secret. The leader answers this request, so even a manager that is cut
// off must not.
func (a *area) checkEnded(r *play.Run, t *token, secret, why string) {
	time.Sleep(revocationTime)
	for _, h := range r.Hosts() {
		if n := h.Node(); n == nil || n.Role != swarm.NodeRoleManager || !h.DaemonResponds() {
			continue
		}
		command := world.Command{Args: []string{"node", "ls", "--quiet"}, Timeout: 3 * time.Second}
		outcome, wasRefused := a.runWith(r, h, t.name, secret, command)
		if outcome.OK() && !wasRestored(r) {
			r.Violationf(checker, "%s accepts token %s, although %s", h.Name, t.name, why)
		}
		if wasRefused {
			r.Reach("checked: a secret has stopped working")
		}
	}
}
