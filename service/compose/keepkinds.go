package compose

import (
	"errors"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// decideKinds makes each path stay what it is in the cluster, and asks about local content that would be left out.
func (a *attacher) decideKinds(had map[string]pathKind) (wrong error) {
	names := slices.Sorted(maps.Keys(a.paths))
	for _, name := range names {
		wrong = errors.Join(wrong, a.keepKind(a.paths[name], had[name]))
	}
	if wrong != nil {
		return wrong
	}
	// Inner paths come first, because their kinds decide what an outer path contains.
	for _, name := range slices.Backward(names) {
		if err := a.decideContent(a.paths[name], had[name]); err != nil {
			return err
		}
	}
	if len(a.kept) > 0 {
		if err := a.convertAgain(a.kept); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a.users)) {
		a.planLayout(a.paths[name], had[name])
	}
	return nil
}

// recall returns the kinds that the paths have in the cluster, and reads the user's earlier answers. The services tell
// them, or else the data that removed services have left.
func (a *attacher) recall() map[string]pathKind {
	had := map[string]pathKind{}
	for _, spec := range a.deployed.Services {
		maps.Copy(a.answers, api.PathAnswers(spec.Labels))
		for name, kind := range a.mountedBy(spec) {
			if had[name] != asVolume {
				had[name] = kind
			}
		}
	}
	for name, p := range a.paths {
		if had[name] != "" {
			continue
		}
		if a.hasVolume(p) {
			had[name] = asVolume
		}
		// If the path has been both, the later kind counts.
		for _, data := range a.deployed.Data {
			switch {
			case data.Type == api.DataProjectFiles && data.Labels[api.ProjectPathLabel] == name:
				had[name] = asFiles
			case data.Type == api.DataVolume && data.Name == p.volume:
				had[name] = asVolume
			default:
				continue
			}
			for _, m := range data.LastMounts {
				a.answers[name] = m.Answer
			}
		}
	}
	return had
}

func (a *attacher) hasVolume(p *projectPath) bool {
	return p.content != projectdir.File && a.deployed.HasVolume != nil && a.deployed.HasVolume(p.volume)
}

// wasWritten reports whether a deployed service mounts a path with write access.
func (a *attacher) wasWritten(p *projectPath) bool {
	writesVolume := func(m mount.Mount) bool { return dataPath(m) == p.name && !m.ReadOnly }
	writesFiles := func(m api.ProjectMount) bool { return m.Source == p.name && !m.Unwritten }
	return slices.ContainsFunc(a.deployed.Services, func(spec swarm.ServiceSpec) bool {
		return slices.ContainsFunc(copied(spec.TaskTemplate.ContainerSpec).Mounts, writesVolume) ||
			slices.ContainsFunc(api.ProjectMounts(spec.Labels), writesFiles)
	})
}

// setKind changes the kind of a path. convertAgain then updates the services.
func (a *attacher) setKind(p *projectPath, kind pathKind) {
	p.kind = kind
	a.kept[p.name] = kind
}

// keepKind makes a path stay a volume or project files if the cluster has it as such.
func (a *attacher) keepKind(p *projectPath, was pathKind) error {
	switch {
	case was == "" || was == p.kind:
	case was == asHost:
		return a.checkLeavingHost(p)
	case was == asVolume && (p.chosen || p.content == projectdir.File):
		a.warnAt(p, "%s is no longer a volume: the volume %s keeps its data, but is not mounted", p.name, p.volume)
	case p.chosen:
		a.warnAt(p, "%s is no longer sent as project files: what containers wrote to it stays on the nodes, but is not mounted", p.name)
	default:
		a.setKind(p, was)
		// An ignored directory that was sent while it was read-only must not arrive empty when it becomes writable.
		isOpen := a.answers[p.name] == "" || a.answers[p.name] == answerComplete
		if was == asFiles && p.content == projectdir.Ignored && !a.wasWritten(p) && isOpen {
			a.answers[p.name] = api.AnswerFiles
		}
	}
	return nil
}

// checkLeavingHost handles a path that the stack has mounted from the nodes' disks so far. The local directory says
// nothing about the directory on the nodes.
func (a *attacher) checkLeavingHost(p *projectPath) error {
	switch {
	case p.chosen:
	case a.hasVolume(p):
		return a.checker.errorAt(p.where, "the stack now mounts %s from the nodes' disks, but the volume %s still has the earlier data "+
			"of %s: add %s to keep the directory, or %s to mount that volume again, without what was written to the directory",
			p.local, p.volume, p.name, p.choice(asHost), p.choice(asVolume))
	case p.kind == asVolume:
		return a.checker.errorAt(p.where, "the stack now mounts %s from the nodes' disks, and a volume would start without that data: "+
			"add %s to keep the directory, or %s to start with an empty volume", p.local, p.choice(asHost), p.choice(asVolume))
	case p.written:
		a.warnAt(p, "%s is now sent as project files: what containers wrote to %s on the nodes stays there, but is not mounted; "+
			"add %s to keep mounting it", p.name, p.local, p.choice(asHost))
	}
	return nil
}
