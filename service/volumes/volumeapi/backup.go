package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

const (
	// maxCredential limits the size of each string in a backup plan, because plans are kept in the cluster
	// state. For comparison, a bundle of all public root certificates has 220 kB.
	maxCredential = 64 << 10
	// maxSpellings limits the number of alternative spellings of a passphrase, because a node needs a second
	// to try each spelling.
	maxSpellings = 4
)

// planOf validates a backup request and returns its backup plan. If the request names no target, the target
// and passphrase come from the stored plan of the volume u, which may be nil.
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
	case t.URL == "" && u == nil:
		return nil, control.Invalid("there is no cluster volume %s: check its name (a stack's volume is named STACK_%[1]s), "+
			"or specify the TARGET that has its backups", name)
	case t.URL == "" && known == nil:
		return nil, control.Invalid("no backup target is recorded for volume %s: specify the TARGET after the volume's name", name)
	case t.URL == "":
		plan.Target = known.Target
		plan.Passphrase = known.Passphrase
		plan.Spellings = known.Spellings
		if r.Scope == "" && len(r.Exclude) == 0 {
			plan.Scope = known.Scope
			plan.Exclude = known.Exclude
		}
		plan.Keep, plan.Limit, plan.Verify = cmp.Or(r.Keep, known.Keep), cmp.Or(r.Limit, known.Limit), r.Verify || known.Verify && known.Every > 0
	case known != nil && known.SameTarget(&plan):
		plan.Target.SSHHostKey = cmp.Or(t.SSHHostKey, known.Target.SSHHostKey)
	}
	switch {
	case plan.Passphrase.IsZero():
		return nil, control.Invalid("no passphrase")
	case api.HasPassword(t.URL):
		return nil, control.Invalid("the target's URL contains a password, which would appear in lists and logs: " +
			"use a key for SSH, or an access key for S3")
	case r.Every != 0 && r.Every < backuprules.MinEvery:
		return nil, control.Invalid("--every %s: must be %s or more, such as 1d", r.Every, backuprules.MinEvery)
	case len(r.Spellings) > maxSpellings || slices.ContainsFunc(r.Spellings, func(s secret.Value) bool { return s.IsZero() || len(s.Reveal()) > maxCredential }):
		return nil, control.Invalid("Spellings: must be at most %d passphrases of 1 byte to %d KiB", maxSpellings, maxCredential>>10)
	case r.Scope != "" && r.Scope != api.ScopeGroup && r.Scope != api.ScopeVolume:
		return nil, control.Invalid("Scope %q: must be %s or %s", r.Scope, api.ScopeGroup, api.ScopeVolume)
	case r.Keep < 0:
		return nil, control.Invalid("--keep %d: must be the number of backups, or 0 for all", r.Keep)
	case slices.ContainsFunc([]string{r.Passphrase.Reveal(), t.URL, t.SSHKey.Reveal(), t.SSHHostKey, t.S3Endpoint, t.S3Region, t.S3AccessKey, t.S3SecretKey.Reveal(), t.S3Token.Reveal(), t.Certificates},
		func(s string) bool { return len(s) > maxCredential }):
		return nil, control.Invalid("a passphrase, key or certificate file has more than %d KiB: is it the right file?", maxCredential>>10)
	}
	plan.Scope = cmp.Or(plan.Scope, api.ScopeGroup)
	plan.Exclude = slices.Compact(slices.Sorted(slices.Values(plan.Exclude)))
	return &plan, nil
}

// BackUp starts a backup of a volume. A schedule in the request takes effect after this backup has succeeded.
func BackUp(ctx context.Context, c *control.Control, name string, r api.BackupRequest) (api.Started, error) {
	if r.DryRun {
		return api.Started{}, noDryRun("a backup")
	}
	started := api.Started{ID: api.NewID(), Volumes: []string{name}}
	err := update(ctx, c, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		u, err := find(c, survey, name)
		if err == nil {
			err = checkIdle(u)
		}
		if err != nil {
			return nil, err
		}
		plan, err := planOf(r, u, name)
		switch {
		case err != nil:
			return nil, err
		case len(plan.Passphrase.Reveal()) < backuprules.MinPassphrase && r.Target.URL != "":
			return nil, control.Invalid("the passphrase is too short, and anyone who guesses it can read the backup: "+
				"use %d characters or more", backuprules.MinPassphrase)
		case !u.Created:
			return nil, refuse("volume %s has no data yet: no task has run with it", name)
		case !survey.Nodes.Up(u.Home):
			return nil, refuse("volume %s cannot be backed up: %s", name, survey.Nodes.WhyUnavailable(u.Home))
		}
		if why := survey.WhyNoBackup(u); why != "" {
			return nil, refuse("volume %s cannot be backed up: %s", name, why)
		}
		if err := checkExcluded(u, r.Exclude); err != nil {
			return nil, err
		}
		if r.ConfirmPrune {
			if err := checkConfirmation(survey, u, plan); err != nil {
				return nil, err
			}
		}
		started.Node = survey.Nodes.Name(u.Home)
		started.Warnings, err = checkSchedule(u, plan)
		if err != nil {
			return nil, err
		}
		if plan.Every > 0 {
			started.Warnings = append(started.Warnings, plan.Target.ScheduleWarnings()...)
		}
		started.Warnings = append(started.Warnings, unprotectedWarnings(u)...)
		u.BeginBackup(api.VolumeOperation{
			ID:           started.ID,
			Backup:       plan,
			TakeOver:     r.TakeOver,
			ConfirmPrune: r.ConfirmPrune,
		}, c.Now())
		return volumes.Group{u}, nil
	})
	return started, err
}

// checkExcluded returns an error unless all names are those of other members of a volume's group.
func checkExcluded(u *volumes.Use, excluded []string) error {
	group := volumes.BackupGroupOf(u).Names()
	for _, name := range excluded {
		if name == u.Name || !slices.Contains(group, name) {
			return control.Invalid("--exclude %q: must be another volume in the group of %s (%s)", name, u.Name, strings.Join(group, ", "))
		}
	}
	return nil
}

// backupReaderNode chooses the node that reads from a backup target. It prefers the node that the user named, then the
// home node of the first volume whose home node is up, and finally the most suitable node for the first
// volume. The volumes may be nil.
func backupReaderNode(c *control.Control, v *store.View, survey *volumes.Survey, ref string, of ...*volumes.Use) (string, error) {
	if ref != "" {
		return findNode(v, survey, ref)
	}
	for _, u := range of {
		if u != nil && survey.Nodes.Up(u.Home) {
			return u.Home, nil
		}
	}
	g := volumes.Group{cmp.Or(of[0], &volumes.Use{Volume: &api.Volume{}})}
	if len(g.Users()) == 0 && c.Members != nil && survey.Nodes.Up(c.Members.Leader()) {
		return c.Members.Leader(), nil
	}
	return nextHome(v, survey, g, "")
}

// Backups returns the backups of a volume that are stored at a backup target, oldest first.
func Backups(ctx context.Context, c *control.Control, name string, r api.BackupRequest) ([]api.VolumeSnapshot, error) {
	if err := mayListBackups(c, name, r); err != nil {
		return nil, err
	}
	isAdmin := c.Grant().Everything()
	if !isAdmin {
		r = api.BackupRequest{} // A node that the caller chooses would get the target's credentials.
	}
	survey := volumes.NewSurvey(c.View())
	plan, all, err := listBackups(ctx, c, survey, name, r)
	if err != nil {
		return nil, err
	}
	snapshots := append([]api.VolumeSnapshot{}, all[0].snapshots...)
	if plan.IsDirectory() {
		snapshots = mergeListings(survey, all)
	}
	if !isAdmin {
		for i := range snapshots { // These fields can name the volumes and services of other stacks.
			snapshots[i].With, snapshots[i].Without, snapshots[i].Hostnames = nil, nil, nil
		}
	}
	return snapshots, nil
}

// mayListBackups lets a caller who is no administrator list only the backups of its own volumes, at their recorded target.
// Another target would make a node read any directory, or connect to any server.
func mayListBackups(c *control.Control, name string, r api.BackupRequest) error {
	if c.Grant().Everything() {
		return nil
	}
	vol, isVisible := c.Visible().Volumes.One(store.ByName, name)
	switch {
	case !isVisible:
		return notFound(c.Visible(), name)
	case !c.Grant().May(access.ListBackups, access.Services, vol.Labels[api.StackLabel]):
		return c.MayEverything() // This also refuses a role in log-only mode.
	case r.Target.URL != "":
		return fmt.Errorf("leave out the TARGET to list the backups at the volume's own target: %w", c.MayEverything())
	case r.Node != "":
		return fmt.Errorf("leave out --node, so that the cluster chooses the node that reads the target: %w", c.MayEverything())
	case vol.Backup == nil:
		return refuse(`volume %s has no backups of its own: "shoal backup ls" shows the backups of the whole cluster`, name)
	}
	return nil
}

// listBackups lists the backups of a volume on the node named in the request or, if no node is named, on
// every node that has backups. It returns an error unless the listing succeeds on at least one node.
func listBackups(ctx context.Context, c *control.Control, survey *volumes.Survey, name string, r api.BackupRequest) (*api.BackupPlan, []listing, error) {
	if !validName(name) {
		return nil, nil, control.NotFound(api.KindVolume, name)
	}
	if err := checkAt(c, r); err != nil {
		return nil, nil, err
	}
	u := survey.Volume(name)
	plan, err := planOf(r, u, name)
	if err != nil {
		return nil, nil, err
	}
	nodeID, err := backupReaderNode(c, c.View(), survey, r.Node, u)
	if err != nil {
		return nil, nil, err
	}
	locations := locationsOf(u, plan)
	others := locations
	if r.Node != "" {
		others = nil
	}
	job := listJob(name, plan, r.Snapshot)
	job.At = r.At
	all := listOnNodes(ctx, c, survey, job, nodeID, others)
	// A node that cannot answer for a time may have the right data, or know of a gap.
	if i := slices.IndexFunc(all, func(l listing) bool { return l.err != nil }); i >= 0 && !r.At.IsZero() {
		return plan, nil, refuse("%v", all[i].err)
	}
	return plan, all, cmp.Or(listingError(survey, all, locations), checkNoGap(c.View(), plan, name, r.At, all))
}
