package volumeapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/secret"
	"shoal/service/volumes"
)

const (
	// minPassphrase is the length in bytes from which on a passphrase is accepted, as for the cluster's backups.
	minPassphrase = 8
	// minBackupEvery keeps a mistyped unit from having a node do nothing else.
	minBackupEvery = 10 * time.Second
	// maxCredential bounds each text of a plan, which is stored. A bundle of all public roots has 220 kB.
	maxCredential = 64 << 10
	// maxSpellings bounds the forms of a passphrase, because a node needs a second to try each.
	maxSpellings = 4
)

// planOf returns the plan that a request means: its own, or without a target that of a volume, which may be nil.
func planOf(r api.BackupRequest, u *volumes.Use, name string) (*api.BackupPlan, error) {
	plan, t := r.BackupPlan, r.Target
	var known *api.BackupPlan
	if u != nil && u.Backup != nil {
		known = &u.Backup.Plan
		if b := u.BackupTo(&plan); b != nil {
			known = &b.Plan
		}
	}
	switch {
	case t.URL == "" && known == nil:
		return nil, control.Invalid("volume %s has had no backup in this swarm: name the TARGET", name)
	case t.URL == "":
		plan.Target = known.Target
		plan.Passphrase = known.Passphrase
		plan.Spellings = known.Spellings
		plan.Keep, plan.Limit, plan.Verify = cmp.Or(r.Keep, known.Keep), cmp.Or(r.Limit, known.Limit), r.Verify || known.Verify && known.Every > 0
	case known != nil && known.SameTarget(&plan):
		plan.Target.SSHHostKey = cmp.Or(t.SSHHostKey, known.Target.SSHHostKey)
	}
	switch {
	case plan.Passphrase.IsZero():
		return nil, control.Invalid("no passphrase")
	case api.HasPassword(t.URL):
		return nil, control.Invalid("the target's URL has a password, which lists and logs would show: SSH takes a key, and S3 an access key")
	case r.Every != 0 && r.Every < minBackupEvery:
		return nil, control.Invalid("--every %s: must be %s or more, such as 1d", r.Every, minBackupEvery)
	case len(r.Spellings) > maxSpellings || slices.ContainsFunc(r.Spellings, func(s secret.Value) bool { return s.IsZero() || len(s.Reveal()) > maxCredential }):
		return nil, control.Invalid("Spellings: must be at most %d passphrases of 1 byte to %d KiB", maxSpellings, maxCredential>>10)
	case r.Keep < 0:
		return nil, control.Invalid("--keep %d: must be the number of backups, or 0 for all", r.Keep)
	case slices.ContainsFunc([]string{r.Passphrase.Reveal(), t.URL, t.SSHKey.Reveal(), t.SSHHostKey, t.S3Endpoint, t.S3Region, t.S3AccessKey, t.S3SecretKey.Reveal(), t.S3Token.Reveal(), t.Certificates},
		func(s string) bool { return len(s) > maxCredential }):
		return nil, control.Invalid("a passphrase, key or certificate file has more than %d KiB: is it the right file?", maxCredential>>10)
	}
	return &plan, nil
}

// BackUp begins a backup of a volume. A schedule in the request applies once that has succeeded.
func BackUp(ctx context.Context, c *control.Control, name string, r api.BackupRequest) (api.Started, error) {
	started := api.Started{ID: api.NewID(), Volumes: []string{name}}
	err := update(ctx, c, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := find(c, survey, name)
		if err == nil {
			err = idle(u)
		}
		if err != nil {
			return nil, err
		}
		plan, err := planOf(r, u, name)
		switch {
		case err != nil:
			return nil, err
		case len(plan.Passphrase.Reveal()) < minPassphrase && r.Target.URL != "":
			return nil, control.Invalid("the passphrase is too short: whoever guesses it has the data; use %d characters or more", minPassphrase)
		case !u.Created:
			return nil, refuse("volume %s has no data yet: no task has run with it", name)
		case !survey.Up(u.Home):
			return nil, refuse("volume %s cannot be backed up: %s", name, survey.Away(u.Home))
		}
		if err := control.BackupTargetKnown(v, plan.Target); err != nil {
			return nil, err
		}
		if r.ConfirmPrune {
			if err := checkConfirmation(survey, u, plan); err != nil {
				return nil, err
			}
		}
		started.Node = survey.NodeName(u.Home)
		started.Warnings, err = checkSchedule(v, u, plan)
		if err != nil {
			return nil, err
		}
		if others := slices.DeleteFunc(volumes.GroupOf(u).Names(), func(o string) bool { return o == name }); len(others) > 0 && r.Target.URL != "" {
			started.Warnings = append(started.Warnings,
				"volume "+strings.Join(others, ", ")+" of the same service is not in this backup: its backups are made at other times")
		}
		if plan.Every > 0 {
			started.Warnings = append(started.Warnings, plan.Target.ScheduleWarnings()...)
		}
		started.Warnings = append(started.Warnings, unprotectedWarnings(u)...)
		volumes.Group{u}.Begin(api.VolumeOperation{
			ID:           started.ID,
			Kind:         api.OperationBackup,
			Backup:       plan,
			TakeOver:     r.TakeOver,
			ConfirmPrune: r.ConfirmPrune,
		}, c.Now())
		return volumes.Group{u}, nil
	})
	return started, err
}

// reader returns the node that reads a target: the one that a user has named, or else the home of the first
// volume whose home is up, or else the best one for the first. Volumes may be nil.
func reader(c *control.Control, v *store.View, survey *volumes.Survey, ref string, of ...*volumes.Use) (string, error) {
	if ref != "" {
		return findNode(v, survey, ref)
	}
	for _, u := range of {
		if u != nil && survey.Up(u.Home) {
			return u.Home, nil
		}
	}
	g := volumes.Group{cmp.Or(of[0], &volumes.Use{Volume: &api.Volume{}})}
	if len(g.Users()) == 0 && c.Members != nil && survey.Up(c.Members.Leader()) {
		return c.Members.Leader(), nil
	}
	return nextHome(v, survey, g, "")
}

// Backups returns those that a target has of a volume, the oldest first.
func Backups(ctx context.Context, c *control.Control, name string, r api.BackupRequest) ([]api.VolumeSnapshot, error) {
	survey := volumes.NewSurvey(c.View())
	plan, all, err := listBackups(ctx, c, survey, name, r)
	if err != nil {
		return nil, err
	}
	if !plan.IsDirectory() {
		return append([]api.VolumeSnapshot{}, all[0].snapshots...), nil
	}
	return mergeListings(survey, all), nil
}

// listBackups has the node of a request, or else each node that has backups, list them. At least one has succeeded.
func listBackups(ctx context.Context, c *control.Control, survey *volumes.Survey, name string, r api.BackupRequest) (*api.BackupPlan, []listing, error) {
	if !validName(name) {
		return nil, nil, control.NotFound(api.KindVolume, name)
	}
	u := survey.Volume(name)
	plan, err := planOf(r, u, name)
	if err == nil {
		err = control.BackupTargetKnown(c.View(), plan.Target)
	}
	if err != nil {
		return nil, nil, err
	}
	nodeID, err := reader(c, c.View(), survey, r.Node, u)
	if err != nil {
		return nil, nil, err
	}
	locations := locationsOf(u, plan)
	others := locations
	if r.Node != "" {
		others = nil
	}
	all := listOnNodes(ctx, c, survey, name, plan, nodeID, others)
	return plan, all, listingError(survey, all, locations)
}

// Restore begins to make a backup the data of a volume, which need not exist. What it has is set aside.
func Restore(ctx context.Context, c *control.Control, name string, r api.BackupRequest) (api.Started, error) {
	v := c.View()
	survey, source := volumes.NewSurvey(v), cmp.Or(r.Source, name)
	u, err := toRestore(v, survey, name, r.Force)
	if err != nil {
		return api.Started{}, err
	}
	if !validName(source) {
		return api.Started{}, control.NotFound(api.KindVolume, source)
	}
	plan, err := planOf(r, survey.Volume(source), source)
	if err == nil {
		err = control.BackupTargetKnown(v, plan.Target)
	}
	if err != nil {
		return api.Started{}, err
	}
	to, err := reader(c, v, survey, r.Node, u, survey.Volume(source))
	if err != nil {
		return api.Started{}, err
	}
	to, warnings, err := restoreNode(ctx, c, survey, u, plan, r, to)
	if err == nil && r.Partial {
		err = needsUpgrade(survey, to, "restore a part of a backup")
	}
	if err != nil {
		return api.Started{}, err
	}
	if why := refusals(v, volumes.Group{u})(to); why != "" && to != u.Home {
		return api.Started{}, refuse("on node %s, %s; --node chooses another", survey.NodeName(to), why)
	}
	if err := refuseOtherTasks(v, survey, volumes.Group{u}, to); err != nil {
		return api.Started{}, err
	}
	answers, err := inspect(ctx, c, []string{name}, false, to)
	if err != nil {
		return api.Started{}, err
	}
	switch f := answers[to].Volumes[name]; {
	case len(f.Others) > 0:
		return api.Started{}, refuse("volume %s is in use by container %s on node %s: stop it first", name, f.Others[0], survey.NodeName(to))
	case f.Mounted:
		return api.Started{}, refuse(isOnDisk+"restore to another name with --to and copy the files, or unmount the disk", name, survey.NodeName(to))
	case !r.Force && f.HasData:
		return api.Started{}, refuse(hasData, name, survey.NodeName(to))
	case !r.Force && u.Created && u.Lost == "" && u.Home != to:
		return api.Started{}, refuse(hasData, name, survey.NodeName(u.Home))
	}
	started := api.Started{ID: api.NewID(), Volumes: []string{name}, Node: survey.NodeName(to), Warnings: warnings}
	return started, update(ctx, c, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := toRestore(v, survey, name, r.Force)
		if err != nil {
			return nil, err
		}
		if u.Operation != nil { // else tasks would run on a home where no data has arrived
			volumes.Group{u}.Fail("a restore took its place", c.Now().UTC())
		}
		u.Edit().State = api.VolumeReady
		op := api.VolumeOperation{ID: started.ID, Kind: api.OperationRestore, From: u.Home, To: to, Limit: r.Limit, Backup: plan, Source: source, Snapshot: r.Snapshot}
		op.Partial = r.Partial
		volumes.Group{u}.Begin(op, c.Now())
		return volumes.Group{u}, nil
	})
}

// isOnDisk begins the refusal to replace the data of a volume, which a node does by renaming its directory.
const isOnDisk = "a disk is mounted on the directory of volume %s on node %s, so shoal cannot replace its data: "

const hasData = "volume %s has data on node %s: restore to another name with --to, or add --force; its services then stop for a moment, and the data is kept under another name"

// toRestore returns the volume that a restore writes. With force, its data may be anywhere, or not arrive.
func toRestore(v *store.View, survey *volumes.Survey, name string, force bool) (*volumes.Use, error) {
	u, err := findOrAdd(v, survey, name)
	if err != nil || u.Version == 0 || force && u.Problem != "" && u.State != api.VolumeRemoving {
		return u, err
	}
	return u, idle(u)
}
