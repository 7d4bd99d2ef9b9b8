package doctor

import (
	"fmt"
	"strings"
	"time"

	"shoal/internal/api"
)

// volumes warns of volumes whose data is in danger, or out of reach.
func (f *findings) volumes(all []api.VolumeStatus, now time.Time) {
	var unsaved, prunable []string
	fine := 0
	for _, v := range all {
		before := len(*f)
		inspect := `"shoal volume inspect --pretty ` + v.Name + `" shows more`
		if v.Problem != "" {
			f.warn(CheckVolumes, v.Name, oneLine(v.Problem), inspect)
		}
		if v.Node == "" {
			continue
		}
		if v.Prunable {
			prunable = append(prunable, v.Name)
		}
		f.copies(v, now, inspect)
		for _, old := range v.Former {
			if old.Volume == v.Name {
				continue // it is not set aside yet, and may still be the only data
			}
			f.warn(CheckVolumes, v.Name, fmt.Sprintf("node %s has data that the swarm has not used since %s", old.Node, old.Until.UTC().Format(time.DateTime+" MST")),
				fmt.Sprintf(`take from it what you need, then "docker volume rm %s" there; "shoal volume undelete %[1]s" makes it a volume again`, old.Volume))
		}
		if v.Backup == nil && len(v.Services) > 0 {
			unsaved = append(unsaved, v.Name)
			continue
		}
		f.volumeBackups(v, now)
		if len(*f) == before {
			fine++
		}
	}
	f.volumesWithoutBackups(unsaved)
	f.prunableVolumes(prunable)
	if fine > 0 {
		f.ok(CheckVolumes, "cluster", fmt.Sprintf("%d with a home, and nothing overdue", fine))
	}
}

// prunableVolumes names the homes that shoal has not created itself, and so could not protect from a prune.
func (f *findings) prunableVolumes(names []string) {
	if len(names) == 0 {
		return
	}
	if most := 5; len(names) > most {
		names = append(names[:most], fmt.Sprintf("%d more", len(names)-most))
	}
	f.warn(CheckVolumes, "prune", `"docker volume prune" on the home node can delete `+strings.Join(names, ", ")+" while no task runs",
		`do not prune named volumes on that node; moving a volume to a node that has no volume of that name protects it`)
}

func (f *findings) copies(v api.VolumeStatus, now time.Time, todo string) {
	has := 1
	for _, c := range v.Copies {
		if !c.Down {
			has++
		}
	}
	if has < v.WantedCopies && v.Problem == "" {
		f.warn(CheckVolumes, v.Name, fmt.Sprintf("should be on %d nodes, and is on %d", v.WantedCopies, has), "make more nodes ready and active, or lower its label "+api.CopiesLabel)
	}
	for _, c := range v.Copies {
		switch {
		case c.Shrunk:
			f.warn(CheckVolumes, v.Name, "is no longer replicated to "+c.Node+": "+oneLine(c.Problem), "check the data, then confirm it or fail over")
		case c.Problem != "":
			f.warn(CheckVolumes, v.Name, "its last copy to "+c.Node+" failed: "+oneLine(c.Problem), "remove the cause: it is tried again within half an hour")
		case v.Problem == "" && v.CopyEvery > 0 && !c.At.IsZero() && now.Sub(c.At) > 3*v.CopyEvery+time.Minute:
			f.warn(CheckVolumes, v.Name, "its copy on "+c.Node+" is "+span(now.Sub(c.At))+" old", todo)
		case c.Warning != "":
			f.warn(CheckVolumes, v.Name, "its replica on "+c.Node+" is not complete: "+oneLine(c.Warning), "remove or rename what was left out")
		}
	}
}
