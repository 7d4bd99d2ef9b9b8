package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// volumes warns about volumes whose data is at risk or unavailable.
func (f *findings) volumes(all []api.VolumeStatus, backup Backup, now time.Time) {
	var unsaved, prunable []string
	fine := 0
	for _, v := range all {
		before := len(*f)
		inspect := `run "shoal volume inspect --pretty ` + v.Name + `" for details`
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
		f.replicationWarnings(v, inspect)
		for _, old := range v.Former {
			if old.Volume == v.Name {
				continue // The old data has not been set aside under another name yet, and may still be the only copy.
			}
			removal := fmt.Sprintf(`run "shoal volume rm %s"`, old.Volume)
			if v.Type != api.DataProjectFiles {
				removal += fmt.Sprintf(` ("docker volume rm %s" on that node)`, old.Volume)
			}
			f.warn(
				CheckVolumes,
				v.Name,
				fmt.Sprintf("node %s has old data of this volume that the swarm has not used since %s", old.Node, old.Until.UTC().Format(time.DateTime+" MST")),
				fmt.Sprintf(`copy what you need from the old data, then %s; `+
					`or run "shoal volume undelete %s --to NEW_NAME" to make the old data a volume again`, removal, old.Volume),
			)
		}
		if settings, _ := api.ReadVolumeSettings(v.Labels); v.Backup == nil && len(v.Services) > 0 && !settings.NoBackup {
			if v.FullBackupAt.IsZero() {
				unsaved = append(unsaved, v.Name)
				continue
			}
			if age := now.Sub(v.FullBackupAt); age > api.RecentBackup {
				f.warn(CheckVolumes, v.Name, "the volume was last backed up "+formatDuration(age)+" ago", backup.advice())
			}
		}
		f.volumeBackups(v, now)
		if len(*f) == before {
			fine++
		}
	}
	f.volumesWithoutBackups(unsaved, backup)
	f.prunableVolumes(prunable)
	if fine > 0 {
		f.ok(CheckVolumes, "cluster", fmt.Sprintf("%d volumes have a home node, and no backup or replication is overdue", fine))
	}
}

// prunableVolumes warns about volumes that "docker volume prune" could delete on their home node. shoal did
// not create these volumes itself, and therefore could not protect them.
func (f *findings) prunableVolumes(names []string) {
	if len(names) == 0 {
		return
	}
	f.warn(CheckVolumes, "prune", `"docker volume prune" on the home node can delete `+firstNames(names)+
		" while no task is using the volume",
		`do not prune named volumes on the volume's home node; to protect a volume, move it to a node that has no volume with that name`)
}

func (f *findings) copies(v api.VolumeStatus, now time.Time, todo string) {
	if has := health.UsableCopies(v); has < v.WantedCopies && v.Problem == "" {
		otherwise := "lower the value of the volume's label " + api.CopiesLabel
		if v.HA && v.WantedCopies == 2 {
			otherwise = "remove the label " + api.HALabel
		}
		advice := "make more nodes ready and active, or " + otherwise
		if i := slices.IndexFunc(v.Copies, func(c api.CopyStatus) bool { return c.At.IsZero() && !c.Down }); i >= 0 {
			advice = "wait until the first transfer to " + v.Copies[i].Node + " is complete; " + todo
		}
		f.warn(CheckVolumes, v.Name, fmt.Sprintf("the volume should be on %d nodes, but is available on only %d", v.WantedCopies, has), advice)
	}
	for _, c := range v.Copies {
		switch {
		case c.Problem != "":
			f.warn(CheckVolumes, v.Name, "the volume's last replication to "+c.Node+" failed: "+oneLine(c.Problem), "fix the cause; "+
				"replication is retried within half an hour")
		case v.Problem == "" && c.Lag > api.HALagLimit:
			text := "the volume's replica on " + c.Node + " is " + formatDuration(c.Lag) + " behind"
			if c.Slow != "" {
				text += ": " + oneLine(c.Slow)
			}
			f.warn(CheckVolumes, v.Name, text, todo)
		case v.Problem == "" && !v.HA && v.CopyEvery > 0 && !c.At.IsZero() && now.Sub(c.At) > 3*v.CopyEvery+time.Minute:
			f.warn(CheckVolumes, v.Name, "the volume's replica on "+c.Node+" is "+formatDuration(now.Sub(c.At))+" old", todo)
		case c.Warning != "":
			f.warn(CheckVolumes, v.Name, "the volume's replica on "+c.Node+" is not complete: "+oneLine(c.Warning), "remove or rename the "+
				"files that could not be replicated")
		}
	}
}

// replicationWarnings reports why a replicated volume is less protected than its labels promise. The production checklist
// looks only at the labels.
func (f *findings) replicationWarnings(v api.VolumeStatus, todo string) {
	if v.WantedCopies < 2 {
		return
	}
	for _, warning := range v.Warnings {
		f.warn(CheckVolumes, v.Name, oneLine(warning), todo)
	}
}

// unprotected warns about data that would be lost or left behind on a node when a task is replaced.
func (f *findings) unprotected(all []api.UnprotectedData) {
	for _, data := range all {
		for _, found := range data.ImageVolumes {
			f.warn(CheckVolumes, data.Service, found.String(), found.Remedy())
		}
		if len(data.LeftBehind) > 0 {
			f.warn(CheckVolumes, data.Service, api.LeftBehindPrefix+strings.Join(data.LeftBehind, ", "),
				`keep the data in a plain named volume that has a home node ("shoal volume update --home NODE VOLUME"), or pin the service to its node with a constraint`)
		}
	}
}

// hungMounts reports the volumes and host paths of this node whose file system does not respond.
func (f *findings) hungMounts(names []string, node string) {
	for _, name := range names {
		f.fail(CheckVolumes, name, api.DescribeHungMount(name, node), api.HungMountRemedy)
	}
}
