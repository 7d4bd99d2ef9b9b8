package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/service/control"
)

// maxParallelism limits the workers in a batch.
const maxParallelism = 50

func upgrade(ctx context.Context, c *control.Control, request api.UpgradeRequest) (api.MaintenancePlan, error) {
	target, err := release.ParseVersion(request.Version)
	if err != nil {
		return api.MaintenancePlan{}, control.Invalid("%v", err)
	}
	if request.Parallelism < 0 || request.Parallelism > maxParallelism {
		return api.MaintenancePlan{}, control.Invalid("--parallelism %d: must be from 1 to %d", request.Parallelism, maxParallelism)
	}
	p, err := propose(ctx, c, api.MaintenanceUpgrade, nil, request.MaintenanceOptions)
	if err != nil {
		return api.MaintenancePlan{}, err
	}
	targetVersion := api.NewClusterVersion(target.Major, target.Minor)
	if err := p.checkManagers(targetVersion); err != nil {
		return api.MaintenancePlan{}, err
	}
	p.run.Version = target.String()
	p.run.ClusterVersion = min(p.view.ClusterVersion(), targetVersion)
	// A daemon restarts in seconds, and returns to its old binary without a leader's help.
	p.run.AllowManagerOutage = true
	workers := p.view.Nodes.Len() - len(p.reachable)
	p.run.Parallelism = cmp.Or(request.Parallelism, min(max(1, workers/10), maxParallelism))
	for _, n := range p.candidates {
		p.addUpgrade(n, target, request)
	}
	return p.start(ctx, c)
}

// checkManagers returns an error if the run would take a manager back to a version that cannot handle the cluster's state.
func (p *proposal) checkManagers(target api.ClusterVersion) error {
	if !slices.ContainsFunc(p.candidates, func(n *api.Node) bool { return p.isManager(n.ID) }) {
		return nil
	}
	return control.CheckManagerVersion(p.view, target, "leave the managers out with --skip, or restore a backup from before their upgrade")
}

func (p *proposal) addUpgrade(n *api.Node, target release.Version, request api.UpgradeRequest) {
	installed := p.hosts[n.ID].Installation
	current, _ := release.ParseVersion(p.hosts[n.ID].Version) // A build without a number counts as the oldest.
	platform, err := release.PlatformOf("linux", installed.Arch)
	if err != nil {
		p.refuse(n, err.Error())
		return
	}
	file := release.FileName(target.String(), platform, release.Kind(installed.Kind))
	checksum := request.Checksums[file]
	isStaged := installed.Staged.SHA256 == checksum && installed.Staged.Version == target.String()
	switch {
	case current == target:
		p.skip(n, "it already runs "+target.String())
	case request.DataFormat < installed.DataFormat:
		p.refuse(n, fmt.Sprintf("its data has format %d, and release %s reads only formats up to %d",
			installed.DataFormat, target, request.DataFormat))
	case release.IsTooOld(request.Version):
		p.refuse(n, fmt.Sprintf("release %s cannot share a swarm with this version; go back to %s first", target, release.OldestPeer))
	case target.Compare(current) < 0 && !request.AllowDowngrade:
		p.refuse(n, fmt.Sprintf("it runs %s, which is newer than %s; to go back, add --allow-downgrade", current, target))
	case checksum == "":
		p.refuse(n, fmt.Sprintf("its architecture (%s) and installation need %s, but the release has %s",
			platform, file, cmp.Or(strings.Join(slices.Sorted(maps.Keys(request.Checksums)), ", "), "no files")))
	case !isStaged && !request.DryRun:
		p.refuse(n, "it has not received "+file)
	default:
		if request.DataFormat > installed.MaxDataFormat {
			p.warn(`the release has a newer data format: a node that has converted its data cannot return to its old version; ` +
				`run "shoal backup save FILE" first`)
		}
		p.add(n, api.PlannedNode{File: file, Staged: isStaged}, checksum)
	}
}
