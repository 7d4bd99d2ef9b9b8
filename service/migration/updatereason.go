package migration

import (
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

var (
	culpritText  = lazyregexp.New(`due to failure or early termination of task (\w+)`)
	failuresText = lazyregexp.New(` with failures in (\d+) `)
)

// updateReason derives a reason from the message of an update's status, which is all that release 0.3.0 stores.
func updateReason(text string) (r api.Reason) {
	begins := func(prefix string) bool { return strings.HasPrefix(text, prefix) }
	text, r.NoNode, _ = strings.Cut(text, "; it waits for a node: ")
	r.OldTaskKept = strings.HasSuffix(text, "; the old task was not stopped")
	if m := culpritText().FindStringSubmatch(text); m != nil {
		r.Task = m[1]
	}
	if m := failuresText().FindStringSubmatch(text); m != nil {
		r.Failures, _ = strconv.Atoi(m[1]) // The error is ignored, because the matched text contains only digits.
	}
	head, cause, beforeFailed := strings.Cut(text, ": shoal.before failed: ")
	switch {
	case begins("update waits for shoal.before"):
		r.Code = api.ReasonBeforeRunning
	case beforeFailed:
		r.Code, r.Task, r.Cause = api.ReasonBeforeFailed, head[strings.LastIndexByte(head, ' ')+1:], cause
	case begins("new version ended: "):
		r.Code = api.ReasonCanaryEnded
	case r.Task != "", begins("update rolled back "):
		r.Code = api.ReasonTaskFailed
	case begins("update in progress"):
		r.Code = api.ReasonUpdating
	case begins("update completed"):
		r.Code = api.ReasonUpdateCompleted
	case begins("manually requested rollback"):
		r.Code = api.ReasonRollbackRequested
	case begins("rollback completed"):
		r.Code = api.ReasonRollbackCompleted
	case text == "service stopping":
		r.Code = api.ReasonServiceStopping
	case text == "service stopped":
		r.Code = api.ReasonServiceStopped
	case text == "service starting":
		r.Code = api.ReasonServiceStarting
	case begins("service started"):
		r.Code = api.ReasonServiceStarted
	}
	return r
}
