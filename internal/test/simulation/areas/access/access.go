// Package access is the area of the simulation that works with tokens of limited roles.
//
// The checker "roles" requires that a limited role never reaches a state that it could not have asked for, that a
// refused request changes nothing, and that a secret stops working when its token is removed, rotated or expired.
// A file that a token's code has written counts as that token's code. The checker decides by the rules in
// docs/reference/access-control.md, which grants.go and privileges.go repeat without any code of the product.
package access

import (
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const checker = "roles"

const (
	// commandTimeout is how long the operator waits for a command.
	commandTimeout = 40 * time.Second
	// faultsLastFor is how long after a fault a manager may be behind, or a command may take effect late.
	faultsLastFor = time.Minute
)

// The stacks of this area. No other area changes them, so each change in them has a known author.
const (
	redStack     = "red"
	euStack      = "red-eu"
	previewStack = "red--pr"
	// filesStack is a Compose project with files that containers write.
	filesStack = "red-files"
	// vaultStack has the objects that the services of other stacks must not use.
	vaultStack = "vault"
)

func ownStacks() []string { return []string{redStack, euStack, previewStack, filesStack, vaultStack} }

// area is the state of this area in one story.
type area struct {
	// drafted has the names of the tokens that the steps so far create. Only Draw functions use it.
	drafted []string

	// turn is held during each step, so that the difference between the states before and after a step belongs to that
	// step. It guards the fields up to mu.
	turn          sync.Mutex
	tokens        map[string]*token
	webhooks      map[string]webhook // The key is the name of the webhook.
	pushed        map[string]bool
	serial        int
	interruptedAt time.Time // when a command was last interrupted, and may have left work behind
	git           *outside.Git

	mu sync.Mutex
	// everAllowed has all privileges that the tokens with a name have ever been given.
	everAllowed map[string][]string
	// refusals counts the responses that have refused a secret.
	refusals map[string]int
}

// New returns the area for one story.
func New() play.Area {
	a := &area{
		tokens:      map[string]*token{},
		webhooks:    map[string]webhook{},
		pushed:      map[string]bool{},
		everAllowed: map[string][]string{},
		refusals:    map[string]int{},
	}
	actions := slices.Concat(a.tokenActions(), a.ownerActions(), a.requestActions(), a.readActions(), a.webhookActions(), a.fileActions(),
		a.protectionActions())
	for i, action := range actions {
		actions[i].Do = func(r *play.Run, step story.Args) {
			a.turn.Lock()
			defer a.turn.Unlock()
			action.Do(r, step)
		}
	}
	return play.Area{Name: "access", Actions: actions, Begin: a.begin, Watch: a.watch}
}

func (a *area) begin(d *play.Draft) {
	d.Add("owner-deploy", story.NewArgs("stack", vaultStack, "detach", true))
	d.Add("owner-deploy", sometimesPrivileged(d, story.NewArgs("stack", redStack), 0.4))
	d.Add("token-create", a.drawToken(d, firstToken))
}

func (a *area) watch(r *play.Run) {
	a.watchRefusals(r)
	a.watchAuthors(r)
	a.watchWrittenFiles(r)
	watchRefusedMarks(r)
}

// admin runs a command with all rights.
func (a *area) admin(r *play.Run, args ...string) world.Outcome {
	return a.note(r.Manager().Run(world.Command{Args: args, Timeout: commandTimeout}))
}

func (a *area) note(outcome world.Outcome) world.Outcome {
	if outcome.Interrupted {
		a.interruptedAt = time.Now()
	}
	return outcome
}

// isCalm reports whether all commands since a time have had a known result, and all managers have been up to date.
func (a *area) isCalm(r *play.Run, since time.Time) bool {
	since = since.Add(-faultsLastFor)
	return !r.Facts.HeldSince(since, play.Fact{Kind: play.Fault}) && !a.interruptedAt.After(since) && !wasRestored(r)
}

// wasRestored reports whether the cluster has got an earlier state, which may have other tokens than the operator remembers.
func wasRestored(r *play.Run) bool {
	return r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.StateReplaced})
}
