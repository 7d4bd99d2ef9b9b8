package api

import (
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// The files fromtext*.go are the only code that interprets shoal's messages. Docker's API and Docker's client pass on only
// the text of a status or an error, so these files derive a Reason from it. Stored statuses may have these texts, too.

var (
	backoffText = lazyregexp.New(`(?s)^restart (?:\d+ )?waits until \S+ UTC( after a failure| after (\d+) failures in a row)?(?:: (.*))?`)
	portText    = lazyregexp.New(` is already in use on .*? by (.*)$`)
)

func taskReasonFromText(text string) (r Reason) {
	begins := func(prefix string) bool { return strings.HasPrefix(text, prefix) }
	contains := func(part string) bool { return strings.Contains(text, part) }
	switch {
	case begins("restart "):
		m := backoffText().FindStringSubmatch(text)
		if m == nil {
			break
		}
		r.Code, r.Cause = ReasonBackoff, m[3]
		r.CauseCode = taskReasonFromText(r.Cause).Code
		if m[1] != "" {
			n, _ := strconv.Atoi(m[2]) // the text for a single failure has no number
			r.Failures = max(n, 1)
		}
	case text == "its node is down (shoal.stay)":
		r.Code = ReasonStaysOnNode
	case text == "exclusive: stopped because its node did not renew the lease":
		r.Code = ReasonLeaseExpired
	case text == "exclusive: stopped because its node could not renew the lease with the managers":
		r.Code = ReasonLeaseLost
	case begins("exclusive: "):
		r.Code = ReasonWaitsForLease
	case begins("one writer: "):
		r.Code = ReasonWaitsForWriter
	case begins(WaitsForMemberPrefix):
		r.Code = ReasonWaitsForMember
	case begins(WaitsForDependentPrefix):
		r.Code = ReasonWaitsForDependent
	case begins("image: "):
		r.Code = ReasonPulling
	case contains("no suitable node"):
		r.Code, r.Volume = ReasonNoSuitableNode, begins("no suitable node (volume ")
	case contains(" is gone from its home "):
		r.Code, r.Volume = ReasonVolumeMissing, true
	case begins("starting container failed"):
		r.Code = ReasonStartFailed
	case contains("stopped outside of shoal"):
		r.Code = ReasonStoppedOutside
	case text == "stopped with its engine", text == "container was removed outside of shoal":
		r.Code = ReasonInterrupted
	case begins("task: non-zero exit (") && contains("): OOM killed"):
		r.Code = ReasonOOMKilled
	case contains("No such image"):
		r.Code = ReasonNoImage
	case begins("volume "):
		r.Code, r.Volume = ReasonUnschedulable, true
	case contains(" is already in use on "):
		if m := portText().FindStringSubmatch(text); m != nil {
			r.Code, r.Owner = ReasonPortInUse, m[1]
		}
	}
	return r
}

func nodeReasonFromText(text string) (r Reason) {
	switch {
	case text == "the node left the swarm":
		r.Code = ReasonNodeLeft
	case strings.HasPrefix(text, "no heartbeat since "):
		r.Code = ReasonNoHeartbeat
	}
	for _, word := range []string{WarningFlapping, WarningCloned, WarningNetworkless} {
		if strings.HasPrefix(text, word+": ") || strings.Contains(text, "; "+word+": ") {
			r.Warnings = append(r.Warnings, word)
		}
	}
	return r
}
