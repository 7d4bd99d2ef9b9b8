// Package alert tells people when something is wrong with the cluster, and when that is over. It runs on the
// leader, and only while there is a receiver.
package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"shoal/cluster/acme"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
	"shoal/service/scheduler"
	"shoal/service/volumeapi"
)

// The kinds of alerts.
const (
	kindCrashLoop   = "crash-loop"
	kindWaiting     = "waiting"
	kindUpdate      = "update"
	kindFollow      = "follow"
	kindCommit      = "commit"
	kindRepository  = "repository"
	kindJob         = "job"
	kindNode        = "node"
	kindDisk        = "disk"
	kindCertificate = "certificate"
	kindBackup      = "backup"
	kindCopy        = "copy"
	kindFailover    = "failover"
)

const (
	// crashLoop is the number of failures in a row that are no accident, and stableRun how long a task
	// has to run to end that.
	crashLoop = 3
	stableRun = time.Minute
	// nodeGrace outlasts a restart of a daemon or engine, waitGrace a reboot, and copyGrace a few attempts.
	nodeGrace = 30 * time.Second
	waitGrace = 2 * time.Minute
	copyGrace = 5 * time.Minute
	// followGrace outlasts the outages and limits of registries and repositories.
	followGrace = time.Hour
	// failoverShown is how long a failover is news.
	failoverShown = time.Hour
	// A disk is full from diskFull percent on, and until it is below diskFine again.
	diskFull, diskFine = 90, 85
)

// facts are what alerts follow from.
type facts struct {
	view         *store.View
	disks        map[string]api.FileSystem // by node; one that has not answered is missing
	certificates []acme.Status
	now          time.Time
}

// condition is an alert as it is observed now.
type condition struct {
	api.Alert
	grace time.Duration // how long it has to last before anybody is told
	// lingers is set if it begins no alert, but does not end one either.
	lingers bool
	// happened is set for an event: receivers that were added later are not told.
	happened time.Time
}

// conditions returns what is wrong. It is pure.
func conditions(f facts) (all []condition) {
	for s := range f.view.Services.All() {
		if !s.Settings().Stopped {
			all = append(all, f.ofTasks(s)...)
			all = append(all, ofUpdate(s)...)
		}
		if name := s.Spec.Name; s.Followed != nil && s.Followed.Problem != "" {
			all = append(all, condition{Alert: alert(kindFollow, name, "service "+name+" cannot follow its image", s.Followed.Problem, "explain "+name), grace: followGrace})
		}
	}
	for g := range f.view.GitStacks.All() {
		all = append(all, ofRepository(g)...)
	}
	for n := range f.view.Nodes.All() {
		all = append(all, f.ofNode(n)...)
	}
	for _, c := range f.certificates {
		// A new leader knows no problem before it has tried: only a certificate that is in order ends the alert.
		inOrder := c.Source != acme.FromCluster && c.Until.Sub(f.now) > c.Until.Sub(c.Since)/3
		if c.Problem != "" || !inOrder {
			all = append(all, condition{Alert: alert(kindCertificate, c.Name, "the certificate of "+c.Name+" cannot be had or renewed", c.Problem, "http ls"), lingers: c.Problem == ""})
		}
	}
	for _, v := range volumeapi.In(f.view) {
		all = append(all, f.ofVolume(v)...)
	}
	return all
}

// maxReason keeps messages within what all receivers take.
const maxReason = 240

func alert(kind, name, summary, reason, command string) api.Alert {
	if reason = strings.Join(strings.Fields(reason), " "); len(reason) > maxReason {
		reason = strings.ToValidUTF8(reason[:maxReason], "") + "..."
	}
	return api.Alert{Kind: kind, Name: name, Summary: summary, Reason: reason, Command: "shoal " + command}
}

// ofTasks returns at most one condition of each kind for a service, however many tasks have it.
func (f facts) ofTasks(s *api.Service) (all []condition) {
	name, job := s.Spec.Name, api.Job(s.Spec.Mode) || s.Schedule != nil
	var looping, lingering, waiting, failed *api.Task
	for t := range f.view.Tasks.By(store.ByService, s.ID) {
		switch state := t.Status.State; {
		case !scheduler.Wanted(t) || t.OneOff != nil || state == swarm.TaskStateComplete:
		case api.Terminal(state) && f.now.Sub(t.UpdatedAt) > nodeGrace: // its restart policy has given up
			failed = t
		case t.Failures >= crashLoop && state != swarm.TaskStateRunning:
			looping = t
		case t.Failures >= crashLoop && f.now.Sub(t.UpdatedAt) < stableRun:
			lingering = t
		case t.NodeID == "" && t.Status.Err != "" && t.Failures == 0:
			waiting = t
		}
	}
	switch {
	case job:
	case failed != nil:
		all = append(all, condition{Alert: alert(kindCrashLoop, name, "service "+name+" has failed, and is not restarted", failed.Status.Err, "explain "+name)})
	case looping != nil || lingering != nil:
		why := f.lastError(cmp.Or(looping, lingering))
		all = append(all, condition{Alert: alert(kindCrashLoop, name, "service "+name+" fails again and again", why, "service logs "+name), lingers: looping == nil})
	}
	if waiting != nil {
		all = append(all, condition{Alert: alert(kindWaiting, name, "service "+name+" has tasks without a node", waiting.Status.Err, "explain "+name), grace: waitGrace})
	}
	if job {
		all = append(all, ofJob(s, cmp.Or(failed, looping))...)
	}
	return all
}

// lastError returns why the last task before one in its slot has failed.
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

// ofJob returns a condition while the last run of a job that has ended is one that failed.
func ofJob(s *api.Service, failed *api.Task) []condition {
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

func ofUpdate(s *api.Service) []condition {
	u, name := s.UpdateStatus, s.Spec.Name
	if u == nil || u.StartedAt == nil {
		return nil
	}
	c := condition{happened: *u.StartedAt}
	switch {
	case u.State == swarm.UpdateStatePaused || u.State == swarm.UpdateStateRollbackPaused:
		c = condition{Alert: alert(kindUpdate, name, "the update of service "+name+" has failed, and is paused", u.Message, "explain "+name)}
	case u.State == swarm.UpdateStateRollbackCompleted && service.UpdateFailed(u):
		c.Alert = alert(kindUpdate, name, "the update of service "+name+" was rolled back", u.Message, "service ps --no-trunc "+name)
	case u.State != swarm.UpdateStateCompleted && u.State != swarm.UpdateStateRollbackCompleted:
		c.Kind, c.Name, c.lingers = kindUpdate, name, true // the next attempt is under way
	default:
		return nil
	}
	c.Occasion = u.StartedAt.UTC().Format(time.RFC3339Nano)
	return []condition{c}
}

func ofRepository(g *api.GitStack) (all []condition) {
	name, look := g.Stack, "stack status "+g.Stack
	if g.Problem != "" {
		all = append(all, condition{Alert: alert(kindRepository, name, "the repository of stack "+name+" cannot be read", g.Problem, look), grace: followGrace})
	}
	switch d := g.Last; {
	case d == nil || d.State == api.GitDeployed:
	case d.State == api.GitDeploying:
		all = append(all, condition{Alert: api.Alert{Kind: kindCommit, Name: name}, lingers: true}) // the next attempt is under way
	default:
		c := condition{Alert: alert(kindCommit, name, "stack "+name+" does not run its newest commit", d.String(), look)}
		c.Occasion = d.Commit
		all = append(all, c)
	}
	return all
}

func (f facts) ofNode(n *api.Node) (all []condition) {
	name := control.NodeName(f.view, n.ID)
	// A drained node is being worked on.
	if n.Status.State == swarm.NodeStateDown && n.Status.Message != control.NodeLeft {
		all = append(all, condition{
			Alert: alert(kindNode, name, "node "+name+" is down", f.whyDown(n), "node ls"),
			grace: nodeGrace, lingers: n.Spec.Availability == swarm.NodeAvailabilityDrain,
		})
	}
	if disk, known := f.disks[n.ID]; !known || disk.Full() >= diskFine {
		why := fmt.Sprintf("%s is %.0f %% full, with %s free", disk.Dir, disk.Full(), units.HumanSize(float64(disk.Free)))
		all = append(all, condition{Alert: alert(kindDisk, name, "the disk of node "+name+" is nearly full", why, "df"), lingers: disk.Full() < diskFull})
	}
	return all
}

// whyDown returns why a node is DOWN, and which services get no replacement for their tasks there.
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
