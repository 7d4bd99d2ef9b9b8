package access

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// request is a command of a token's holder.
type request struct {
	// rights and privileges are what the command needs in any case.
	rights     []right
	privileges []string
	// rewrites is the name of the service whose tasks the command changes. The token needs that service's privileges, too.
	rewrites string
	// mayNeedMore is set if what else the command needs depends on the past, as for a rollback.
	mayNeedMore bool
	// mayOnlyRead is set if the command writes nothing when the cluster is already as it asks. It then needs no right
	// to write, and checkChanges still requires that nothing has changed.
	mayOnlyRead bool
	// deploysFiles is set if the command deploys a local folder. rollsBack is set for a rollback.
	deploysFiles, rollsBack bool
	// onlyIfForbidden is set for a command that would disturb other areas if it succeeded.
	onlyIfForbidden bool
	// command returns the command. If it can, it puts the mark into what it creates or changes.
	command func(mark string) world.Command
}

// forbids returns why the manual forbids a request, or "".
func (a *area) forbids(r *play.Run, t *token, q request) string {
	if t.isRevoked && !wasRestored(r) {
		return "the token no longer exists"
	}
	for _, wanted := range q.rights {
		if !t.has(wanted) {
			return fmt.Sprintf("it may not %s a %s of stack %q", wanted.verb, wanted.kind, wanted.stack)
		}
	}
	privileges, v := q.privileges, r.State()
	if meetsProtection(v, q) && a.isCalm(r, time.Now()) {
		return "the stack is protected"
	}
	if s, exists := v.Services.One(store.ByName, q.rewrites); exists && a.isCalm(r, time.Now()) && !changesAutomatically(v) {
		privileges = slices.Concat(privileges, privilegesOf(v, &s.Spec))
	}
	if missing := t.lacks(privileges, a.mayHave(r, t)); missing != "" {
		return "it does not have the privilege " + missing
	}
	return ""
}

// send runs the command of a request with a token, and checks its result and its effects.
func (a *area) send(r *play.Run, t *token, q request) {
	reason := a.forbids(r, t, q)
	if reason == "" && q.onlyIfForbidden {
		return
	}
	a.serial++
	mark := fmt.Sprint("mark-", a.serial)
	if reason != "" {
		mark = refusedMark
	}
	command := q.command(mark)
	before := takeSnapshot(r)
	outcome, wasRefused := a.runWith(r, r.Manager(), t.name, t.secret, command)
	claim := fmt.Sprintf("%q with token %s", strings.Join(command.Args, " "), t.name)
	isCertain := a.isCalm(r, outcome.Began) && !t.isUncertain && !before.isChanging
	hasOnlyRead := q.mayOnlyRead && outcome.OK() && strings.Contains(outcome.Stdout, "nothing to change")
	switch {
	case hasOnlyRead && !t.isRevoked && t.has(right{"read", q.rights[0].kind, q.rights[0].stack}):
	case reason != "" && outcome.OK():
		r.Violationf(checker, "%s has succeeded, although %s", claim, reason)
	case reason != "" && wasRefused:
		r.Reach("checked: a forbidden request was refused")
	case outcome.OK():
		r.Reach("checked: an allowed request has succeeded")
	case wasRefused && isCertain && !q.mayNeedMore:
		r.Violationf(checker, "%s was refused, although the token may do that: %s", claim, outcome)
	}
	a.checkChanges(r, t, claim, before, reason != "")
	if !q.rollsBack {
		a.checkProtected(r, claim, before)
	}
}

// runWith runs a command with a secret. It also reports whether the command has failed for a lack of rights.
func (a *area) runWith(r *play.Run, h *world.Host, name, secret string, command world.Command) (_ world.Outcome, wasRefused bool) {
	r.Tracef("%s, as %s$ shoal %s", h.Name, name, strings.Join(command.Args, " "))
	command.Args = append([]string{"--token", secret}, command.Args...)
	command.Timeout, command.Quiet = cmp.Or(command.Timeout, commandTimeout), true
	refusals := a.refusalsOf(secret)
	outcome := a.note(h.Run(command))
	r.Tracef("%s, as %s: %s", h.Name, name, outcome)
	// A deployment begins with a dry run, which reports refusals in a response with status 200.
	isRefusal := a.refusalsOf(secret) > refusals || strings.Contains(outcome.Stderr, ") may not ")
	return outcome, !outcome.OK() && isRefusal
}

func (a *area) watchRefusals(r *play.Run) {
	r.Hooks.Response = append(r.Hooks.Response, func(_ *world.Host, request *http.Request, status int) {
		if status == http.StatusUnauthorized || status == http.StatusForbidden {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.refusals[strings.TrimPrefix(request.Header.Get("Authorization"), "Bearer ")]++
		}
	})
}

func (a *area) refusalsOf(secret string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refusals[secret]
}
