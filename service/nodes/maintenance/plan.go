package maintenance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// healthyFor is how long a node and the services must stay healthy before the next node begins.
const healthyFor = 10 * time.Second

// planner takes a run one phase further. It does no I/O.
type planner struct {
	facts
	// leading is when this manager became the leader. Time without a leader does not count for timeouts.
	leading time.Time
	run     *api.Maintenance
	// changed has the nodes and tasks that must be stored together with the run.
	changed []api.Object
}

// plan returns the next state of the cluster's run, which must be running.
func plan(f facts, leading time.Time) *planner {
	p := &planner{facts: f, leading: leading, run: cloneRun(latestRun(f.view))}
	if !slices.ContainsFunc(p.run.Steps, api.MaintenanceStep.IsActive) {
		p.beginBatch()
		return p
	}
	for i := range p.run.Steps {
		if step := &p.run.Steps[i]; step.IsActive() {
			p.advance(step)
		}
	}
	return p
}

// requests returns what the leader sends to the active nodes of a stored run, by node ID.
func requests(f facts) map[string]api.HostRequest {
	run := latestRun(f.view)
	all := map[string]api.HostRequest{}
	for _, step := range run.Steps {
		n, ok := f.view.Nodes.Get(step.NodeID)
		if !ok || !step.IsActive() {
			continue
		}
		request := api.HostRequest{RunID: run.ID, Confirm: step.Phase == api.StepInstalling && f.memberProblem(n) == ""}
		switch {
		case f.quorumRisk(n.ID, run.AllowManagerOutage) != "": // Another manager may have failed since the phase began.
		case step.Phase == api.StepRebooting:
			request.Reboot = step.Boot
		case step.Phase == api.StepInstalling:
			request.Install = step.SHA256
		}
		all[n.ID] = request
	}
	return all
}

// stopReason says why no further node may begin. It returns "" if the run goes on.
func (p *planner) stopReason() string {
	switch {
	case p.run.Message != "":
		return "the run has stopped at a failure"
	case p.run.Canceled:
		return "the run was canceled"
	case p.run.Unattended:
		if _, isOpen := windowOpenSince(p.view.Cluster(), p.now); !isOpen {
			return "the maintenance window has closed"
		}
	}
	return ""
}

// beginBatch chooses the next manager or the next workers, or ends the run. It sorts each time, because the leader and
// the roles may have changed.
func (p *planner) beginBatch() {
	var pending []*api.MaintenanceStep
	for i := range p.run.Steps {
		if step := &p.run.Steps[i]; step.Phase == api.StepPending {
			pending = append(pending, step)
		}
	}
	if len(pending) == 0 || p.stopReason() != "" {
		p.endRun()
		return
	}
	slices.SortStableFunc(pending, func(a, b *api.MaintenanceStep) int { return cmp.Compare(p.rank(a.NodeID), p.rank(b.NodeID)) })
	size := min(p.run.Parallelism, len(pending))
	if p.isManager(pending[0].NodeID) {
		size = 1
	}
	// Members of an anti-affinity group stop in turn. Two nodes with members of two groups could wait for each other.
	var taken []string
	for _, step := range pending[:size] {
		if p.run.Kind == api.MaintenanceReboot {
			groups := orchestrator.ApartGroupsOn(p.view, step.NodeID)
			if slices.ContainsFunc(groups, func(key string) bool { return slices.Contains(taken, key) }) {
				continue
			}
			taken = append(taken, groups...)
		}
		p.enter(step, api.StepWaiting)
	}
	p.run.Baseline = nil
}

func (p *planner) endRun() {
	reason := p.stopReason()
	for i := range p.run.Steps {
		if step := &p.run.Steps[i]; step.Phase == api.StepPending {
			p.endStep(step, api.StepSkipped, reason)
		}
	}
	p.run.EndedAt, p.run.Baseline = p.now, nil
	switch {
	case p.run.Message != "":
		// A cancellation that came before the failure does not dismiss the failure.
		p.run.State, p.run.Canceled = api.MaintenanceFailed, false
	case p.run.Canceled:
		p.run.State = api.MaintenanceCanceled
	default:
		p.run.State = api.MaintenanceCompleted
	}
}

func (p *planner) advance(step *api.MaintenanceStep) {
	n, exists := p.view.Nodes.Get(step.NodeID)
	isReversible := step.Phase == api.StepWaiting || step.Phase == api.StepMoving || step.Phase == api.StepDraining
	switch {
	case !exists && isReversible:
		p.endStep(step, api.StepSkipped, "the node was removed")
	case !exists:
		p.fail(step, "the node was removed")
	case isReversible && p.stopReason() != "":
		p.endStep(step, api.StepSkipped, p.stopReason())
	case p.hosts[n.ID].Failure != "":
		p.fail(step, p.hosts[n.ID].Failure)
	case isReversible && n.Rebooting && n.Spec.Availability != availabilityDuring(step):
		p.fail(step, "a user changed its availability to "+string(n.Spec.Availability))
	case step.Phase == api.StepWaiting:
		p.begin(step, n)
	case step.Phase == api.StepMoving:
		p.awaitMoves(step, n)
	case step.Phase == api.StepDraining:
		p.awaitDrain(step, n)
	case step.Phase == api.StepRebooting:
		p.awaitReturn(step, n, p.hosts[n.ID].Boot != step.Boot, cmp.Or(p.restartRisk(n), "the host has not shut down yet"))
	case step.Phase == api.StepInstalling:
		p.awaitReturn(step, n, p.hosts[n.ID].Installed, "the installation has not finished")
	case step.Phase == api.StepRecovering:
		p.awaitRecovery(step, n)
	default:
		p.fail(step, fmt.Sprintf("the leader's version of shoal does not know the phase %q", step.Phase))
	}
}

func (p *planner) begin(step *api.MaintenanceStep, n *api.Node) {
	if reason := p.hosts[n.ID].OptOut[p.run.Kind]; reason != "" {
		p.endStep(step, api.StepSkipped, reason)
		return
	}
	if p.waitsFor(step, p.restartRisk(n), p.workInProgress(n.ID)) {
		return
	}
	if p.run.Kind == api.MaintenanceReboot && p.waitsFor(step, orchestrator.MemberObstacle(p.view, n.ID, p.now)) {
		return
	}
	if p.run.Baseline == nil {
		p.run.Baseline = p.baseline(p.activeNodes())
	}
	if p.run.Kind == api.MaintenanceReboot {
		p.beginMoves(step, n)
	} else {
		p.enter(step, api.StepInstalling)
	}
}

func (p *planner) activeNodes() (ids []string) {
	for _, step := range p.run.Steps {
		if step.IsActive() {
			ids = append(ids, step.NodeID)
		}
	}
	return ids
}

// restartRisk says why a node must not restart now. It returns "" if it may.
func (p *planner) restartRisk(n *api.Node) string {
	return cmp.Or(p.nodeProblem(n), p.quorumRisk(n.ID, p.run.AllowManagerOutage))
}

// awaitReturn waits until a node has finished its reboot or installation, and is a healthy member again.
func (p *planner) awaitReturn(step *api.MaintenanceStep, n *api.Node, isFinished bool, unfinished string) {
	problem := p.nodeProblem(n)
	switch {
	case problem != "" && p.locksOnRestart(n.ID):
		problem = `the manager is not back; when its daemon has started, run "shoal swarm unlock" on it`
	case problem != "" && !n.NoEngine:
		problem = "the node is not back"
	case problem == "" && !isFinished:
		problem = unfinished
	}
	if p.waitsFor(step, problem) {
		return
	}
	p.reactivate(step)
	step.Index = p.view.Index
	p.enter(step, api.StepRecovering)
}

func (p *planner) awaitRecovery(step *api.MaintenanceStep, n *api.Node) {
	problem := cmp.Or(p.nodeProblem(n), p.unrecovered(p.run.Baseline))
	if problem == "" && p.isManager(n.ID) && p.hosts[n.ID].Applied < step.Index {
		problem = "the manager has not caught up with the leader"
	}
	switch {
	case p.waitsFor(step, problem):
		step.HealthySince = time.Time{}
	case step.HealthySince.Before(p.leading) || step.HealthySince.After(p.now):
		step.HealthySince, step.Message = p.now, ""
	case p.now.Sub(step.HealthySince) >= healthyFor:
		p.endStep(step, api.StepDone, "")
	}
}

// waitsFor reports whether one of the problems is not empty. It shows that problem, or fails the step after the timeout.
func (p *planner) waitsFor(step *api.MaintenanceStep, problems ...string) bool {
	problem := cmp.Or(problems...)
	if problem == "" {
		return false
	}
	step.Message = problem
	if step.Since.After(p.now) { // The clock was set back.
		step.Since = p.now
	}
	if min(p.now.Sub(step.Since), p.now.Sub(p.leading)) >= p.run.Timeout {
		p.fail(step, fmt.Sprintf("%s (timeout of %s while %s)", problem, p.run.Timeout, step.Phase))
	}
	return true
}

func (p *planner) enter(step *api.MaintenanceStep, phase api.StepPhase) {
	step.Phase, step.Since, step.Message = phase, p.now, ""
}

func (p *planner) fail(step *api.MaintenanceStep, reason string) {
	p.run.Message = cmp.Or(p.run.Message, "node "+step.Node+": "+reason)
	p.endStep(step, api.StepFailed, reason)
}

func (p *planner) endStep(step *api.MaintenanceStep, phase api.StepPhase, message string) {
	p.reactivate(step)
	p.enter(step, phase)
	step.Message = message
	summary := summaryOf(*step)
	if phase != api.StepDone {
		summary.Held = step.Held // The orchestrator has yet to place the tasks that wait for the node.
	}
	*step = summary
}
