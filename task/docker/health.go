package docker

import (
	"cmp"
	"fmt"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// quietAfter is how long a request to the engine may go unanswered before the node reports that it should
	// get no new tasks, because new tasks would have to wait. The timeout is short because a false alarm
	// costs little.
	quietAfter = 1500 * time.Millisecond
	// goneAfter is how long the engine may be unresponsive before the node reports that it cannot run tasks
	// at all, so that its tasks are replaced. The value equals Swarm's heartbeat timeout. It allows for the
	// restart of a busy engine, which takes several seconds.
	goneAfter = 15 * time.Second
	// steadyAfter is how long an engine must keep responding before its count of outages is reset.
	steadyAfter = 30 * time.Second
	// holdMin and holdMax are the shortest and longest time that a flapping engine must keep responding
	// before its node gets new tasks again. The wait applies from the second outage on. It is needed because
	// each state change writes an entry to the managers' raft log, and tasks on a flapping engine would not
	// run for long.
	holdMin = 2 * time.Second
	holdMax = 16 * time.Second
)

// engineState is an engine's state as reported to the managers.
type engineState int

const (
	engineUnknown engineState = iota // no request has been sent yet, or the first request is still unanswered
	engineAnswers
	engineSilent // the engine is unresponsive, and the node should get no new tasks
	engineGone   // the engine is down, and the node's tasks should be replaced
)

// engineHealth derives an engine's state from the timing of requests to the engine and of its responses.
type engineHealth struct {
	state engineState
	why   string // the reason for the states engineSilent and engineGone

	pendingSince    time.Time // start time of the oldest unanswered request; zero if no request is pending
	err             string    // error of the last request; "" if it succeeded
	respondingSince time.Time // the time since which the engine has been responding
	outages         int       // number of consecutive outages that were less than steadyAfter apart
}

func (l *engineHealth) asked(now time.Time) {
	if l.pendingSince.IsZero() {
		l.pendingSince = now
	}
}

func (l *engineHealth) answers(now time.Time) {
	l.pendingSince, l.err = time.Time{}, ""
	if l.respondingSince.IsZero() {
		l.respondingSince = now
	}
}

func (l *engineHealth) fails(now time.Time, err error) {
	l.asked(now)
	l.err, l.respondingSince = err.Error(), time.Time{}
}

// evaluate updates the engine's state. It returns the time at which the state will next change if no response
// arrives, or zero if no change is pending.
func (l *engineHealth) evaluate(now time.Time) (next time.Time) {
	quiet := l.pendingSince.Add(quietAfter)
	if l.state == engineUnknown && l.err != "" {
		quiet = l.pendingSince // the engine has never responded, so report the error immediately
	}
	switch {
	case l.pendingSince.IsZero():
		return l.answering(now)
	case now.Before(quiet):
		return quiet
	case !now.Before(l.pendingSince.Add(goneAfter)):
		if l.state != engineGone {
			l.state, l.why = engineGone, "Docker engine: "+cmp.Or(l.err, "no answer")
		}
		return time.Time{}
	}
	l.respondingSince = time.Time{}
	if l.state == engineUnknown || l.state == engineAnswers {
		l.beginOutage()
	}
	return l.pendingSince.Add(goneAfter)
}

// answering updates the state of an engine that has no unanswered requests. It returns the time of the next
// state change, or zero.
func (l *engineHealth) answering(now time.Time) (next time.Time) {
	steady := l.respondingSince.Add(steadyAfter)
	switch {
	case l.respondingSince.IsZero(): // no request has been sent to the engine yet
	case l.state == engineUnknown:
		l.state = engineAnswers
	case l.state == engineAnswers && !now.Before(steady):
		l.outages = 0
	case l.state == engineAnswers:
	case now.Before(l.respondingSince.Add(l.hold())):
		if l.state == engineGone { // the engine responds again, so its tasks no longer need to be replaced
			l.state, l.why = engineSilent, l.flappingMessage()
		}
		return l.respondingSince.Add(l.hold())
	default:
		l.state, l.why = engineAnswers, ""
	}
	return time.Time{}
}

// beginOutage records the start of an engine outage. The reported reason stays the same until the engine is
// considered healthy again, so that brief recoveries are not reported.
func (l *engineHealth) beginOutage() {
	if l.state == engineAnswers {
		l.outages++
	}
	l.state = engineSilent
	l.why = "Docker engine does not answer"
	if l.err != "" {
		l.why += ": " + l.err
	}
	if l.hold() > 0 { // true only for a flapping engine, not for an engine in its first outage
		l.why += fmt.Sprintf("; it has failed repeatedly, so the node gets tasks only after the engine has responded for %s", l.hold())
	}
}

// flappingMessage returns the status message for a flapping engine that was down and now responds again.
func (l *engineHealth) flappingMessage() string {
	return fmt.Sprintf("Docker engine responds again, but is unstable; the node gets tasks after the engine has responded for %s", l.hold())
}

// hold returns how long the engine must keep responding after an outage before its node gets new tasks again.
func (l *engineHealth) hold() time.Duration {
	if l.outages < 2 {
		return 0
	}
	return reconcile.Delay(holdMin, holdMax, l.outages-2)
}
