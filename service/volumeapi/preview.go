package volumeapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/volumes"
)

// previewTimeout bounds how long a preview waits for the nodes.
const previewTimeout = 2 * time.Second

// Rehearse finds the homes that volumes would get in a transaction that is never committed, and returns
// the state with them.
func Rehearse(ctx context.Context, c *control.Control, tx *store.Tx) *store.View {
	survey := volumes.NewSurvey(&tx.View)
	var unknown []string
	for _, u := range survey.Volumes {
		if u.Follow(); u.State == api.VolumeLocating {
			unknown = append(unknown, u.Name)
		}
	}
	var answers api.VolumeAnswers
	if len(unknown) > 0 {
		ctx, cancel := context.WithTimeout(ctx, previewTimeout)
		defer cancel()
		answers = c.Volumes.InspectVolumes(ctx, unknown, false)
	}
	next := tx.Next()
	for _, u := range survey.Volumes {
		if u.State == api.VolumeLocating {
			survey.Locate(u, answers.Of(u.Name), c.Now())
		}
		_ = u.Put(next) // its name is its own, and a preview can do without it
	}
	return &next.View
}

// Describe says what becomes of each named volume and writable bind mount of a service, in a state from Rehearse.
func Describe(v *store.View, s *api.Service, removed bool) (out []string) {
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		vol, _ := v.Volumes.One(store.ByName, m.Name)
		text := fate(v, s, m, vol)
		if removed {
			if text = "stays where it is"; vol != nil && vol.Home != "" && !m.PerSlot {
				text = "stays on node " + control.NodeName(v, vol.Home)
			}
		}
		if line := "volume " + m.Source + ": " + text; !slices.Contains(out, line) {
			out = append(out, line)
		}
	}
	if binds := bindMounts(s); len(binds) > 0 && !removed && mayChangeNode(v, s) {
		for _, bind := range binds {
			out = append(out, bind+": each node has its own, so a task that moves leaves its data behind")
		}
	}
	return out
}

func fate(v *store.View, s *api.Service, m api.VolumeMount, vol *api.Volume) (text string) {
	settings, _ := api.ReadVolumeSettings(m.Labels)
	switch {
	case hostPath(m, vol) != "" && !m.ReadOnly && mayChangeNode(v, s):
		return "is " + hostPath(m, vol) + " on each node, so a task that moves leaves its data behind"
	case hostPath(m, vol) != "":
		return "is " + hostPath(m, vol) + " on each node"
	case m.Homeless != "":
		return "has no home, as " + m.Homeless
	case settings.NoHome:
		return "each node has its own"
	case vol == nil && !slices.Contains(s.Homes, m.Source):
		return "each node has its own, so a task that moves leaves its data behind; the label " + api.HomeLabel + "=true keeps them together"
	case m.PerSlot:
		text = "each slot has its own, and its task stays with it"
	case vol == nil || vol.State == api.VolumeRemoving:
		text = "gets a home"
	case vol.State == api.VolumeShared:
		return "needs no home, as its driver says where its data is"
	case vol.Problem != "":
		return "tasks wait: " + vol.Problem
	case vol.Home == "" && vol.Backup != nil:
		text = "starts empty, as no node has its data; its backups stay, and \"shoal volume restore\" brings one back"
	case vol.Home == "":
		text = "is new, and the node of its first task becomes its home"
	default:
		text = "is on node " + control.NodeName(v, vol.Home) + ", and tasks run there"
	}
	if vol != nil && !m.PerSlot {
		settings = vol.Settings()
	}
	if settings.Copies > 1 {
		text += fmt.Sprintf("; %d nodes are to have its data, copied every %s", settings.Copies, settings.CopyEvery)
	}
	return text
}
