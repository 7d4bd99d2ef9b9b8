package compose

import (
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// Users prepare a directory for an image that does not run as root with mkdir, chown and chmod. This file gives the result to
// the volume that replaces the directory.

// layoutOf returns the layout for the volume of a path, or nil, and whether the directory has files.
func (a *attacher) layoutOf(p *projectPath) (_ projectdir.Layout, hasFiles bool) {
	if p.content == projectdir.Missing || p.content == projectdir.File || p.content == projectdir.Special {
		return nil, false
	}
	var users []int
	for _, s := range a.out.Services {
		user, _, _ := strings.Cut(s.Spec.TaskTemplate.ContainerSpec.User, ":")
		if id, err := strconv.Atoi(user); err == nil && slices.Contains(a.users[p.name], s.Spec.Name) {
			users = append(users, id)
		}
	}
	options, _ := a.packOptions(p)
	layout, hasFiles := a.projectDir().Layout(p.local, users, options.Without)
	if !p.written || !a.getsHome(p) {
		return nil, hasFiles
	}
	return layout, hasFiles
}

// planLayout gives a volume the layout of its directory if the volume is new. It also turns off the engine's copy from the
// image, which would replace the owner and mode of a volume that is empty. Deployed services keep that setting, so that
// other checkouts replace no task.
func (a *attacher) planLayout(p *projectPath, was pathKind) {
	if p.kind != asVolume || a.answers[p.name] == api.AnswerCopy {
		return
	}
	deployed := volumeMountsOf(p, a.deployed.Services...)
	noCopy := len(deployed) > 0 && !slices.ContainsFunc(deployed, func(m mount.Mount) bool { return !m.VolumeOptions.NoCopy })
	if len(deployed) == 0 {
		layout, _ := a.layoutOf(p)
		noCopy = len(layout) == 1
		if layout != nil && was != asVolume && !a.hasVolume(p) {
			a.out.Copies = append(a.out.Copies, LocalCopy{Path: p.name, Layout: layout})
		}
	}
	for _, s := range a.out.Services {
		for _, m := range volumeMountsOf(p, s.Spec) {
			m.VolumeOptions.NoCopy = m.VolumeOptions.NoCopy || noCopy
		}
	}
}

func volumeMountsOf(p *projectPath, specs ...swarm.ServiceSpec) (mounts []mount.Mount) {
	for _, spec := range specs {
		for _, m := range copied(spec.TaskTemplate.ContainerSpec).Mounts {
			if dataPath(m) == p.name {
				mounts = append(mounts, m)
			}
		}
	}
	return mounts
}
