package alert

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The pure functions in this file decide which alert message is sent next, and how the result of a delivery
// attempt changes a receiver's queue.

// onlyRecipient is the placeholder recipient for alert receivers other than email, which accept or reject a
// message as a whole.
const onlyRecipient = ""

// recipientsOf returns the recipients for which delivery is tracked separately: the addresses of an email
// receiver, or one placeholder for other receivers.
func recipientsOf(r api.ReceiverSpec) []string {
	if r.Type == api.ReceiverEmail {
		return mailboxes(r.To)
	}
	return []string{onlyRecipient}
}

// attempt is one delivery attempt: an alert message and the recipients to send it to now.
type attempt struct {
	message api.AlertMessage
	to      []string
}

// nextAttempt returns the oldest queued message that can be sent to at least one recipient now. If no message
// can be sent, it returns the time when the earliest backoff of a waiting message expires, or the zero time
// if no message is waiting.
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

// accepted returns the recipients that received the message, given the error that the delivery attempt returned.
func (a attempt) accepted(err error) []string {
	refused, partial := errors.AsType[refusedRecipients](err)
	if err != nil && !partial {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.to), func(to string) bool { return refused[to] != nil })
}

// finished returns the recipients that need no further delivery attempt, because they received the message or
// were rejected permanently.
func (a attempt) finished(err error) []string {
	done := a.accepted(err)
	// If no recipient has received the message, the cause may be the mail server's configuration ("relay
	// access denied"). Keep the message queued until that is fixed. Keeping it does not delay any message
	// that could be delivered.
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

// afterAttempt returns a copy of the receiver that is updated with the result of a delivery attempt, or nil
// if the result changes nothing.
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
	case i < 0: // The message was dropped during the attempt because the queue was full.
	case len(done) > 0:
		next.Queue[i].Done = slices.Concat(r.Queue[i].Done, done)
		if len(next.Queue[i].Done) >= len(recipientsOf(r.ReceiverSpec)) {
			next.Queue = slices.Delete(next.Queue, i, i+1)
		}
	case refusedContent && !isNote(r.Queue[i]):
		next.Queue[i] = noteFor(r.Queue[i])
	case refusedContent && i+1 < len(r.Queue):
		// The receiver also rejects the note that replaced the original message. Drop the note, and let the
		// next message report the lost messages.
		next.Queue[i+1].Lost += r.Queue[i].Lost
		next.Queue = slices.Delete(next.Queue, i, i+1)
	case next.Problem == r.Problem && next.ProblemIsPublic == r.ProblemIsPublic && maps.Equal(next.Refused, r.Refused):
		return nil
	}
	return next
}

// refusedAfter returns the mail server's latest reply codes for each rejected recipient. Recipients that were
// not part of this delivery attempt keep their previous reply codes.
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

// noteFor returns a message that only says that m was lost. It replaces a message whose content the receiver
// rejects, because that message would otherwise block all later messages.
func noteFor(m api.AlertMessage) api.AlertMessage {
	return api.AlertMessage{ID: m.ID + "-note", At: m.At, Lost: m.Lost + 1, Done: m.Done}
}

func isNote(m api.AlertMessage) bool { return len(m.Firing)+len(m.Resolved)+len(m.Deployed) == 0 }
