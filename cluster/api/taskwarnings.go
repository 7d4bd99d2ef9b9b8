package api

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// A task may run despite a problem that its node found when it created the container. Docker's status has no field for
// such warnings, so their texts are appended to the status message. Their codes are in the status's Reason.

// warningMark separates a task's status message from its warnings.
const warningMark = "; warning: "

// TaskWarnings returns the warnings in a task's status. given is the reason that came with the status, or nil.
func TaskWarnings(s swarm.TaskStatus, given *Reason) []Note {
	if given != nil && len(given.Notes) > 0 {
		return given.Notes
	}
	return warningsFromText(Warning(s))
}

// Warnings returns the warnings in the task's status.
func (t *Task) Warnings() []Note { return TaskWarnings(t.Status, t.Reason) }

// SetWarnings adds the codes of the warnings in the task's status to its reason. Call it after SetStatus.
func (t *Task) SetWarnings(warnings []Note) {
	if len(warnings) == 0 {
		return
	}
	reason := t.StatusReason()
	reason.Notes = warnings
	t.Reason = &reason
}

// Warning returns the text of all warnings in a task's status, for people; "" if there are none.
func Warning(s swarm.TaskStatus) string {
	_, warning, _ := strings.Cut(s.Message, warningMark)
	return warning
}

// WithoutWarnings returns a task status message without its warnings.
func WithoutWarnings(message string) string {
	message, _, _ = strings.Cut(message, warningMark)
	return message
}

// WithWarning appends a warning to a task status message, unless the message already has a warning or the new
// warning is empty.
func WithWarning(message, warning string) string {
	if warning == "" || strings.Contains(message, warningMark) {
		return message
	}
	return message + warningMark + warning
}

// WithImageVolumes appends a warning for each image volume to a task's status message, unless the message
// already contains that warning.
func WithImageVolumes(message string, all []ImageVolume) string {
	for _, v := range all {
		switch warning := v.String(); {
		case strings.Contains(message, warning):
		case strings.Contains(message, warningMark):
			message += noteSeparator + warning
		default:
			message = WithWarning(message, warning)
		}
	}
	return message
}

// DataNotices returns the warnings in a status without a reason that say that the task started with an older version of
// its volume's data.
func DataNotices(s swarm.TaskStatus) []string {
	return NoteTexts(NotesWith(TaskWarnings(s, nil), ReasonEarlierData))
}
