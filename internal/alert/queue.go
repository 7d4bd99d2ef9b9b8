package alert

import (
	"errors"
	"maps"
	"slices"
	"time"

	"shoal/internal/api"
)

// These pure functions decide what is sent next, and what an answer means for the queue of a receiver.

// onlyRecipient stands for the recipient of a receiver that accepts or refuses a message as a whole.
const onlyRecipient = ""

// recipientsOf returns the recipients that accept a message separately.
func recipientsOf(r api.ReceiverSpec) []string {
	if r.Type == api.ReceiverEmail {
		return mailboxes(r.To)
	}
	return []string{onlyRecipient}
}

// attempt is a message with the recipients that are to get it now.
type attempt struct {
	message api.AlertMessage
	to      []string
}

// nextAttempt returns the oldest message that a recipient can be sent now. If there is none, it returns
// when the first backoff of a waiting message ends, or the zero time.
func nextAttempt(r *api.Receiver, backoffs map[string]backoff, now time.Time) (_ *attempt, retryAt time.Time) {
	recipients := recipientsOf(r.ReceiverSpec)
	for _, m := range r.Queue {
		var due []string
		for _, to := range recipients {
			switch until := backoffs[to].until; {
			case slices.Contains(m.Done, to):
			case !until.After(now):
				due = append(due, to)
			case retryAt.IsZero() || until.Before(retryAt):
				retryAt = until
			}
		}
		if len(due) > 0 {
			return &attempt{message: m, to: due}, time.Time{}
		}
	}
	return nil, retryAt
}

// accepted returns the recipients that have got the message in an attempt with this result.
func (a attempt) accepted(err error) []string {
	refused, partial := errors.AsType[refusedRecipients](err)
	if err != nil && !partial {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.to), func(to string) bool { return refused[to] != nil })
}

// finished returns the recipients for which the message no longer waits after an attempt.
func (a attempt) finished(err error) []string {
	done := a.accepted(err)
	// If no recipient gets the message, the cause may be the server's configuration ("relay access
	// denied"). The message then waits for the fix, and it delays no message that could be delivered.
	if len(done) == 0 && len(a.message.Done) == 0 {
		return nil
	}
	refused, _ := errors.AsType[refusedRecipients](err)
	for _, to := range a.to {
		if answer := refused[to]; answer != nil && isPermanentReply(answer) {
			done = append(done, to)
		}
	}
	return done
}

// afterAttempt returns the receiver with the result of an attempt, or nil if that changes nothing.
func afterAttempt(r *api.Receiver, a attempt, err error, now time.Time) *api.Receiver {
	next := api.Clone(r)
	next.Problem = ""
	next.Refused = refusedAfter(r.Refused, a, err)
	if err != nil && !errors.As(err, new(refusedRecipients)) {
		next.Problem = err.Error()
	}
	next.ProblemIsPublic = next.Problem != ""
	if len(a.accepted(err)) > 0 {
		next.SentAt = now.UTC()
	}
	done := a.finished(err)
	i := slices.IndexFunc(r.Queue, func(m api.AlertMessage) bool { return m.ID == a.message.ID })
	refusedContent := errors.As(err, new(contentError))
	next.Queue = slices.Clone(r.Queue)
	switch {
	case i < 0: // a full queue has dropped the message meanwhile
	case len(done) > 0:
		next.Queue[i].Done = slices.Concat(r.Queue[i].Done, done)
		if len(next.Queue[i].Done) >= len(recipientsOf(r.ReceiverSpec)) {
			next.Queue = slices.Delete(next.Queue, i, i+1)
		}
	case refusedContent && !isNote(r.Queue[i]):
		next.Queue[i] = noteFor(r.Queue[i])
	case refusedContent && i+1 < len(r.Queue):
		// The receiver refuses the note as well, so the next message reports the loss.
		next.Queue[i+1].Lost += r.Queue[i].Lost
		next.Queue = slices.Delete(next.Queue, i, i+1)
	case next.Problem == r.Problem && next.ProblemIsPublic == r.ProblemIsPublic && maps.Equal(next.Refused, r.Refused):
		return nil
	}
	return next
}

// refusedAfter returns the last answer for each refused recipient. Recipients that were not part of the
// attempt keep theirs.
func refusedAfter(before map[string]string, a attempt, err error) map[string]string {
	after := map[string]string{}
	maps.Copy(after, before)
	for _, to := range a.accepted(err) {
		delete(after, to)
	}
	refused, _ := errors.AsType[refusedRecipients](err)
	for to, answer := range refused {
		after[to] = replyCodes(answer)
	}
	if len(after) == 0 {
		return nil
	}
	return after
}

// noteFor returns a message that only says that m was lost. It replaces a message whose content the
// receiver refuses, which would otherwise block all later ones.
func noteFor(m api.AlertMessage) api.AlertMessage {
	return api.AlertMessage{ID: m.ID + "-note", At: m.At, Lost: m.Lost + 1, Done: m.Done}
}

func isNote(m api.AlertMessage) bool { return len(m.Firing)+len(m.Resolved) == 0 }
