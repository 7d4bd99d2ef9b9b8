package volumeapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// dryRunTimeout limits how long a dry run waits for answers from the nodes.
const dryRunTimeout = 2 * time.Second

// Rehearse determines, for a dry run, which home nodes the volumes would get. It returns a view of the
// cluster state that includes these home nodes. The transaction is never committed.
func Rehearse(ctx context.Context, c *control.Control, tx *store.Tx) *store.View {
	survey := volumes.NewSurvey(&tx.View)
	for _, u := range survey.Volumes {
		u.Follow()
	}
	locateNow(ctx, c, survey)
	isNewPath := func(u *volumes.Use) bool { return u.State == api.VolumeLocating && u.Problem == "" }
	if slices.ContainsFunc(survey.Volumes, isNewPath) { // A volume has turned out to be bound to a host path.
		locateNow(ctx, c, survey)
	}
	next := tx.Next()
	for _, u := range survey.Volumes {
		// The volume's name cannot conflict with another volume, and a dry run can do without the volume, so
		// ignore errors.
		_ = u.Put(next)
	}
	return &next.View
}

// locateNow asks the nodes about the volumes that wait to be located.
func locateNow(ctx context.Context, c *control.Control, survey *volumes.Survey) {
	var unknown []string
	for _, u := range survey.Volumes {
		if u.State == api.VolumeLocating {
			unknown = append(append(unknown, u.InspectName()), survey.Locator.Related(u)...)
		}
	}
	if len(unknown) == 0 {
		return
	}
	slices.Sort(unknown)
	ctx, cancel := context.WithTimeout(ctx, dryRunTimeout)
	defer cancel()
	survey.LocateAll(c.Volumes.InspectVolumes(ctx, slices.Compact(unknown), false), c.Now())
}

// Describe explains, for a dry run, what will happen to each named volume and writable bind mount of a
// service. The view must come from Rehearse.
func Describe(v *store.View, s *api.Service, removed bool) (out []string) {
	for _, m := range namedMounts(s) {
		vol, _ := v.Volumes.One(store.ByName, m.Name)
		if vol != nil && vol.Type == api.DataHostPath && !removed {
			continue
		}
		text := describeMountOutcome(v, s, m, vol)
		if removed {
			if text = "stays where it is"; vol != nil && vol.Home != "" && !m.PerSlot {
				text = "stays on node " + control.NodeName(v, vol.Home)
			}
		}
		if line := "volume " + m.Source + ": " + text; !slices.Contains(out, line) {
			out = append(out, line)
		}
	}
	if !removed {
		out = append(out, describeHostPaths(v, s)...)
	}
	if binds := bindMounts(v, s); len(binds) > 0 && !removed && mayChangeNode(v, s) {
		for _, bind := range binds {
			out = append(out, bind+": each node has its own directory, so a task that moves leaves its data behind")
		}
	}
	return out
}

func describeMountOutcome(v *store.View, s *api.Service, m api.VolumeMount, vol *api.Volume) (text string) {
	settings, _ := api.ReadVolumeSettings(m.Labels)
	switch {
	case hostPath(m, vol) != "" && !m.ReadOnly && mayChangeNode(v, s):
		return "is " + hostPath(m, vol) + " on each node, so a task that moves leaves its data behind"
	case hostPath(m, vol) != "":
		return "is " + hostPath(m, vol) + " on each node"
	case m.Homeless != "":
		return "has no home node, because " + m.Homeless
	case settings.NoHome:
		return "each node has its own"
	case vol == nil && !orchestrator.RequestsHome(v, s, m):
		return "each node has its own volume, so a task that moves leaves its data behind; the label " + api.HomeLabel +
			"=true keeps the task on the node with its data"
	case m.PerSlot:
		text = "each slot has its own volume, and its task stays on the node of that volume"
	case vol == nil || vol.State == api.VolumeRemoving:
		text = "gets a home"
	case vol.State == api.VolumeShared:
		return "needs no home node, because its driver manages where the data is stored"
	case vol.Problem != "":
		return "tasks wait: " + vol.Problem
	case vol.Home == "" && vol.Backup != nil:
		text = "starts empty, because no node has its data; its backups are kept, and \"shoal volume restore\" restores one"
	case vol.Home == "":
		text = "is new, and the node of its first task becomes its home node"
	default:
		text = "is on node " + control.NodeName(v, vol.Home) + ", and tasks run there"
	}
	if vol != nil && !m.PerSlot {
		settings = vol.Settings()
	}
	if settings.HA {
		return text + fmt.Sprintf("; it is highly available: its data will be on %d nodes, replicated continuously, "+
			"and its writers stop without a quorum of managers", settings.Copies)
	}
	if settings.Copies > 1 {
		text += fmt.Sprintf("; its data will be on %d nodes, replicated every %s", settings.Copies, settings.CopyEvery)
	}
	return text
}
