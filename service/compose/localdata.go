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
	// Layout is set instead of Content if the volume gets no files.
	Layout projectdir.Layout
}

// answerComplete is stored in place of an answer if nothing about a path had to be asked. Content that appears later is then
// a new cause for a question. Without any answer, the stack may always have run without that content.
const answerComplete api.Answer = "complete"

// ask asks about a path, and applies the answer. Without an answer, the path stays as it is.
func (a *attacher) ask(p *projectPath, text string, choices ...api.Choice) error {
	a.answers[p.name] = ""
	if a.deployed.Ask == nil {
		a.warnAt(p, "%s", text)
		return nil
	}
	answer, err := a.deployed.Ask(api.Question{Kind: api.QuestionLocalContent, Subject: p.name, Text: text, Choices: choices})
	if err != nil {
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
	if len(a.users[p.name]) == 0 || p.kind == asHost || p.content == projectdir.File {
		return nil
	}
	isVolume := was == asVolume || a.hasVolume(p)
	isNew := p.kind == asVolume && !isVolume || p.kind == asFiles && was != asFiles && !a.recallAfterDown(p)
	if isNew {
		a.answers[p.name] = answerComplete
	}
	switch {
	case !p.hasEntries():
		return nil
	case p.kind == asVolume && isVolume:
		return a.decideExistingVolume(p)
	case p.copies:
		return a.planCopy(p)
	case p.chosen:
		return nil
	case p.kind == asVolume:
		return a.decideNewVolume(p)
	case a.answers[p.name] == answerComplete:
		return a.decideFiles(p, was)
	}
	return nil
}

// recallAfterDown reports whether a service had a path as project files until "down", and restores the answer about it.
func (a *attacher) recallAfterDown(p *projectPath) bool {
	for _, spec := range a.deployed.Down {
		if a.mountedBy(spec)[p.name] == asFiles {
			a.answers[p.name] = api.PathAnswers(spec.Labels)[p.name]
			return true
		}
	}
	return false
}

func (a *attacher) decideNewVolume(p *projectPath) error {
	if _, hasFiles := a.layoutOf(p); !hasFiles {
		return nil
	}
	skip := api.Choice{Answer: api.AnswerSkip, Text: "Start with an empty volume"}
	if p.content == projectdir.Unreadable {
		text := fmt.Sprintf("you may not read %s, so its volume would start without the local content: to copy the content, add %s, "+
			"and run the command as a user who can read it, for example with sudo; to start empty, add %s", p.name, p.choice(asCopy), p.choice(asVolume))
		return a.ask(p, text, skip)
	}
	text := fmt.Sprintf("%s has local content, but its volume %s would start empty: %s; to start empty, add %s",
		p.name, p.volume, a.remedies(p, a.copyChoice(p)), p.choice(asVolume))
	return a.ask(p, text, slices.Concat(a.copyChoice(p), a.filesChoice(p), []api.Choice{skip})...)
}

// decideExistingVolume handles local content of a path that is already a volume, which may have newer data.
func (a *attacher) decideExistingVolume(p *projectPath) error {
	answer := a.answers[p.name]
	isOpen := answer == "" || answer == answerComplete
	if _, hasFiles := a.layoutOf(p); !hasFiles {
		return nil
	}
	keep := api.Choice{Answer: api.AnswerYes, Text: "Keep the volume as it is"}
	switch {
	case p.copies && answer != api.AnswerCopy:
		text := fmt.Sprintf(`%s cannot be copied, because its volume already exists: to replace the volume, run "shoal down -p %s" and `+
			`"shoal volume rm %s"; to keep it, write %s`, p.name, a.stack, p.volume, p.choice(asVolume))
		return a.askIfNew(p, text, keep)
	case p.chosen || p.content == projectdir.Unreadable || !isOpen && p.written:
		return nil
	}
	isEmpty := a.deployed.IsEmpty != nil && a.deployed.IsEmpty(p.volume)
	state := "may hold data"
	if isEmpty {
		state = "is empty"
	}
	text := fmt.Sprintf("%s has files now, but stays the volume %s, which %s: add %s to send the files instead, or %s to keep the volume",
		p.name, p.volume, state, p.choice(asFiles), p.choice(asVolume))
	switch {
	case isEmpty && !p.written && len(a.filesChoice(p)) > 0:
		a.setKind(p, asFiles) // No container could ever fill the volume.
		a.answers[p.name] = answerComplete
	case !p.written && a.wasWritten(p):
		return a.ask(p, text, append(a.filesChoice(p), keep)...)
	case isOpen && (isEmpty || p.defaultKind() == asFiles):
		return a.askIfNew(p, text, append(a.filesChoice(p), keep)...)
	}
	return nil
}

// askIfNew asks about content that an earlier deployment did not have. It only warns if the stack may already run without it.
func (a *attacher) askIfNew(p *projectPath, text string, choices ...api.Choice) error {
	if a.answers[p.name] == answerComplete {
		return a.ask(p, text, choices...)
	}
	a.warnAt(p, "%s", text)
	return nil
}

// decideFiles asks about project files that git ignores or does not track. was is the path's kind in the cluster.
func (a *attacher) decideFiles(p *projectPath, was pathKind) error {
	var copyChoice []api.Choice
	if was != asFiles { // Otherwise, the copy would replace what containers have written.
		copyChoice = a.copyChoice(p)
	}
	options, _ := a.packOptions(p)
	listed, err := a.projectDir().List(p.local, options)
	switch {
	case errors.Is(err, projectdir.ErrTooLarge) && a.deployed.Interactive && len(copyChoice) > 0:
		return a.ask(p, fmt.Sprintf("%s cannot be sent as project files, because it is %v", p.name, err), copyChoice...)
	case err != nil:
		return nil // pack reports the error.
	case len(listed.Ignored) > 0:
		text := fmt.Sprintf("%s would be sent without what git ignores (%s): if containers need that content, %s; to leave it out, add %s",
			p.name, somePaths(listed.Ignored), a.remedies(p, copyChoice), p.choice(asSource))
		skip := api.Choice{Answer: api.AnswerSkip, Text: "Send project files without what git ignores, as for source code"}
		return a.ask(p, text, slices.Concat([]api.Choice{skip}, a.filesChoice(p), copyChoice)...)
	case len(listed.Untracked) == 0 || len(a.copyChoice(p)) == 0:
		return nil
	}
	// If the files are a database, a later deployment with other local files would mix two states of the database.
	forData := "move them out of " + p.name
	if len(copyChoice) > 0 {
		forData = "add " + p.choice(asCopy) + " to copy them into a new volume"
	}
	text := fmt.Sprintf("%s has files that are not in git (%s), which each deployment would replace or remove on the nodes: "+
		"if they are data, %s; to send them as project files, add %s", p.name, somePaths(listed.Untracked), forData, p.choice(asSource))
	send := api.Choice{Answer: api.AnswerYes, Text: "Send project files, as for source code and configuration"}
	return a.ask(p, text, append([]api.Choice{send}, copyChoice...)...)
}

// remedies says how the Compose file can get the whole content of a path to the containers.
func (a *attacher) remedies(p *projectPath, copyChoice []api.Choice) string {
	files := p.choice(asFiles) + " to send all of it with each deployment, as for build output"
	if len(copyChoice) == 0 {
		return "add " + files
	}
	return "add " + p.choice(asCopy) + " if it is data, to copy it once into a new volume, or " + files
}

// copyChoice returns the choice to copy a path into its volume, if that is possible.
func (a *attacher) copyChoice(p *projectPath) []api.Choice {
	if !p.written || !a.getsHome(p) {
		return nil
	}
	text := "Copy the content into a volume, once: for databases and uploads. Stop the local containers first"
	return []api.Choice{{Answer: api.AnswerCopy, Text: text}}
}

// filesChoice returns the choice to send all of a path as project files, if that is possible.
func (a *attacher) filesChoice(p *projectPath) []api.Choice {
	options, _ := a.packOptions(p)
	options.WithIgnored = true
	if _, err := a.projectDir().List(p.local, options); err != nil {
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
