package compose

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// Under Docker Compose, a container sees everything in a mounted directory. Neither names nor git tell whether the content
// is a database, build output or clutter, so the user decides before any of it is left out.

// LocalCopy is a local directory whose content must be copied into its new volume before services mount the volume.
type LocalCopy struct {
	Path    string // Path is the name in the project, such as ./data.
	Content projectdir.Snapshot
}

// ask asks about a path, and applies the answer. Without an answer, the path stays as it is.
func (a *attacher) ask(p *projectPath, text string, choices ...api.Choice) error {
	if a.deployed.Ask == nil {
		a.warnAt(p, "%s", text)
		return nil
	}
	answer, err := a.deployed.Ask(api.Question{Kind: api.QuestionLocalContent, Subject: p.name, Text: text, Choices: choices})
	if err != nil || answer == "" {
		return err
	}
	a.answers[p.name] = answer
	switch answer {
	case api.AnswerFiles:
		a.setKind(p, asFiles)
	case api.AnswerCopy:
		a.setKind(p, asVolume)
		return a.planCopy(p)
	}
	return nil
}

// decideContent asks about a path whose local content would not reach the containers. was is its kind in the cluster.
func (a *attacher) decideContent(p *projectPath, was pathKind) error {
	switch {
	case !p.hasEntries() || len(a.users[p.name]) == 0 || p.kind == asHost:
		return nil
	case p.kind == asVolume && (was == asVolume || a.hasVolume(p)):
		return a.decideExistingVolume(p)
	case p.copies:
		return a.planCopy(p)
	case p.kind == asVolume:
		return a.decideNewVolume(p)
	case was == asFiles || p.chosen:
		return nil
	}
	return a.decideNewFiles(p)
}

func (a *attacher) decideNewVolume(p *projectPath) error {
	skip := api.Choice{Answer: api.AnswerSkip, Text: "Start with an empty volume"}
	if p.content != projectdir.Unreadable {
		text := fmt.Sprintf("%s has local content, but its volume %s starts empty: %s", p.name, p.volume, a.remedies(p))
		return a.ask(p, text, slices.Concat(a.copyChoice(p), a.filesChoice(p), []api.Choice{skip})...)
	}
	text := fmt.Sprintf("you may not read %s, so its volume starts without the local content: to copy the content, add %s, "+
		"and run the command as a user who can read it, for example with sudo", p.name, p.choice(asCopy))
	if p.written && !p.chosen && !a.projectDir().Ignores(p.local) && !a.deployed.Interactive {
		return a.checker.errorAt(p.where, "%s; to start empty, add %s", text, p.choice(asVolume))
	}
	return a.ask(p, text, skip)
}

// decideExistingVolume handles local content of a path that is already a volume, which may have newer data.
func (a *attacher) decideExistingVolume(p *projectPath) error {
	isAnswered := a.answers[p.name] != ""
	keep := api.Choice{Answer: api.AnswerSkip, Text: "Keep the volume as it is"}
	switch {
	case p.copies && a.answers[p.name] != api.AnswerCopy:
		a.warnAt(p, `%s is not copied, because its volume already exists: to replace the volume, run "shoal down -p %s" and `+
			`"shoal volume rm %s"; to keep it, write %s`, p.name, a.stack, p.volume, p.choice(asVolume))
		return nil
	case p.chosen || p.content == projectdir.Unreadable || isAnswered && p.written:
		return nil
	}
	isEmpty := a.deployed.IsEmpty != nil && a.deployed.IsEmpty(p.volume)
	state := "may hold data"
	if isEmpty {
		state = "is empty"
	}
	text := fmt.Sprintf("%s has files now, but stays the volume %s, which %s: add %s to send the files instead",
		p.name, p.volume, state, p.choice(asFiles))
	becomesReadOnly := !p.written && a.wasWritten(p)
	switch {
	case isEmpty && !p.written && len(a.filesChoice(p)) > 0:
		a.setKind(p, asFiles) // No container could ever fill the volume.
	case becomesReadOnly || isEmpty && !isAnswered:
		return a.ask(p, text, append(a.filesChoice(p), keep)...)
	case p.defaultKind() == asFiles && !isAnswered:
		a.warnAt(p, "%s", text)
	}
	return nil
}

func (a *attacher) decideNewFiles(p *projectPath) error {
	options, _ := a.packOptions(p)
	listed, err := a.projectDir().List(p.local, options)
	switch {
	case errors.Is(err, projectdir.ErrTooLarge) && a.deployed.Interactive && len(a.copyChoice(p)) > 0:
		return a.ask(p, fmt.Sprintf("%s cannot be sent as project files, because it is %v", p.name, err), a.copyChoice(p)...)
	case err != nil:
		return nil // pack reports the error.
	case len(listed.Ignored) == 0:
		return a.decideUntracked(p, listed.Untracked)
	}
	text := fmt.Sprintf("%s is sent without what git ignores (%s): if containers need that content, %s",
		p.name, somePaths(listed.Ignored), a.remedies(p))
	skip := api.Choice{Answer: api.AnswerSkip, Text: "Send project files without what git ignores, as for source code"}
	return a.ask(p, text, slices.Concat([]api.Choice{skip}, a.filesChoice(p), a.copyChoice(p))...)
}

// decideUntracked asks about a writable directory whose content only this checkout has. If that is a database, a later
// deployment with other local files would mix two states of the database.
func (a *attacher) decideUntracked(p *projectPath, untracked []string) error {
	if len(untracked) == 0 || len(a.copyChoice(p)) == 0 {
		return nil
	}
	text := fmt.Sprintf("%s is sent as project files, but has files that are not in git (%s). If they change or are missing locally, "+
		"the next deployment replaces or removes those that no container has changed, which corrupts a database. If they are data, add %s",
		p.name, somePaths(untracked), p.choice(asCopy))
	send := api.Choice{Answer: api.AnswerYes, Text: "Send project files, as for source code and configuration"}
	return a.ask(p, text, append([]api.Choice{send}, a.copyChoice(p)...)...)
}

// remedies says how the Compose file can get the whole content of a path to the containers.
func (a *attacher) remedies(p *projectPath) string {
	files := p.choice(asFiles) + " to send all of it as project files"
	if len(a.copyChoice(p)) == 0 {
		return "add " + files
	}
	return "add " + p.choice(asCopy) + " to copy it into a new volume, or " + files
}

// copyChoice returns the choice to copy a path into its volume, if that is possible.
func (a *attacher) copyChoice(p *projectPath) []api.Choice {
	if !p.written && !p.chosen || !a.getsHome(p) {
		return nil
	}
	text := "Copy the content into a volume, once: for databases and uploads. Stop the local containers first"
	return []api.Choice{{Answer: api.AnswerCopy, Text: text}}
}

// filesChoice returns the choice to send all of a path as project files, if that is possible.
func (a *attacher) filesChoice(p *projectPath) []api.Choice {
	options, _ := a.packOptions(p)
	options.WithIgnored = true
	if _, err := a.projectDir().List(p.local, options); err != nil || p.chosen {
		return nil
	}
	return []api.Choice{{Answer: api.AnswerFiles, Text: "Send all of it as project files, with each deployment: for build output"}}
}

// getsHome reports whether the volume of a path is on a single node.
func (a *attacher) getsHome(p *projectPath) bool {
	settings, _ := api.ReadVolumeSettings(p.labels) // The cluster reports invalid labels.
	return !settings.NoHome && !slices.ContainsFunc(a.out.Services, func(s Service) bool {
		optsOut := slices.ContainsFunc(p.targets, func(target string) bool { return api.HasNoHome(s.Spec.Labels, target) })
		return slices.Contains(a.users[p.name], s.Spec.Name) && (api.Global(s.Spec.Mode) || optsOut)
	})
}

func (a *attacher) planCopy(p *projectPath) error {
	if !a.getsHome(p) {
		return a.checker.errorAt(p.where, "%s cannot be copied, because each node has its own volume: use %s", p.name, p.choice(asFiles))
	}
	content, err := a.projectDir().Snapshot(p.local)
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w: run the command as a user who can read it, for example with sudo", err)
	}
	if err != nil {
		return a.checker.errorAt(p.where, "%s cannot be copied: %v", p.name, err)
	}
	a.answers[p.name] = api.AnswerCopy
	a.out.Copies = append(a.out.Copies, LocalCopy{Path: p.name, Content: content})
	return nil
}

// storeAnswers writes the answers into the labels of the services, where every checkout of the project finds them.
func (a *attacher) storeAnswers() {
	for _, s := range a.out.Services {
		own := map[string]api.Answer{}
		for name, answer := range a.answers {
			if answer != "" && slices.Contains(a.users[name], s.Spec.Name) {
				own[name] = answer
			}
		}
		if len(own) > 0 {
			value, _ := json.Marshal(own) // A map of strings can always be encoded.
			s.Spec.Labels[api.PathAnswersLabel] = string(value)
		}
	}
}
