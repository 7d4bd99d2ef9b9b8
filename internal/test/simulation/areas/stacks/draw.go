package stacks

import (
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

// drawStack returns a stack that earlier steps have deployed and that a filter accepts. A nil filter accepts all.
func (a *area) drawStack(d *play.Draft, accept func(name string) bool) (string, bool) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(a.drafts)), func(name string) bool { return accept != nil && !accept(name) })
	if len(names) == 0 {
		return "", false
	}
	return play.OneOf(d, names...), true
}

// lastDraft returns the newest file of a stack, which must have one.
func (a *area) lastDraft(name string) file { return a.drafts[name][len(a.drafts[name])-1] }

// drawFile returns the next file of a stack, and records it.
func (a *area) drawFile(d *play.Draft, name string) file {
	var f file
	if len(a.drafts[name]) == 0 {
		f = a.drawFirstFile(d, name)
	} else {
		f = a.drawNextFile(d, name)
	}
	if len(a.drafts[name]) > 0 && f.has(withLatest) && d.Chance(0.4) { // CI pushes an image between two changes of the files.
		d.Add("stack-image-push", a.drawLatest(d, name).args().With("webhook", true))
	}
	a.recordDraft(d, f)
	return f
}

// recordDraft makes a file the newest of its stack, and tells the other areas about its services.
func (a *area) recordDraft(d *play.Draft, f file) {
	name := f.stack
	a.drafts[name] = append(a.drafts[name], f)
	d.Forget(func(s play.Service) bool { return s.Stack == name })
	for _, key := range f.serviceKeys() {
		s := play.Service{Name: name + "_" + key, Stack: name, Job: key == "migrate"}
		if key == "db" {
			s.Volume = name + "_data"
		}
		if key != "next" { // A canary exists only for a short time.
			d.Services = append(d.Services, s)
		}
	}
}

func (a *area) newVersion() int {
	a.lastVersion++
	return a.lastVersion
}

func (a *area) drawFirstFile(d *play.Draft, name string) file {
	f := file{stack: name, version: version{code: a.newVersion(), settings: 1}, replicas: play.OneOf(d, 1, 1, 2)}
	if name == folderStack {
		f.parts = withBuild
		return f
	}
	chosen := []string{play.OneOf(d, "", "", withBuild, withBuild, withLatest), play.OneOf(d, "", withJob, withBefore)}
	if name == gitStack && d.Chance(0.4) {
		chosen[0] = withLatest
	}
	for _, part := range []string{withWorker, withDB, withSecret, withConfig, withRoute, withRollback, withStartFirst} {
		// A migration concerns all services with the same code, and a tag that moves may get a broken image.
		goesWithOthers := part == withWorker && chosen[1] != "" && d.Chance(0.7) || part == withRollback && chosen[0] == withLatest
		if goesWithOthers || d.Chance(0.3) {
			chosen = append(chosen, part)
		}
	}
	switch {
	case chosen[0] == withLatest && d.Chance(0.3):
		chosen = append(chosen, withFollow)
	case chosen[0] != withLatest && d.Chance(0.3):
		chosen = append(chosen, withCanary)
	}
	f.parts = joinParts(chosen)
	return f
}

// drawNextFile changes the last file of a stack as a developer would.
func (a *area) drawNextFile(d *play.Draft, name string) file {
	f := a.lastDraft(name)
	if d.Chance(0.1) {
		return play.OneOf(d, a.drafts[name]...) // The same file again, or a revert.
	}
	if f.flaw == "" && (f.has(withBuild) && d.Chance(0.2) || f.has(withLatest) && d.Chance(0.5)) {
		f.readme++
		return f
	}
	if d.Chance(0.35) {
		f = a.drawChange(d, name)
		return a.withFlaw(f, f.drawFlaw(d))
	}
	return a.drawChange(d, name)
}

// drawChange returns a successor of a stack's last file that has no flaw.
func (a *area) drawChange(d *play.Draft, name string) file {
	f := a.lastDraft(name)
	if f.has(withCanary) {
		f = f.toggle(withCanary)
	}
	if !f.has(withLatest) && (f.flaw != "" || d.Chance(0.8)) {
		f.code = a.newVersion()
	}
	if f.has(withLatest) || d.Chance(0.35) {
		f.settings = a.newVersion()
	}
	if d.Chance(0.2) {
		f.replicas = 1 + d.IntN(3)
	}
	if name != folderStack && d.Chance(0.35) {
		f = f.toggle(play.OneOf(d, withWorker, withWorker, withDB, withSecret, withConfig, withRoute, withRollback, withStartFirst, withCanary))
	}
	f.flaw = ""
	if f.has(withCanary) && f.has(withLatest) {
		f = f.toggle(withCanary)
	}
	return f
}

// withFlaw returns a new version of a file that has a flaw, and no canary.
func (a *area) withFlaw(f file, flaw string) file {
	if flaw == flawSettings {
		f.settings = a.newVersion()
	} else {
		f.code = a.newVersion()
	}
	if f.has(withCanary) {
		f = f.toggle(withCanary)
	}
	f.flaw = flaw
	return f
}

func (f file) drawFlaw(d *play.Draft) string {
	var flaws []string
	if f.stack != folderStack {
		flaws = append(flaws, play.OneOf(d, flawSyntax, flawSecret, flawLabel), flawSettings)
	}
	if !f.has(withLatest) {
		flaws = append(flaws, flawCrash, flawMissing)
	}
	if f.has(withBuild) {
		flaws = append(flaws, flawBuild)
	}
	if f.migrates() {
		flaws = append(flaws, flawMigration, flawMigration, flawMigration)
	}
	return play.OneOf(d, flaws...)
}

// toggle returns the file with a part added or removed.
func (f file) toggle(part string) file {
	parts := strings.Split(f.parts, ",")
	if i := slices.Index(parts, part); i >= 0 {
		parts[i] = ""
	} else {
		parts = append(parts, part)
	}
	f.parts = joinParts(parts)
	return f
}

func joinParts(parts []string) string {
	slices.Sort(parts)
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ",")
}
