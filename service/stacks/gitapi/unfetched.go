package gitapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxPathList is the maximum size of a list of paths in a deployment's record.
const maxPathList = 16 << 10

// setUnfetched tells the deployment which submodules and Git LFS files the commit's directory does not have. live is the
// stack's last successful deployment, or nil.
//
// A stack keeps deploying without a tolerated path until that path has been fetched once.
func (d *deployment) setUnfetched(unfetched []api.GitUnfetched, live *api.GitDeployment) {
	var before []string
	if live != nil {
		before = strings.Split(live.Tolerated, "\n")
	}
	toleratesAll := live != nil && live.Tolerated == api.AllGitPaths
	var paths, tolerated []string
	for _, u := range unfetched {
		u.Tolerated = toleratesAll || slices.Contains(before, u.Path)
		paths = append(paths, u.Path)
		if u.Tolerated {
			tolerated = append(tolerated, u.Path)
		}
		d.job.Unfetched = append(d.job.Unfetched, u)
	}
	d.record.Unfetched, d.record.Tolerated = strings.Join(paths, "\n"), strings.Join(tolerated, "\n")
	if list := d.record.Unfetched; len(list) > maxPathList {
		d.record.Unfetched = list[:strings.LastIndexByte(list[:maxPathList], '\n')+1] + "..."
	}
	if len(d.record.Tolerated) > maxPathList {
		d.record.Tolerated = api.AllGitPaths
	}
}

// maxWarnings is how many unfetched paths a deployment's output names. More would push the rest out of the output.
const maxWarnings = 10

// warnOfUnfetched writes what could not be fetched, and why, to the deployment's output.
func (d *deployment) warnOfUnfetched() {
	all := d.job.Unfetched
	for _, u := range all[:min(len(all), maxWarnings)] {
		fmt.Fprintf(&d.out, "Warning: the %s %q could not be fetched: %s\n", u.Kind, u.Path, u.Reason)
	}
	if more := len(all) - maxWarnings; more > 0 {
		fmt.Fprintf(&d.out, "Warning: %d more submodules or Git LFS files could not be fetched\n", more)
	}
}
