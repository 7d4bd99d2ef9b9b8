package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// restorePlanner finds the volumes and backups of the Restoration that a user's request means.
type restorePlanner struct {
	c       *control.Control
	survey  *volumes.Survey
	request api.BackupRequest
	volume  *volumes.Use // the volume that the user has named first
	nodeID  string       // the node that reads the backups
	// members has the named volume first.
	members  []VolumeRestore
	oldNodes map[string]string // as in api.VolumeReplacement, by volume name
	warnings []string
	// unnamed has the members with data that the request does not name.
	unnamed []string
}

func (r *restorePlanner) list(ctx context.Context, m VolumeRestore) listing {
	return listOnNodes(ctx, r.c, r.survey, listJob(m.Source, m.Plan, m.snapshotID()), r.nodeID, nil)[0]
}

// findBackup returns the requested backup of the named volume. It returns the zero value if the restore cannot involve
// other data, because opening a repository is slow. The operation itself reports a backup that does not exist.
func (r *restorePlanner) findBackup(ctx context.Context) (api.VolumeSnapshot, error) {
	u, own := r.volume, r.members[0]
	isAlone := u.Home != "" && len(u.Users) > 0 && len(volumes.BackupGroupOf(u)) == 1 && len(r.request.With) == 0
	if own.Source != u.Name || isAlone {
		return api.VolumeSnapshot{}, nil
	}
	listed := r.list(ctx, own)
	if listed.err != nil && r.request.Scope != api.ScopeVolume && len(volumes.OtherData(u)) > 0 {
		return api.VolumeSnapshot{}, refuse("%v", listed.err)
	}
	_, found := holderOf([]listing{listed}, own.snapshotID())
	if len(r.request.With) > 0 {
		return r.requireBackup(ctx, found)
	}
	return found, nil
}

// followGroup restores a removed volume on the node that has the rest of its group, if that node can read the backup.
// "shoal down --volumes" keeps directories and host paths, and a service cannot run with data on two nodes.
func (r *restorePlanner) followGroup(ctx context.Context, found api.VolumeSnapshot) {
	if r.request.Node != "" || r.volume.Version != 0 {
		return
	}
	own := r.members[0]
	for _, name := range found.With {
		o := r.survey.Volume(name)
		if o == nil || !r.survey.Nodes.Up(o.Home) {
			continue
		}
		if o.Home != r.nodeID {
			if _, there := holderOf(listOnNodes(ctx, r.c, r.survey, listJob(own.Source, own.Plan, found.ID), o.Home, nil), found.ID); there.ID != "" {
				r.nodeID = o.Home
			}
		}
		return
	}
}

// addGroup adds the volumes of the group that were saved with a backup, and warns about the data that stays as it is. It
// refuses to replace data that the request does not name.
func (r *restorePlanner) addGroup(ctx context.Context, found api.VolumeSnapshot) error {
	wanted := found.With
	if r.request.Scope == api.ScopeVolume {
		wanted = slices.DeleteFunc(slices.Clone(wanted), func(name string) bool { return !r.isNamed(name) })
	}
	if found.ID == "" || r.request.Scope == api.ScopeVolume && len(r.request.With) == 0 {
		return nil
	}
	for _, name := range r.request.Exclude {
		if !slices.Contains(found.With, name) {
			return control.Invalid("--exclude %q: no other volume of this name was saved with backup %s", name, found.ID)
		}
	}
	r.members[0].Snapshot = found.ID
	// In a new cluster, only the backup knows which members are missing.
	group := slices.Concat(volumes.OtherData(r.volume).Names(), found.Without, r.request.With)
	slices.Sort(group)
	for _, name := range slices.Compact(group) {
		if slices.Contains(found.With, name) {
			continue
		}
		if err := r.leaveOut(name, "it was not saved in one group with backup "+found.ID); err != nil {
			return err
		}
	}
	for _, name := range wanted {
		err := r.addMember(ctx, name, found.Moment)
		if err != nil && !r.isNamed(name) {
			return fmt.Errorf("%w; volume %s belongs to the same backup, and --only restores %s without it", err, name, r.volume.Name)
		}
		if err != nil {
			return err
		}
	}
	if len(r.unnamed) > 0 {
		return r.refuseUnnamed()
	}
	for _, m := range r.members[1:] {
		if !r.isNamed(m.Name) {
			r.warnings = append(r.warnings, "volume "+m.Name+" has no data, and is restored to the same moment")
		}
	}
	return nil
}

func (r *restorePlanner) isNamed(name string) bool { return slices.Contains(r.request.With, name) }

// leaveOut warns about a member that cannot be restored. It returns an error instead if the request names the member.
func (r *restorePlanner) leaveOut(name, why string) error {
	if r.isNamed(name) {
		return refuse("volume %s cannot be restored together with %s: %s; restore it with a separate command", name, r.volume.Name, why)
	}
	warning := fmt.Sprintf("volume %s is not restored, so its data may not match that of %s: %s", name, r.volume.Name, why)
	r.warnings = append(r.warnings, warning)
	return nil
}

// addMember adds a volume if it has a backup of a moment, and if the request allows replacing its data.
func (r *restorePlanner) addMember(ctx context.Context, name, moment string) error {
	if slices.Contains(r.request.Exclude, name) {
		return nil
	}
	v := r.c.View()
	o, err := findOrAdd(v, r.survey, name)
	if err != nil {
		return r.leaveOut(name, err.Error())
	}
	if why := r.whyApart(o); why != "" {
		return r.leaveOut(name, why)
	}
	m := VolumeRestore{Name: name, Source: name, Plan: api.Clone(r.members[0].Plan)}
	if known := o.BackupTo(m.Plan); known != nil {
		m.Plan.Passphrase = known.Plan.Passphrase
		m.Plan.Spellings = known.Plan.Spellings
	}
	listed := listOnNodes(ctx, r.c, r.survey, listJob(name, m.Plan, moment), r.nodeID, nil)[0]
	i := slices.IndexFunc(listed.snapshots, func(s api.VolumeSnapshot) bool { return s.Moment == moment })
	switch {
	case listed.err != nil && o.Created:
		return refuse("%v", listed.err)
	case listed.err != nil:
		return r.leaveOut(name, listed.err.Error())
	case i < 0:
		return r.leaveOut(name, "it has no backup of that moment")
	}
	m.Snapshot = listed.snapshots[i].ID
	if o.IsHostPath() || listed.snapshots[i].HostPath != "" && o.Version == 0 {
		return r.leaveOut(name, hostPathAdvice(m, cmp.Or(o.HostPath, listed.snapshots[i].HostPath)))
	}
	if _, err := toRestore(v, r.survey, name, r.request.Force); err != nil {
		return err
	}
	holder, err := r.checkDestination(ctx, o)
	switch {
	case err != nil:
		return err
	case holder != "" && !r.isNamed(name):
		r.unnamed = append(r.unnamed, name)
	case holder != "" && !r.request.Force:
		return refuse(hasData, name, holder)
	default:
		r.members = append(r.members, m)
	}
	return nil
}

// whyApart returns the reason why a volume of the same backup cannot be in one operation with the named volume, or "".
func (r *restorePlanner) whyApart(o *volumes.Use) string {
	u := r.volume
	sharesService := slices.ContainsFunc(o.Users, func(s *api.Service) bool { return slices.Contains(u.Users, s) })
	isConnected := sharesService || slices.Contains(volumes.BackupGroupOf(u), o) || len(u.Users)+len(o.Users) == 0
	switch {
	case !isConnected:
		return "the two volumes are no longer used together"
	case o.Home != u.Home && (cmp.Or(o.Home, r.nodeID) != r.nodeID || cmp.Or(u.Home, r.nodeID) != r.nodeID):
		return "the two volumes have different home nodes"
	}
	return ""
}

// hostPathAdvice says how to get the files of a host path back.
func hostPathAdvice(m VolumeRestore, hostPath string) string {
	args := []string{m.Source, m.Plan.Target.URL}
	if m.Snapshot != "" {
		args = append(args, "--backup", m.Snapshot)
	}
	if endpoint := m.Plan.Target.S3Endpoint; endpoint != "" {
		args = append(args, "--s3-endpoint", endpoint)
	}
	return fmt.Sprintf(`shoal never replaces a host path. On its node, run "shoal volume backup-extract %s --output %s.restored" as root, `+
		`stop the services, and move the files to %[2]s. To restore into a volume instead, run "shoal volume restore %[1]s --to NAME"`,
		strings.Join(args, " "), hostPath)
}

// impliedFor is how long after the restore of a group a request for one of its other members counts as done.
const impliedFor = time.Hour

// impliedRestore returns the ID of the operation that has just restored a backup into a volume as a member of its group,
// or "". A script that restores each volume in turn must not fail because its first command has restored them all.
func impliedRestore(u *volumes.Use, backupID string, now time.Time) string {
	o := u.Outcome
	if o == nil || backupID == "" || o.ImpliedBackup != backupID || now.Sub(o.At) > impliedFor {
		return ""
	}
	return o.ID
}

// isBeingRestored reports whether the restore of its group is giving a volume the backup that a request asks for.
func isBeingRestored(u *volumes.Use, r api.BackupRequest) bool {
	if u == nil || u.Operation == nil || !u.Operation.Implied || u.Problem != "" || len(r.With) > 0 {
		return false
	}
	op := u.Operation
	sameTarget := r.Target.URL == "" || op.Backup == nil || op.Backup.SameTarget(&r.BackupPlan)
	return sameTarget && cmp.Or(r.Source, u.Name) == u.Name && cmp.Or(r.Snapshot, op.Snapshot) == op.Snapshot
}
