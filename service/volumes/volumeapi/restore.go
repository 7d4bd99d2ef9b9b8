package volumeapi

import (
	"cmp"
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Restore starts restoring a backup into a volume, which does not have to exist yet. The other volumes of its group are
// restored to the same moment, but only data that the request names is replaced. That data is kept under another name.
func Restore(ctx context.Context, c *control.Control, name string, request api.BackupRequest) (api.Started, error) {
	request, err := resolveAt(ctx, c, name, request)
	if err != nil {
		return api.Started{}, err
	}
	survey := volumes.NewSurvey(c.View())
	if u := survey.Volume(name); isBeingRestored(u, request) {
		warning := "volume " + name + " is already being restored with its group, from backup " + u.Operation.Snapshot
		return api.Started{ID: u.Operation.ID, Volumes: []string{name}, Node: survey.Nodes.Name(u.Operation.To), Warnings: []string{warning}}, nil
	}
	r, err := newRestorePlanner(ctx, c, survey, name, request)
	if err != nil {
		return api.Started{}, err
	}
	found, err := r.findBackup(ctx)
	if err != nil {
		return api.Started{}, err
	}
	r.followGroup(ctx, found)
	holder, err := r.checkDestination(ctx, r.volume)
	if err != nil {
		return api.Started{}, err
	}
	// A volume with "o: bind" may have become a plain volume of the same name since the backup.
	if found.HostPath != "" && r.volume.Version == 0 {
		return api.Started{}, refuse(isHostPath, name, hostPathAdvice(r.members[0], found.HostPath))
	}
	started := api.Started{ID: api.NewID(), Volumes: []string{name}, Node: survey.Nodes.Name(r.nodeID)}
	needsForce := holder != "" && !request.Force
	if id := impliedRestore(r.volume, found.ID, c.Now()); needsForce && id != "" && r.volume.Home == r.nodeID && len(request.With) == 0 {
		started.ID = id
		started.Warnings = []string{"volume " + name + " was already restored with its group; --force restores it again"}
		return started, nil
	}
	if err := r.addGroup(ctx, found); err != nil {
		return api.Started{}, err
	}
	if needsForce {
		return api.Started{}, refuse(hasData, name, holder)
	}
	started.Warnings = r.warnings
	restoration := Restoration{ID: started.ID, request: &request}
	for _, m := range r.members {
		m.NodeID = r.nodeID
		restoration.Volumes = append(restoration.Volumes, m)
		started.Replacements = append(started.Replacements,
			api.VolumeReplacement{Volume: m.Name, With: describeBackup(m, found), OldNode: r.oldNodes[m.Name]})
	}
	if request.DryRun {
		if found, err = r.requireBackup(ctx, found); err != nil {
			return api.Started{}, err
		}
		started.Replacements[0].With = describeBackup(r.members[0], found)
	}
	return started, updateOrRehearse(ctx, c, request.DryRun, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) {
		return restoration.begin(v, survey, c.Now().UTC())
	})
}

// requireBackup looks for the backup if findBackup has not found it. A dry run has no operation that would do so.
func (r *restorePlanner) requireBackup(ctx context.Context, found api.VolumeSnapshot) (api.VolumeSnapshot, error) {
	if found.ID != "" {
		return found, nil
	}
	own := r.members[0]
	listed := r.list(ctx, own)
	if listed.err != nil {
		return found, refuse("%v", listed.err)
	}
	if _, found = holderOf([]listing{listed}, own.snapshotID()); found.ID == "" {
		if own.snapshotID() == "" && len(listed.snapshots) > 0 {
			return found, refuse(hasSeveralHistories, own.Source)
		}
		return found, refuse(`volume %s has no backup %q at %s: see "shoal volume backups %[1]s"`,
			own.Source, cmp.Or(own.Snapshot, latestBackup), own.Plan.Target.URL)
	}
	return found, nil
}

// snapshotID returns "" for the latest backup.
func (m VolumeRestore) snapshotID() string {
	if m.Snapshot == latestBackup {
		return ""
	}
	return m.Snapshot
}

// describeBackup names the backup of a member. found is the backup of the named volume, if it was looked up.
func describeBackup(m VolumeRestore, found api.VolumeSnapshot) string {
	switch id := cmp.Or(m.snapshotID(), found.ID); {
	case id == "":
		return "the latest backup"
	case found.At.IsZero():
		return "backup " + id
	default:
		return health.NameBackup(id, found.At)
	}
}

// newRestorePlanner validates a restore request, and chooses the node that reads the backups.
func newRestorePlanner(
	ctx context.Context, c *control.Control, survey *volumes.Survey, name string, r api.BackupRequest,
) (*restorePlanner, error) {
	v := c.View()
	source := cmp.Or(r.Source, name)
	u, err := toRestore(v, survey, name, r.Force)
	if err != nil {
		return nil, err
	}
	if !validName(source) {
		return nil, control.NotFound(api.KindVolume, source)
	}
	if err := checkFurtherNames(name, r); err != nil {
		return nil, err
	}
	plan, err := planOf(r, survey.Volume(source), source)
	if err != nil {
		return nil, err
	}
	own := VolumeRestore{Name: name, Source: source, Snapshot: r.Snapshot, Plan: plan}
	if u.IsHostPath() {
		return nil, refuse(isHostPath, name, hostPathAdvice(own, u.HostPath))
	}
	to, err := backupReaderNode(c, v, survey, r.Node, u, survey.Volume(source))
	if err != nil {
		return nil, err
	}
	to, warnings, err := restoreNode(ctx, c, survey, u, plan, r, to)
	return &restorePlanner{
		c:        c,
		survey:   survey,
		request:  r,
		volume:   u,
		nodeID:   to,
		members:  []VolumeRestore{own},
		oldNodes: map[string]string{},
		warnings: warnings,
	}, err
}

// checkDestination returns an error if a volume cannot get other data on the restore's node. Otherwise it returns the name
// of the node with the data that the restore would replace, or "" if the volume has no data.
func (r *restorePlanner) checkDestination(ctx context.Context, u *volumes.Use) (holder string, _ error) {
	node := r.survey.Nodes.Name(r.nodeID)
	if why := r.survey.Placer.RecoveryRefusals(volumes.Group{u})(r.nodeID); why != "" && r.nodeID != u.Home {
		return "", refuse("on node %s, %s; --node chooses another", node, why)
	}
	if err := refuseOtherTasks(r.survey, volumes.Group{u}, r.nodeID); err != nil {
		return "", err
	}
	answers, err := inspect(ctx, r.c, []string{u.Name}, false, r.nodeID)
	if err != nil {
		return "", err
	}
	f := answers[r.nodeID].Volumes[u.Name]
	if err := checkReplaceable(u.Name, node, f, "restore to another name with --to and copy the files"); err != nil {
		return "", err
	}
	oldNode := nodeWithOldData(r.survey, u, r.nodeID, f)
	r.oldNodes[u.Name] = unlessRemoved(r.survey, u, oldNode)
	return oldNode, nil
}

const isHostPath = "volume %s cannot be restored in place: %s"

// isOnDisk is the prefix of the error for a volume whose directory is a mount point. A node replaces the data
// of a volume by renaming that directory, which is impossible for a mount point.
const isOnDisk = "a disk is mounted on the directory of volume %s on node %s, so shoal cannot replace its data: "

const hasData = "volume %s has data on node %s: restore to another name with --to, or add --force; " +
	"its services then stop for a moment, and the data is kept under another name"

// toRestore returns the volume that a restore writes to, or an error if the volume is busy.
func toRestore(v *store.View, survey *volumes.Survey, name string, force bool) (*volumes.Use, error) {
	u, err := findOrAdd(v, survey, name)
	if err != nil {
		return u, err
	}
	return u, checkIdleOrForced(u, force)
}

// checkIdleOrForced is like checkIdle, but accepts a new volume. With force, it also accepts a volume with a problem, for
// example when the location of its data is unknown or a transfer is stuck.
func checkIdleOrForced(u *volumes.Use, force bool) error {
	if u.Version == 0 || force && u.Problem != "" && u.State != api.VolumeRemoving {
		return nil
	}
	return checkIdle(u)
}
