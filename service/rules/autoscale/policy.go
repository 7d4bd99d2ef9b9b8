package autoscale

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// maxGap is the longest interval between two autoscaling decisions that still counts as continuous observation.
	maxGap = time.Minute
	// revertedCooldownFactor multiplies the scale-down cooldown after a scale-down had to be reverted.
	revertedCooldownFactor = 12
)

// Input holds the data that an autoscaling decision depends on, apart from earlier decisions.
type Input struct {
	Now      time.Time
	Replicas int    // the current number of replicas
	Tasks    []Task // the running tasks
	Unplaced int    // number of tasks that are waiting to be scheduled on a node
	Starting int    // number of tasks that are being prepared or started, in slots that have not failed before
	// Scaled is when the autoscaler last changed the number of replicas. It is zero if the autoscaler never has.
	Scaled time.Time
	// Sleepless is the reason why the service must not scale to zero even when it is unused. It is "" if the
	// service may scale to zero.
	Sleepless string
	// Most is the maximum number of replicas that the quota of the service's stack allows, and Quota
	// describes that limit. Quota is "" if no quota applies.
	Most  int
	Quota string
}

// Decision is the number of replicas that the autoscaler chose, with the reason.
type Decision struct {
	Replicas int // equals the current number if no scaling is needed
	Range    Range
	Why      string
	Sees     []string
}

// Policy makes the autoscaling decisions for one service. It only keeps the history that scaling down depends
// on. A new Policy, for example after a leader change, therefore only delays the next scale-down.
type Policy struct {
	at       time.Time // time of the last decision
	replicas int       // number of replicas at the last decision
	calm     time.Time // since when fewer replicas would have been enough
	// most is the highest number of replicas that was needed at any time since the service first could have
	// run with fewer replicas (the time in calm).
	most    int
	reduced time.Time // time of the last scale-down
	regret  time.Time // when the service last had to scale up soon after a scale-down
	settled int       // number of tasks that had been running for longer than warmUp at the last decision
	// absent is the time from which the replicas that are not running now count as unused. No task that had
	// finished warming up has exited since that time.
	absent time.Time
}

// Decide returns how many replicas the service should have.
func (p *Policy) Decide(s *Settings, in Input) Decision {
	counted, fresh, starting, why := count(in)
	p.observe(in, len(in.Tasks)-starting)
	r, label := s.Range(in.Now)
	d := Decision{Replicas: in.Replicas, Range: r}
	end := fmt.Sprintf("the maximum of the range is %d", r.Max)
	// A quota limits scaling up but never removes existing replicas.
	if most := max(in.Replicas, in.Most); in.Quota != "" && most < r.Max {
		r, end = Range{min(r.Min, most), most}, in.Quota
		if in.Replicas == most && most < d.Range.Min {
			p.restart(in.Now)
			d.Why = fmt.Sprintf("the minimum of the range is %d (%s), but %s", d.Range.Min, label, end)
			return d
		}
	}
	if in.Replicas == 0 && r.Min == 0 {
		d.Why = "scaled to zero: the next connection starts a task"
		if in.Sleepless != "" {
			d.Replicas, d.Why = 1, in.Sleepless
		}
		return d
	}
	d.Sees = append(d.Sees, why...)
	more, fewer := 0, 0
	var busiest load
	loads := s.loads(counted, fresh)
	for _, l := range loads {
		if l.tasks == 0 {
			break
		}
		d.Sees = append(d.Sees, l.String())
		if n := l.more(in.Replicas); n > more {
			more, busiest = n, l
		}
		fewer = max(fewer, l.fewer(in.Replicas))
	}
	if n := r.Clamp(max(in.Replicas, more)); in.Replicas != r.Clamp(in.Replicas) {
		d.Replicas, d.Why = n, "range "+label
		return d
	}
	if r.Min == 0 {
		sleep, why := s.idle(in, counted, in.Now.Sub(p.absent))
		d.Sees = append(d.Sees, why)
		if sleep {
			d.Replicas, d.Why = 0, why
			return d
		}
		r.Min = 1
	}
	switch {
	case len(counted) == 0:
		p.restart(in.Now)
		d.Why = "holding: no task has usable metrics"
	case more > in.Replicas && in.Replicas == r.Max:
		p.restart(in.Now)
		d.Why = fmt.Sprintf("the load needs %d replicas (%s), but %s", more, busiest, end)
	case more > in.Replicas && in.Unplaced > 0:
		p.restart(in.Now)
		d.Why = fmt.Sprintf("holding: the load needs %d replicas (%s), but %d tasks are already waiting for a node", more, busiest, in.Unplaced)
	case more > in.Replicas:
		d.Replicas, d.Why = min(more, r.Max), busiest.String()
		if in.Now.Sub(p.reduced) < revertedCooldownFactor*s.Cooldown {
			p.regret = in.Now
		}
	case fewer >= in.Replicas:
		p.restart(in.Now)
		d.Why = whyNotFewer(loads, in.Replicas)
	case in.Replicas == r.Min && d.Range.Min == 0:
		d.Why = "one replica is enough while the service is in use"
	case in.Replicas == r.Min:
		d.Why = fmt.Sprintf("fewer replicas would be enough, but the minimum of the range is %d", r.Min)
	case starting > 0:
		d.Why = "fewer replicas may be enough: waiting until all tasks have started"
	default:
		p.reduce(s, in, fewer, &d)
	}
	return d
}

// idle reports whether the service has been unused for long enough to scale to zero, and returns an
// explanation. absent is how long the replicas that are not running now have been down or only crashing. No
// client can have used them during that time.
func (s *Settings) idle(in Input, counted []Task, absent time.Duration) (sleep bool, why string) {
	switch {
	case in.Sleepless != "":
		return false, "not scaled to zero even if unused: " + in.Sleepless
	case len(in.Tasks) == 0:
		patience := s.Idle
		if in.Starting > 0 { // A short idle timeout must not abort every slow task start.
			patience = max(patience, defaultIdle)
		}
		why = "no task kept running in the last " + absent.Round(time.Second).String()
		if absent < patience {
			return false, why + ", scales to zero after " + patience.String()
		}
		return true, why + ": see 'shoal service ps'"
	case slices.ContainsFunc(in.Tasks, func(t Task) bool { return t.Silent && in.Now.Sub(t.Since) < defaultIdle }):
		return false, "not scaled to zero: a task does not accept connections yet"
	case len(counted) < len(in.Tasks), len(counted) < in.Replicas && absent < s.Idle:
		return false, "not scaled to zero: it is unknown how long the service has been unused"
	}
	idle := counted[0].Usage.Idle
	for _, t := range counted {
		idle = min(idle, t.Usage.Idle)
	}
	why = "no connection for " + idle.Round(time.Second).String()
	switch {
	case idle == 0:
		return false, "in use"
	case idle < s.Idle:
		return false, why + ", scales to zero after " + s.Idle.String()
	}
	return true, why
}

// observe updates the history before a decision. If the autoscaler or a user has changed the number of
// replicas since the last decision, the scale-down cooldown starts again. If the clock was set back, all
// recorded times are discarded.
func (p *Policy) observe(in Input, settled int) {
	gap := in.Now.Sub(p.at)
	if gap < 0 {
		*p = Policy{}
	}
	anew := gap < 0 || gap > maxGap || in.Replicas != p.replicas
	if anew {
		p.restart(in.Now)
	}
	if anew || settled < p.settled {
		p.absent = in.Now
	}
	// A client's connection may scale the service up from zero between two decisions.
	if in.Scaled.After(p.absent) && !in.Scaled.After(in.Now) {
		p.absent = in.Scaled
	}
	p.at, p.replicas, p.settled = in.Now, in.Replicas, settled
}

func (p *Policy) restart(now time.Time) { p.calm, p.most = now, 0 }

// reduce scales the service down once fewer replicas have been enough for the whole cooldown. It removes only
// the replicas that were unneeded at all times during that period, and at most half of all replicas. If the
// last scale-down had to be reverted, it waits longer.
func (p *Policy) reduce(s *Settings, in Input, fewer int, d *Decision) {
	p.most = max(p.most, fewer)
	n := max(p.most, (in.Replicas+1)/2, d.Range.Min, 1)
	due := p.calm.Add(s.Cooldown)
	if patient := p.regret.Add(revertedCooldownFactor * s.Cooldown); patient.After(due) {
		due = patient
	}
	if wait := due.Sub(in.Now); wait > 0 {
		d.Why = fmt.Sprintf("%d replicas would be enough: scaling down in %s if the load stays low", n, wait.Round(time.Second))
		return
	}
	p.reduced = in.Now
	d.Replicas, d.Why = n, fmt.Sprintf("%d replicas were enough for %s", n, in.Now.Sub(p.calm).Round(time.Second))
}

// count returns the tasks whose metrics count, and the new tasks whose metrics already reflect real work. It
// also returns the number of tasks that are still warming up, and an explanation of why some metrics do not
// count.
func count(in Input) (counted, fresh []Task, starting int, why []string) {
	silent := 0
	for _, t := range in.Tasks {
		age := in.Now.Sub(t.Since) // The age is negative if the clock was set back. It is then treated as unknown.
		switch {
		case age >= 0 && age < warmUp:
			if starting++; age >= firstWork && t.Usage.At.After(t.Since) {
				fresh = append(fresh, t)
			}
		case t.Usage.At.IsZero() || in.Now.Sub(t.Usage.At).Abs() > maxAge:
			silent++
		default:
			counted = append(counted, t)
		}
	}
	var parts []string
	if starting > 0 {
		parts = append(parts, fmt.Sprintf("%d started less than %s ago", starting, warmUp))
	}
	if silent > 0 {
		parts = append(parts, fmt.Sprintf("%d without metrics in the last %s", silent, maxAge))
	}
	if n := in.Replicas - len(in.Tasks); n > 0 {
		parts = append(parts, fmt.Sprintf("%d not running", n))
	}
	if len(parts) > 0 {
		why = []string{fmt.Sprintf("%d of %d tasks have usable metrics: %s", len(counted), max(in.Replicas, len(in.Tasks)), strings.Join(parts, ", "))}
	}
	return counted, fresh, starting, why
}
