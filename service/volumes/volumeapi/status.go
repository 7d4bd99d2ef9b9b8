package volumeapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// askTimeout limits how long an API request waits for nodes to report the state of their volumes.
const askTimeout = 5 * time.Second

// List returns the volumes that have a home node, and all other named volumes that services mount. If measure
// is true, the home nodes are asked for the current sizes. Otherwise, or if a node answers too slowly, the
// size from the last replication or backup is used.
func List(ctx context.Context, c *control.Control, measure bool) []api.VolumeStatus {
	v := c.Visible()
	survey, out := volumes.NewSurvey(v), []api.VolumeStatus{}
	for _, u := range survey.Volumes {
		if _, hidden := c.View().Volumes.One(store.ByName, u.Name); u.Version != 0 || !hidden {
			s := status(survey, u)
			s.FullBackupAt = lastFullBackup(c.View(), &s) // The caller may not see the targets.
			if s.Operation != nil && c.Transferred != nil {
				s.Operation.Bytes = c.Transferred(u.Operation)
			}
			out = append(out, s)
		}
	}
	if measure {
		measureSizes(ctx, c, out)
	}
	out = append(out, perNode(v, c.View(), survey)...)
	slices.SortFunc(out, func(a, b api.VolumeStatus) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// In returns the status of all volumes with a home node in the given view of the cluster state, without
// contacting any node.
func In(v *store.View) (out []api.VolumeStatus) {
	if v.Volumes.Len() == 0 {
		return nil
	}
	survey := volumes.NewSurvey(v)
	for _, u := range survey.Volumes {
		out = append(out, status(survey, u))
	}
	return out
}

// Get returns the status of one volume. If measure is true, the volume's home node is asked for the current
// size, as in List.
func Get(ctx context.Context, c *control.Control, name string, measure bool) (api.VolumeStatus, error) {
	all := List(ctx, c, false)
	i := slices.IndexFunc(all, func(s api.VolumeStatus) bool { return s.Name == name })
	if i < 0 {
		return api.VolumeStatus{}, notFound(c.Visible(), name)
	}
	if measure {
		measureSizes(ctx, c, all[i:i+1])
	}
	return all[i], nil
}

func measureSizes(ctx context.Context, c *control.Control, all []api.VolumeStatus) {
	var names, homes []string
	for _, s := range all {
		if s.NodeID != "" {
			names, homes = append(names, cmp.Or(s.HostPath, s.Name)), append(homes, s.NodeID)
		}
	}
	if len(names) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answers := c.Volumes.InspectVolumes(ctx, names, true, homes...)
	survey := volumes.NewSurvey(c.View())
	for i, s := range all {
		n, answered := answers[s.NodeID]
		vol := survey.Volume(s.Name)
		switch f := n.Volumes[cmp.Or(s.HostPath, s.Name)]; {
		case f.Hung && s.State == stateReady:
			markHung(&all[i])
		case f.Bytes != nil && s.State != api.VolumeStateMissing:
			all[i].Bytes = f.Bytes
		case s.Type == api.DataHostPath:
		case answered && !f.Exists && vol != nil && vol.Home == s.NodeID && s.State == stateReady && survey.Locator.LossAtHome(vol, f) != "":
			markMissing(&all[i], survey.Failover.DescribeLoss(vol, survey.Locator.LossAtHome(vol, f)))
		}
	}
}

// markMissing updates a volume's status to show that the home node has lost the data.
func markMissing(s *api.VolumeStatus, problem string) {
	s.State = api.VolumeStateMissing
	s.Problem, s.ProblemReason = problem, nil
	s.Bytes = nil
}

// markHung updates a volume's status to show that its file system does not respond.
func markHung(s *api.VolumeStatus) {
	s.State = api.VolumeStateHung
	s.Problem = api.DescribeHungMount(cmp.Or(s.HostPath, s.Name), s.Node) + ": " + api.HungMountRemedy
	s.ProblemReason = nil
}

const (
	stateReady   = "ready"
	statePerNode = "per node"
)

func status(survey *volumes.Survey, u *volumes.Use) api.VolumeStatus {
	settings := volumes.GroupOf(u).Settings()
	s := api.VolumeStatus{
		Name: u.Name, Stack: u.Labels[api.StackLabel], Labels: u.Labels, Services: names(u.Users), NodeID: u.Home, Node: survey.Nodes.Name(u.Home),
		State: cmp.Or(
			string(u.State),
			stateReady,
		), Problem: u.Problem, Notice: u.Notice, FailedOverAt: u.FailedOverAt, WantedCopies: settings.Copies, Outcome: u.Outcome, Starting: u.Fresh, CreatedAt: u.CreatedAt,
		ProblemReason: u.ProblemReason,
		OutcomeNotes:  u.OutcomeNotes,
	}
	s.Prunable = u.Prunable
	s.Type = u.Type
	s.HA = settings.HA
	s.MovesOnDrain = s.HA && survey.Placer.CanEvacuate(volumes.GroupOf(u))
	if u.Type == api.DataHostPath {
		s.HostPath = u.HostPath
		s.Logs = u.Logs
		s.Unwritten = u.Content.Digest != ""
	}
	if settings.Copies > 1 {
		s.CopyEvery = settings.CopyEvery
	}
	s.LastMounts = u.LastMounts
	if u.Bytes > 0 {
		s.Bytes = &u.Bytes
	}
	for _, k := range u.Copies {
		if !k.Unwanted && (k.NodeID != u.Home || volumes.Group{u}.MayUseReplicaAtHome()) {
			replica := api.CopyStatus{
				Node:    survey.Nodes.Name(k.NodeID),
				At:      k.At,
				Down:    !survey.Nodes.Up(k.NodeID),
				Warning: k.Warning,
				Problem: k.Problem,
			}
			if k.Superseded { // The replica protects none of the volume's present data.
				replica.At = time.Time{}
			}
			if s.HA && !replica.At.IsZero() {
				replica.Lag = volumes.Lag(k, time.Now())
				if !survey.Nodes.Up(u.Home) { // The last report does not cover what the node has written since.
					replica.Lag = max(time.Since(k.At), 0)
				}
				replica.Slow = k.Slow
			}
			s.Copies = append(s.Copies, replica)
		}
	}
	for _, h := range u.Former {
		if !h.Moved && !survey.Mounted(h.Aside) {
			s.Former = append(s.Former, api.FormerStatus{Node: survey.Nodes.Name(h.NodeID), Volume: cmp.Or(h.Aside, u.Name), Until: h.Until})
		}
	}
	s.Backup, s.Backups = backupStatus(survey, u)
	if u.IsPreviewData() { // The label keeps clients from advising a backup.
		s.Labels = map[string]string{}
		maps.Copy(s.Labels, u.Labels)
		s.Labels[api.BackupLabel] = "false"
	}
	s.Warnings = slices.Concat(unprotectedWarnings(u), hostPathWarnings(survey, u), survey.FileWarnings(u), haWarnings(survey, u, nil))
	if survey.Nodes.LacksRoom(volumes.GroupOf(u)) {
		s.Warnings = append(s.Warnings, "no node has room for a volume replica: free disk space or add a node, and replication continues automatically")
	}
	if u.Stranded != "" && u.Operation == nil {
		s.Warnings = append(s.Warnings, "it cannot move away from node "+s.Node+": "+u.Stranded)
	}
	if u.State == api.VolumeShared && u.HostPath != "" && !u.IsHostPath() {
		s.State, s.PerNode = statePerNode, true
	}
	switch op := u.Operation; {
	case op != nil:
		s.State, s.Operation = operationStates[op.Kind], &api.OperationStatus{ID: op.ID, Kind: op.Kind, Phase: op.Phase, Node: survey.Nodes.Name(op.To)}
		if op.Phase == api.PhaseArriving && u.Problem != "" {
			s.Problem += "; " + stuckTransferAdvice(u.Name)
		}
	case u.Awaited && u.State != api.VolumeRemoving:
		s.State, s.Problem = api.VolumeStateAwaited, awaitedProblem(u)
	case len(u.Conflict) > 0:
		s.State = api.VolumeStateConflict
	case u.State != api.VolumeReady:
	case u.Home == "":
		s.State = "empty"
	case !survey.Nodes.Up(u.Home):
		s.State, s.Problem = "down", survey.Nodes.WhyUnavailable(u.Home)+"; "+survey.Failover.Remedy(volumes.GroupOf(u))
		s.ProblemReason = nil
		s.Failover = survey.Failover.Offer(volumes.GroupOf(u))
	case u.Lost != "":
		markMissing(&s, survey.Failover.DescribeLoss(u, u.Lost))
	case survey.Nodes.IsHung(u):
		markHung(&s)
	}
	s.FullBackupAt = lastFullBackup(survey.View(), &s)
	return s
}

// lastFullBackup returns the time up to which a full backup or a continuous backup has a volume, or the zero time.
func lastFullBackup(v *store.View, s *api.VolumeStatus) (last time.Time) {
	for t := range v.FullBackupTargets.All() {
		if at, _ := health.StoredUntil(t, s, time.Now()); at.After(last) {
			last = at
		}
	}
	return last
}

// ContinuousLag returns the span of writes to a volume that no continuous backup has, or 0 if none has the volume. v has the targets.
func ContinuousLag(v *store.View, survey *volumes.Survey, u *volumes.Use, now time.Time) (lag time.Duration) {
	for t := range v.FullBackupTargets.All() {
		if t.Continuous == nil {
			continue
		}
		until, isContinuous := health.StoredUntil(t, new(status(survey, u)), now)
		if behind := max(now.Sub(until), time.Second); isContinuous && (lag == 0 || behind < lag) {
			lag = behind
		}
	}
	return lag
}

// awaitedProblem says why the tasks of a volume wait for a restore, and what a user can do.
func awaitedProblem(u *volumes.Use) string {
	text := "its data has yet to be restored from a backup"
	if o := u.Outcome; o != nil && o.Failed && o.Kind == api.OperationRestore {
		text = "its restore has failed: " + o.Text
	}
	return text + `; repeat the restore, or start empty with "shoal volume update --force --home NODE ` + u.Name + `"`
}

// operationStates maps each kind of volume operation to the state that the volume shows during the operation.
var operationStates = map[api.OperationKind]string{
	api.OperationMove: "moving", api.OperationFailover: "failing over", api.OperationBackup: "backing up", api.OperationRestore: "restoring",
}

// perNode returns the named volumes without a home node that the services visible to the caller (v) mount.
// The "all" parameter is the complete cluster state, including objects that the caller is not allowed to see.
func perNode(v, all *store.View, survey *volumes.Survey) []api.VolumeStatus {
	found := map[string]api.VolumeStatus{}
	for svc := range v.Services.By(store.ByVolume, store.AnyVolume) {
		for _, m := range api.VolumeMounts(svc.ID, &svc.Spec, 1) {
			_, stored := all.Volumes.One(store.ByName, m.Name)
			if stored || survey.Volume(m.Name) != nil || orchestrator.RequestsHome(all, svc, m) {
				continue
			}
			s := api.VolumeStatus{Name: m.Source, Stack: m.Labels[api.StackLabel], Labels: m.Labels, PerNode: true, State: statePerNode, WantedCopies: 1}
			if m.Driver && !m.Local {
				s.State, s.PerNode = string(api.VolumeShared), false
			}
			s.Services = append(found[m.Source].Services, svc.Spec.Name)
			slices.Sort(s.Services)
			s.Services = slices.Compact(s.Services)
			s.Warnings = found[m.Source].Warnings
			for _, hidden := range imageVolumesOfService(v, svc) {
				if warning := imageVolumeWarning(hidden); hidden.Mount == m.Name && !slices.Contains(s.Warnings, warning) {
					s.Warnings = append(s.Warnings, warning)
				}
			}
			found[m.Source] = s
		}
	}
	return slices.Collect(maps.Values(found))
}

func names(services []*api.Service) []string {
	out := []string{}
	for _, s := range services {
		out = append(out, s.Spec.Name)
	}
	return out
}

// backupStatus returns the status, without credentials, of a volume's default backup target and of all its
// backup targets. It returns nil if the volume has no backup target.
func backupStatus(survey *volumes.Survey, u *volumes.Use) (*api.BackupStatus, []api.BackupStatus) {
	var all []api.BackupStatus
	for _, b := range u.Backups() {
		s := api.BackupStatus{
			Target:       b.Plan.Target.URL,
			Every:        b.Plan.Every,
			Keep:         b.Plan.Keep,
			Verify:       b.Plan.Verify,
			At:           b.At,
			VerifiedAt:   b.VerifiedAt,
			EarlierAt:    b.EarlierAt,
			Problem:      b.Problem,
			Warning:      b.Warning,
			Incomplete:   b.Incomplete,
			PruneProblem: b.PruneProblem,
			Shrunk:       b.Shrunk,
		}
		for _, l := range b.Locations {
			s.Locations = append(s.Locations, api.BackupLocationStatus{
				Node:    survey.Nodes.Name(l.NodeID),
				At:      l.At,
				Storage: l.Storage,
				Down:    !survey.Nodes.Up(l.NodeID),
				Removed: !survey.Nodes.IsMember(l.NodeID),
			})
		}
		all = append(all, s)
	}
	if len(all) == 0 {
		return nil, nil
	}
	return &all[0], all
}
