package alert

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

// outside is a cluster in simulated time with one alert receiver, whose responses the test controls.
type outside struct {
	*world
	// answer returns an error to refuse a message for a recipient. Change it with set.
	answer func(to string, m api.AlertMessage) error
	inbox  map[string][]string // by recipient: the first alert of each message, or the number of lost messages
	sends  int
}

func withReceiver(t *testing.T, r api.ReceiverSpec, test func(*outside)) {
	synctest.Test(t, func(t *testing.T) {
		o := &outside{world: &world{World: controltest.New(t)}, inbox: map[string][]string{}}
		o.answer = acceptAll
		o.Upgraded("node1", true)
		if _, err := Add(t.Context(), o.Control, api.ReceiverRequest{NoTest: true, ReceiverSpec: r}); err != nil {
			t.Fatal(err)
		}
		o.lead()
		defer func() { o.depose() }()
		test(o)
	})
}

func acceptAll(string, api.AlertMessage) error { return nil }

func (o *outside) lead() {
	ctx, cancel := context.WithCancel(o.T.Context())
	var done sync.WaitGroup
	done.Go(func() { _ = Watcher{Control: o.Control, Disks: o.disks, Send: o.send}.Run(ctx) })
	o.depose = func() {
		cancel()
		done.Wait()
	}
	synctest.Wait()
}

func (o *outside) send(_ context.Context, r api.ReceiverSpec, m api.AlertMessage) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sends++
	text := fmt.Sprint("lost ", m.Lost)
	if len(m.Firing) > 0 {
		text = strings.TrimSuffix(m.Firing[0].Name+" "+text, " lost 0")
	}
	refused := refusedRecipients{}
	for _, to := range recipientsOf(r) {
		if slices.Contains(m.Done, to) {
			continue
		}
		err := o.answer(to, m)
		if reply, ok := errors.AsType[*textproto.Error](err); ok {
			refused[to] = reply
			continue
		}
		if err != nil {
			return err
		}
		o.inbox[to] = append(o.inbox[to], text)
	}
	if len(refused) > 0 {
		return refused
	}
	return nil
}

// refuse makes the mail server give these replies, by recipient.
func (o *outside) refuse(codes map[string]int) {
	o.answerWith(func(to string, _ api.AlertMessage) error {
		if code := codes[to]; code != 0 {
			return &textproto.Error{Code: code, Msg: "no"}
		}
		return nil
	})
}

func (o *outside) answerWith(answer func(string, api.AlertMessage) error) {
	o.set(func() { o.answer = answer })
}

// fail takes nodes down one at a time, so that each causes its own alert message.
func (o *outside) fail(nodes ...string) {
	for _, name := range nodes {
		o.node(name, down, active)
		o.wait(time.Minute)
	}
}

// wait sleeps for d and returns the number of delivery attempts during that time.
func (o *outside) wait(d time.Duration) (sends int) {
	o.set(func() { o.sends = 0 })
	time.Sleep(d)
	synctest.Wait()
	o.set(func() { sends = o.sends })
	return sends
}

func (o *outside) wantInbox(to string, want ...string) {
	o.T.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Equal(o.inbox[to], want) {
		o.T.Errorf("%q has %q, want %q", to, o.inbox[to], want)
	}
}

func (o *outside) wantStatus(waiting int, partial bool, problem string) {
	o.T.Helper()
	if got := List(o.Control)[0]; got.Waiting != waiting || got.Partial != partial || got.Problem != problem {
		o.T.Errorf("%+v, want %d waiting, partial %t, problem %q", got, waiting, partial, problem)
	}
}

const ann, bob = "ann@a.test", "bob@a.test"

func mailToBoth() api.ReceiverSpec {
	return api.ReceiverSpec{Type: api.ReceiverEmail, URL: secret.New("smtp://127.0.0.1:9"), From: "shoal@a.test", To: []string{"Ann <" + ann + ">", bob}}
}

func webhook() api.ReceiverSpec {
	return api.ReceiverSpec{Type: api.ReceiverWebhook, URL: secret.New("http://127.0.0.1:9")}
}

func TestClosedMailbox(t *testing.T) {
	withReceiver(t, mailToBoth(), func(o *outside) {
		o.refuse(map[string]int{ann: 550})
		o.fail("a", "b")
		o.wantStatus(0, true, "the mail server refused recipient ann@a.test: 550")
		o.refuse(nil)
		o.fail("c")
		o.wantInbox(ann, "c")
		o.wantInbox(bob, "a", "b", "c")
		o.wantStatus(0, false, "")
	})
}

// TestFullMailbox checks that a temporary refusal only delays the affected recipient, and that no leader
// resends the message to the other recipients.
func TestFullMailbox(t *testing.T) {
	withReceiver(t, mailToBoth(), func(o *outside) {
		o.refuse(map[string]int{ann: 452})
		o.fail("a")
		o.wait(time.Hour)
		o.fail("b")
		o.wantInbox(bob, "a", "b")
		o.wantStatus(2, true, "the mail server refused recipient ann@a.test: 452")
		o.depose()
		o.lead()
		o.wait(time.Hour)
		o.refuse(nil)
		o.wait(lastRetry)
		o.wantInbox(ann, "a", "b")
		o.wantInbox(bob, "a", "b")
		o.wantStatus(0, false, "")
	})
}

func TestFullQueueCostsOtherRecipientsNothing(t *testing.T) {
	withReceiver(t, mailToBoth(), func(o *outside) {
		o.refuse(map[string]int{ann: 452})
		var nodes []string
		for i := range maxQueue + 5 {
			nodes = append(nodes, fmt.Sprint("n", i))
		}
		o.fail(nodes...)
		o.wantInbox(bob, nodes...)
	})
}

func TestRelayDeniedLosesNothing(t *testing.T) {
	withReceiver(t, mailToBoth(), func(o *outside) {
		o.refuse(map[string]int{ann: 554, bob: 554})
		o.fail("a", "b")
		o.wantStatus(2, false, "the mail server refused recipient ann@a.test: 554; the mail server refused recipient bob@a.test: 554")
		o.refuse(nil)
		o.wait(lastRetry)
		o.wantInbox(ann, "a", "b")
		o.wantInbox(bob, "a", "b")
	})
}

func TestRefusedNoteBlocksNothing(t *testing.T) {
	withReceiver(t, webhook(), func(o *outside) {
		o.answerWith(func(_ string, m api.AlertMessage) error {
			if isNote(m) || m.Firing[0].Name == "spam" {
				return contentError{errors.New("400")}
			}
			return nil
		})
		o.fail("spam", "a")
		o.wait(lastRetry)
		o.wantInbox(onlyRecipient, "a lost 1")
		o.wantStatus(0, false, "")
	})
}

// TestForbidden checks both meanings of an HTTP 403: a content filter that refuses one message, and a revoked token.
func TestForbidden(t *testing.T) {
	forbidden := &statusError{status: http.StatusForbidden, text: "403"}
	withReceiver(t, webhook(), func(o *outside) {
		o.answerWith(func(_ string, m api.AlertMessage) error {
			if !isNote(m) && m.Firing[0].Name == "spam" {
				return forbidden
			}
			return nil
		})
		o.fail("spam", "a")
		o.wantInbox(onlyRecipient, "lost 1", "a")

		o.answerWith(func(string, api.AlertMessage) error { return forbidden })
		o.fail("b", "c")
		o.wait(time.Hour)
		o.wantStatus(2, false, "403")
		o.answerWith(acceptAll)
		o.wait(lastRetry)
		o.wantInbox(onlyRecipient, "lost 1", "a", "b", "c")
	})
}

func TestRateLimit(t *testing.T) {
	withReceiver(t, webhook(), func(o *outside) {
		o.answerWith(func(string, api.AlertMessage) error {
			return &statusError{status: http.StatusTooManyRequests, text: "429", retryAfter: 5 * time.Minute}
		})
		o.fail("a")
		o.answerWith(acceptAll)
		if sends := o.wait(4 * time.Minute); sends > 0 {
			o.T.Errorf("%d attempts before the time of Retry-After", sends)
		}
		o.wait(time.Minute)
		o.wantInbox(onlyRecipient, "a")
	})
}
