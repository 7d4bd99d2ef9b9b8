// Package stacks is the area of the simulation that deploys stacks: from files, folders, registries and git, with
// rollbacks, webhooks and preview environments.
//
// The checker "deployment" compares what commands report with the containers on the engines. The checker "history"
// compares a stack that has a past with a fresh deployment of the same file.
package stacks

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

const areaName = "stacks"

// The names of the checkers.
const (
	deploymentChecker = "deployment"
	historyChecker    = "history"
)

// Each of these stacks is always deployed in the same way, because shoal refuses most mixtures.
const (
	projectStack = "proj" // by "shoal up"
	folderStack  = "site" // by "shoal deploy DIR"
	gitStack     = "repo" // from git
)

// area is the state of one story.
type area struct {
	// drafts has the files that the steps so far deploy to each stack, the newest last. Only Draw functions use it.
	drafts      map[string][]file
	lastVersion int

	git        *outside.Git
	images     images
	migrations migrations
	rollbacks  rolledBackImages

	// mu is taken by hooks that run under a store's lock, so its holder must not call Run.State.
	mu     sync.Mutex
	stacks map[string]*stack
	// disturbedAt is when another area last changed something that all stacks depend on, such as a node or a quota.
	disturbedAt time.Time
	// ran has the versions of each service that have ever run.
	ran map[string][]version
	// commits has the commits of the git stack's repository, the newest last.
	commits  []commit
	webhooks map[string]webhook
}

// New returns the area for one story.
func New() play.Area {
	a := &area{drafts: map[string][]file{}, stacks: map[string]*stack{}, ran: map[string][]version{}, webhooks: map[string]webhook{}}
	return play.Area{
		Name: areaName,
		Actions: slices.Concat(
			a.deployActions(), a.rollbackActions(), a.removeActions(), a.statusActions(), a.gitActions(), a.webhookActions(), a.imageActions(),
			a.canaryActions(), a.cancelActions(), a.spareCopyActions(),
		),
		Begin: a.begin,
		Watch: func(r *play.Run) {
			a.watchOthers(r)
			a.watchContainers(r)
			a.watchMigrations(r)
			a.watchRolledBackImages(r)
			a.watchPreviews(r)
		},
		Started: func(*play.Run) { a.forgetDisturbances() },
		Settled: func(r *play.Run) error {
			return errors.Join(a.gitSettled(r), previewsSettled(r), canariesSettled(r), spareCopiesSettled(r))
		},
		Check: func(r *play.Run) {
			a.checkNewestCommit(r)
			a.checkPromotions(r)
			a.checkHistory(r)
		},
	}
}

// begin deploys the first stack of a story.
func (a *area) begin(d *play.Draft) {
	name := play.OneOf(d, "shop", "shop", "shop", gitStack, gitStack, projectStack, folderStack)
	switch name {
	case gitStack:
		d.Add("git-commit", a.drawFile(d, name).args())
		d.Add("git-follow", a.drawFollowFlags(d))
	default:
		d.Add("stack-deploy", a.drawFile(d, name).args())
	}
	// The checker "deployment" demands most of a stack that no fault has affected yet.
	if d.Theme == areaName {
		a.addFollowUps(d, name, 2)
	}
}
