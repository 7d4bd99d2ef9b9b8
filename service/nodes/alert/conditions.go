// Package alert sends notifications when the cluster has a problem and when the problem is resolved. It runs
// on the leader, and only while at least one alert receiver is configured.
package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// The kinds of alerts.
const (
	kindCrashLoop   = "crash-loop"
	kindWaiting     = "waiting"
	kindUpdate      = "update"
	kindDeployment  = "deployment"
	kindFollow      = "follow"
	kindCommit      = "commit"
	kindRepository  = "repository"
	kindJob         = "job"
	kindNode        = "node"
	kindFlapping    = "flapping"
	kindClone       = "clone"
	kindDisk        = "disk"
	kindCertificate = "certificate"
	kindBackup      = "backup"
	kindCopy        = "copy"
	kindFailover    = "failover"
	kindMaintenance = "maintenance"
)

const (
	// These grace periods delay an alert. nodeGrace is longer than a restart of the daemon or container
	// engine, waitGrace is longer than a reboot, and copyGrace is longer than a few volume replication
	// attempts.
	nodeGrace = 30 * time.Second
	waitGrace = 2 * time.Minute
	copyGrace = 5 * time.Minute
	// followGrace delays alerts about automatic image updates and git deployments. It is longer than typical
	// outages and rate limits of registries and git repositories.
	followGrace = time.Hour
	// failoverShown is how long after a volume failover the failover can still trigger an alert.
	failoverShown = time.Hour
	// A disk alert starts when the disk is at least diskFull percent full, and is resolved when usage drops
	// below diskFine percent.
	diskFull, diskFine = 90, 85
)

// facts holds the cluster state from which alerts are computed.
type facts struct {
	view         *store.View
	disks        map[string]api.FileSystem // disk usage by node ID; nodes that did not respond have no entry
	selfTests    map[string]nodeTests      // by node ID
	memory       map[string]nodeMemory     // by node ID, as disks
	certificates []acme.Status
	// routesByStack compiles the routes when it is first called, which a healthy cluster rarely needs.
	routesByStack func() map[string][]*route.Route
	now           time.Time
}

// condition is a currently observed problem that may trigger an alert.
type condition struct {
	api.Alert
	grace time.Duration // how long the problem must persist before receivers are notified
	// lingers is set if the condition keeps an existing alert open, but must not trigger a new alert.
	lingers bool
	// happened is the time of a one-time event. Receivers that were added after that time are not notified of
	// the event.
	happened time.Time
	// stacks are the stacks that the problem concerns. A problem of a node or of the whole cluster has none.
	stacks []string
}

// conditions returns all current problems of the cluster. It is a pure function.
func conditions(f facts) (all []condition) {
	for s := range f.view.Services.All() {
		all = append(all, ofStack(orchestrator.StackOf(f.view, s.Spec.Labels), f.serviceConditions(s))...)
	}
	for stack := range f.view.Deployments.Keys(store.ByStack) {
		if g, ok := f.view.GitStacks.One(store.ByName, stack); ok && g.PreviewOf != "" {
			continue // The commit status tells the author of the branch.
		}
		last := deployments.Last(f.view, stack)
		all = append(all, ofStack(stack, append(deploymentConditions(f.view, last), f.watchConditions(last)...))...)
	}
	for g := range f.view.GitStacks.All() {
		all = append(all, ofStack(g.Stack, repositoryConditions(g))...)
	}
	for n := range f.view.Nodes.All() {
		all = append(all, f.selfTestConditions(n)...)
		all = append(all, f.nodeConditions(n)...)
		all = append(all, f.nodeMemoryConditions(n)...)
		all = append(all, f.hungMountConditions(n)...)
	}
	if c := f.view.Cluster(); c != nil && c.Maintenance.NeedsAttention() {
		kind := string(c.Maintenance.Kind)
		failure := alert(kindMaintenance, kind, "the "+kind+" of nodes has failed", c.Maintenance.Message, "swarm maintenance")
		all = append(all, condition{Alert: failure})
	}
	all = append(all, f.certificateConditions()...)
	for _, v := range volumeapi.In(f.view) {
		all = append(all, ofStack(v.Stack, f.volumeConditions(v))...)
	}
	for t := range f.view.FullBackupTargets.All() {
		all = append(all, f.fullBackupConditions(t.Status())...)
		all = append(all, verificationConditions(t.Status())...)
	}
	return slices.DeleteFunc(all, func(c condition) bool { return isVerificationCopy(f.view, c.Name) })
}

func (f facts) serviceConditions(s *api.Service) (all []condition) {
	if !s.Settings().Stopped {
		failures := slices.Concat(f.taskConditions(s), updateConditions(s), f.slowStartConditions(s))
		all = slices.Concat(withoutValues(f.view, s, failures), f.memoryConditions(s), f.routeConditions(s))
	}
	if name := s.Spec.Name; s.Followed != nil && s.Followed.Problem != "" {
		failure := alert(kindFollow, name, "automatic image updates of service "+name+" are failing", s.Followed.Problem, "explain "+name)
		all = append(all, condition{Alert: failure, grace: followGrace})
	}
	return all
}

// maxReason limits the length of an alert's reason, so that messages stay within the size limits of all receivers.
const maxReason = 240

func alert(kind, name, summary, reason, command string) api.Alert {
	if reason = strings.Join(strings.Fields(reason), " "); len(reason) > maxReason {
		reason = strings.ToValidUTF8(reason[:maxReason], "") + "..."
	}
	return api.Alert{Kind: kind, Name: name, Summary: summary, Reason: reason, Command: "shoal " + command}
}

// taskConditions returns the alert conditions for a service's tasks. It returns at most one condition of each kind,
// even if several tasks are affected.
func (f facts) taskConditions(s *api.Service) (all []condition) {
	name, job := s.Spec.Name, api.Job(s.Spec.Mode) || s.Schedule != nil
	var looping, lingering, waiting, failed *api.Task
	for t := range f.view.Tasks.By(store.ByService, s.ID) {
		if t.OneOff != nil {
			continue
		}
		switch health.TroubleOf(health.StoredTask(t), f.now.Sub(t.UpdatedAt)) {
		case health.NotRestarted:
			failed = t
		case health.CrashLoop:
			looping = t
		case health.Recovering:
			lingering = t
		case health.NoNode:
			waiting = t
		}
	}
	switch {
	case job:
	case failed != nil:
		all = append(all, condition{Alert: alert(kindCrashLoop, name, "service "+name+" has failed and will not be restarted", failed.Status.Err, "explain "+name)})
	case looping != nil || lingering != nil:
		why := f.lastError(cmp.Or(looping, lingering))
		all = append(all, condition{Alert: alert(kindCrashLoop, name, "service "+name+" is failing repeatedly", why, "service logs "+name), lingers: looping == nil})
	}
	if waiting != nil {
		all = append(
			all,
			condition{Alert: alert(kindWaiting, name, "service "+name+" has tasks without a node", waiting.Status.Err, "explain "+name), grace: waitGrace},
		)
	}
	if job {
		all = append(all, jobConditions(s, cmp.Or(failed, looping))...)
	}
	return all
}

// lastError returns the error of the most recent failed task in the same slot as t.
func (f facts) lastError(t *api.Task) string {
	last := t
	for o := range f.view.Tasks.By(store.ByService, t.ServiceID) {
		ended := api.Terminal(o.Status.State) && o.Status.Err != ""
		if o.OneOff == nil && o.Slot == t.Slot && o.Home == t.Home && ended && (last == t || o.CreatedAt.After(last.CreatedAt)) {
			last = o
		}
	}
	return last.Status.Err
}

// jobConditions returns an alert condition if the most recent finished run of a job failed.
func jobConditions(s *api.Service, failed *api.Task) []condition {
	name := s.Spec.Name
	if s.Schedule == nil {
		if failed == nil {
			return nil
		}
		return []condition{{Alert: alert(kindJob, name, "job "+name+" fails", failed.Status.Err, "service logs "+name)}}
	}
	for _, run := range slices.Backward(s.Schedule.Runs) {
		switch run.Result {
		case api.RunComplete:
			return nil
		case api.RunFailed:
			return []condition{{Alert: alert(kindJob, name, "the last run of job "+name+" has failed", run.Err, "service runs "+name)}}
		}
	}
	return nil
}

func updateConditions(s *api.Service) []condition {
	u, name := health.StoredUpdate(s), s.Spec.Name
	if u.StartedAt == nil {
		return nil
	}
	c := condition{happened: *u.StartedAt}
	switch {
	case u.Paused():
		c = condition{Alert: alert(kindUpdate, name, "the update of service "+name+" has failed, and is paused", u.Message, "explain "+name)}
	case u.RolledBackAutomatically():
		c.Alert = alert(kindUpdate, name, "the update of service "+name+" was rolled back", u.Message, "service ps --no-trunc "+name)
	case u.InProgress():
		// Another update or a rollback is in progress, so keep any existing alert open.
		c.Kind, c.Name, c.lingers = kindUpdate, name, true
	default:
		return nil
	}
	c.Occasion = s.Rollout().ID
	return []condition{c}
}

// deploymentConditions returns a condition if a stack's last deployment was reverted, or has failed while no user was
// waiting for it.
func deploymentConditions(v *store.View, d *api.StoredDeployment) []condition {
	s := d.Status
	summary := "the deployment of stack " + s.Stack
	switch {
	case !s.HasEnded():
		// Another deployment is in progress, so keep any existing alert open.
		return []condition{{Alert: api.Alert{Kind: kindDeployment, Name: s.Stack}, lingers: true}}
	case !s.HasFailed() || s.Result == api.ReleaseCanceled:
		return nil
	case s.Result == api.ReleaseRollbackFailed:
		summary += " has failed, and so has its rollback"
	case s.ReturnedTo != 0:
		summary += " has failed, and was rolled back"
		isWorkingTarget := func(r *api.StoredRelease) bool { return r.Number == s.ReturnedTo && r.Worked() }
		if slices.ContainsFunc(releases.Of(v, s.Stack), isWorkingTarget) {
			summary += fmt.Sprintf(" to release %d", s.ReturnedTo)
		}
	case s.FailedLater || len(d.Images) > 0 && s.Result != api.ReleaseRolledBack: // The service's alert reports its rollback.
		summary += " has failed"
	default:
		return nil
	}
	c := condition{Alert: alert(kindDeployment, s.Stack, summary, s.Problem, "stack watch "+s.Stack), happened: s.EndedAt}
	c.Occasion = s.ID
	return []condition{c}
}

func repositoryConditions(g *api.GitStack) (all []condition) {
	name, look := g.Stack, "stack status "+g.Stack
	if g.PreviewOf != "" {
		return nil // A broken branch is ordinary work, and its commit status tells its author.
	}
	if w := g.Waiting; g.Problem == "" && w != nil && w.Problem != "" {
		all = append(all, condition{Alert: alert(kindRepository, name, "the checks of stack "+name+" cannot be read", w.String(), look), grace: followGrace})
	}
	if g.Problem != "" {
		all = append(all, condition{Alert: alert(kindRepository, name, "the git repository of stack "+name+" cannot be read", g.Problem, look), grace: followGrace})
	}
	switch d := g.Last; {
	case d == nil || d.State == api.GitDeployed:
	case d.State == api.GitDeploying:
		// Another deployment is in progress, so keep any existing alert open.
		all = append(all, condition{Alert: api.Alert{Kind: kindCommit, Name: name}, lingers: true})
	default:
		c := condition{Alert: alert(kindCommit, name, "stack "+name+" is not running the newest commit of its git repository", d.String(), look)}
		c.Occasion = d.Commit
		all = append(all, c)
	}
	return all
}

func (f facts) nodeConditions(n *api.Node) (all []condition) {
	name := control.NodeName(f.view, n.ID)
	// A drained node is under maintenance, so it does not trigger a new alert when it goes down.
	if health.OfStoredNode(n, nil).State == health.NodeDown {
		all = append(all, condition{
			Alert: alert(kindNode, name, "node "+name+" is down", f.whyDown(n), "node ls"),
			grace: nodeGrace, lingers: n.Spec.Availability == swarm.NodeAvailabilityDrain,
		})
	}
	if n.Outages.Flapping {
		all = append(all, condition{
			Alert:   alert(kindFlapping, name, "node "+name+" is flapping", api.FlappingReason(), "doctor"),
			lingers: n.Spec.Availability == swarm.NodeAvailabilityDrain,
		})
	}
	if reason := n.DuplicateReason(); reason != "" {
		all = append(all, condition{Alert: alert(kindClone, name, "node "+name+" was cloned", reason, "doctor")})
	}
	if disk, known := f.disks[n.ID]; !known || disk.Pressure() >= diskFine {
		why := fmt.Sprintf("%s is %.0f %% full, with %s free", disk.Dir, disk.Full(), units.HumanSize(float64(disk.Free)))
		if disk.InodesFull() > disk.Full() {
			why = fmt.Sprintf("%s uses %.0f %% of its inodes, and has room for %d more files", disk.Dir, disk.InodesFull(), disk.FreeInodes)
		}
		all = append(all, condition{Alert: alert(kindDisk, name, "the disk of node "+name+" is nearly full", why, "df"), lingers: disk.Pressure() < diskFull})
	}
	return all
}

// whyDown returns the reason why a node is DOWN, and lists the services whose tasks on that node are not replaced.
func (f facts) whyDown(n *api.Node) string {
	var names []string
	for t := range f.view.Tasks.By(store.ByNode, n.ID) {
		if s, ok := f.view.Services.Get(t.ServiceID); ok && f.view.StaysOnDownNode(t) {
			names = append(names, s.Spec.Name)
		}
	}
	if len(names) == 0 {
		return n.Status.Message
	}
	slices.Sort(names)
	return fmt.Sprintf("%s; tasks that are not replaced (%s): %s", n.Status.Message, api.StayLabel, strings.Join(slices.Compact(names), ", "))
}

const timeFormat = "2006-01-02 15:04 MST"
