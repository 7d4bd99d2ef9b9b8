package stacks

import (
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// followUp is a short series of steps that uses one part of a stack's file, such as a migration and its rollback. Steps
// that are drawn independently rarely form such a series.
type followUp struct {
	// fits reports whether the series makes sense after a file.
	fits func(file) bool
	// chance is the probability of the series after a file that fits.
	chance float64
	add    func(d *play.Draft, name string)
}

// addFollowUps adds at most a number of follow-ups for a stack, in random order.
func (a *area) addFollowUps(d *play.Draft, name string, most int) {
	if a.lastDraft(name).has(withCanary) && d.Chance(0.8) { // The next deployment would replace the canary.
		d.Add("stack-await-canary", story.NewArgs("stack", name))
	}
	if a.lastDraft(name).has(withBuild) && d.Chance(0.8) {
		d.Add("stack-await-copies", story.NewArgs("stack", name))
	}
	isBuiltByHand := func(f file) bool { return f.has(withBuild) && isDeployedByHand(f.stack) }
	all := []followUp{
		{fits: func(file) bool { return true }, chance: 0.55, add: a.addBrokenRelease},
		{fits: file.migrates, chance: 0.7, add: a.addMigration},
		{fits: func(f file) bool { return f.has(withLatest) }, chance: 0.9, add: a.addPushes},
		{fits: isBuiltByHand, chance: 0.7, add: a.addOverlap},
		{fits: isBuiltByHand, chance: 0.8, add: a.addRollback},
	}
	for _, i := range d.Perm(len(all)) {
		if next := all[i]; most > 0 && next.fits(a.lastDraft(name)) && d.Chance(next.chance) {
			next.add(d, name)
			most--
		}
	}
}

// addRelease adds the step that deploys a file and waits for the result.
func (a *area) addRelease(d *play.Draft, f file) {
	a.recordDraft(d, f)
	if isDeployedByHand(f.stack) {
		d.Add("stack-deploy", f.args())
	} else {
		d.Add("git-commit", f.args().With("webhook", true))
	}
}

// addBrokenRelease adds a deployment that fails, and the reactions of a CI job and of the operator.
func (a *area) addBrokenRelease(d *play.Draft, name string) {
	f := a.lastDraft(name)
	flaw := f.drawFlaw(d)
	if name != folderStack && d.Chance(0.5) {
		flaw = flawSettings
	}
	a.addRelease(d, a.withFlaw(f, flaw))
	if d.Chance(0.8) {
		d.AddStep(story.Step{Wait: d.Between(0, 3*time.Second), Action: "webhook-call", Args: story.NewArgs("stack", name)})
	}
	switch d.IntN(4) {
	case 0:
		d.Add("stack-rollback", story.NewArgs("stack", name))
	case 1, 2:
		a.addRelease(d, a.drawChange(d, name))
	}
}

// addMigration adds a deployment with a new migration, which may fail and may be rolled back.
func (a *area) addMigration(d *play.Draft, name string) {
	f := a.drawChange(d, name)
	if d.Chance(0.7) {
		f = a.withFlaw(f, flawMigration)
	}
	a.addRelease(d, f)
	if d.Chance(0.7) {
		d.Add("stack-rollback", story.NewArgs("stack", name))
	}
}

// addPushes adds pushes of new images to the stack's tag. Deployments that change no service come in between.
func (a *area) addPushes(d *play.Draft, name string) {
	for range 1 + d.IntN(2) {
		d.Add("stack-image-push", a.drawLatest(d, name).args().With("webhook", true))
		if f := a.lastDraft(name); d.Chance(0.8) {
			f.readme++
			a.addRelease(d, f)
		}
	}
}

func (a *area) addOverlap(d *play.Draft, name string) {
	d.Add("stack-deploy-twice", a.drawOverlapOf(d, name))
}

// addRollback adds a good deployment and its rollback.
func (a *area) addRollback(d *play.Draft, name string) {
	// The target of a rollback is only known after two good deployments in a row.
	if len(a.drafts[name]) > 1 || a.lastDraft(name).has(withCanary) {
		a.addRelease(d, a.drawChange(d, name))
	}
	a.addRebuiltRelease(d, a.drawChange(d, name))
	d.Add("stack-rollback", story.NewArgs("stack", name))
}

// addRebuiltRelease adds a deployment, and often a second one whose build results in the same image.
func (a *area) addRebuiltRelease(d *play.Draft, f file) {
	a.addRelease(d, f)
	if f.has(withBuild) && d.Chance(0.8) {
		f.readme++
		a.addRelease(d, f)
	}
}
