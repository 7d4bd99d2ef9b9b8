package session

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestAsk sends a query to two nodes at once. One node answers in its session stream. The other node behaves
// like the first release and answers with a separate HTTP request.
func TestAsk(t *testing.T) {
	hanging := make(chan struct{})
	methods := map[string]Method{
		"echo": func(_ context.Context, args json.RawMessage, w io.Writer) error { _, err := w.Write(args); return err },
		"fail": func(context.Context, json.RawMessage, io.Writer) error { return errors.New("no such thing") },
		"long": func(_ context.Context, _ json.RawMessage, w io.Writer) error {
			_, err := io.WriteString(w, `"`+strings.Repeat("x", maxAnswer)+`"`)
			return err
		},
		"hang": func(ctx context.Context, _ json.RawMessage, _ io.Writer) error {
			select {
			case <-hanging:
			case <-ctx.Done():
			}
			return ctx.Err()
		},
	}
	r := newRig(t, methods)
	r.lead(t)
	if got, err := r.server.ask(t.Context(), "echo", 1); len(got) != 0 || err != nil {
		t.Errorf("without nodes: %v, %v", got, err)
	}
	r.client.Hello(Hello{Addr: "192.0.2.1:1"})
	background(t, r.client.Run)
	r.state(t, "connected", func(*api.NodeState) bool { return true })
	for method, want := range map[string]string{"echo": "", "fail": "no such thing", "long": "larger than", "none": `does not know the method "none"`} {
		got, err := r.server.ask(t.Context(), method, []int{1, 2})
		if err != nil || len(got) != 1 {
			t.Fatalf("%s: %v, %v", method, got, err)
		}
		a := got["n1"]
		switch {
		case want == "" && (a.Err != nil || string(a.Value) != "[1,2]"):
			t.Errorf("%s: %q, %v", method, a.Value, a.Err)
		case want != "" && (a.Err == nil || !strings.Contains(a.Err.Error(), want)):
			t.Errorf("%s: %q, %v; want %q", method, a.Value, a.Err, want)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if got, _ := r.server.ask(ctx, "hang", nil); !errors.Is(got["n1"].Err, context.DeadlineExceeded) {
		t.Errorf("a node that does not answer: %v", got)
	}
	close(hanging)
}

func TestSlowdown(t *testing.T) {
	now := 1
	for _, step := range []struct{ sessions, want int }{{800, 1}, {801, 2}, {799, 2}, {400, 2}, {399, 1}, {5000, 4}, {800, 4}, {799, 2}, {0, 1}} {
		if now = slowdown(now, step.sessions); now != step.want {
			t.Errorf("with %d sessions heartbeats are %d times rarer, want %d", step.sessions, now, step.want)
		}
	}
	if got := (timing{period: defaultHeartbeat, longer: 2 * time.Second}).interval(); got != 2*time.Second {
		t.Errorf("every %s", got)
	}
}

// TestAnswersTogether checks that a node batches the answers to queries that arrived together, but does not
// delay fast answers for long to wait for a slow answer.
func TestAnswersTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := NewOutbox()
		leaves := func() (ids []string, after time.Duration) {
			began := time.Now()
			<-o.ready
			for _, f := range o.take() {
				ids = append(ids, f.Answer.ID)
			}
			return ids, time.Since(began)
		}
		for range 3 {
			o.question()
		}
		o.answered(nodeAnswer{ID: "ports"})
		if ids, after := leaves(); !slices.Equal(ids, []string{"ports"}) || after != answerDelay {
			t.Errorf("beside slow ones, %v left after %s", ids, after)
		}
		o.answered(nodeAnswer{ID: "image"})
		o.answered(nodeAnswer{ID: "usage"})
		if ids, after := leaves(); !slices.Equal(ids, []string{"image", "usage"}) || after != 0 {
			t.Errorf("%v left after %s", ids, after)
		}
	})
}

// TestQuestionsTogether checks that a query to a node is added to the same message as an earlier query that
// has not been sent yet.
func TestQuestionsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d delivery
		node := connectDelivery(t, &d)
		d.add(message{encoded: [][]byte{[]byte("ports\n")}})
		d.add(message{encoded: [][]byte{[]byte("image\n")}})
		d.flush()
		if got := <-node; got != "ports\nimage\n" {
			t.Errorf("the message has %q", got)
		}
		d.flush() // This is the flush by the sender of the second query, which must send nothing more.
		synctest.Wait()
		if len(node) > 0 {
			t.Errorf("the node is sent %q", <-node)
		}
	})
}

func TestErrorsOfNodesKeepTheirReason(t *testing.T) {
	refusal := api.WithCode(errors.New("any text"), api.ReasonVolumeInUse)
	r := newRig(t, map[string]Method{
		"early": func(context.Context, json.RawMessage, io.Writer) error { return refusal },
		"late": func(_ context.Context, _ json.RawMessage, w io.Writer) error {
			_, err := io.WriteString(w, "some output")
			return errors.Join(err, refusal)
		},
	})
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1:1"})
	background(t, r.client.Run)
	r.state(t, "connected", func(*api.NodeState) bool { return true })
	answers, err := r.server.ask(t.Context(), "early", nil)
	if err != nil || api.ReasonOf(answers["n1"].Err).Code != api.ReasonVolumeInUse {
		t.Errorf("a question: %v, %v", answers, err)
	}
	for _, method := range []string{"early", "late"} {
		output, err := r.server.callForOutput(t.Context(), "n1", method, nil)
		if err == nil {
			_, err = io.ReadAll(output)
			_ = output.Close()
		}
		if api.ReasonOf(err).Code != api.ReasonVolumeInUse {
			t.Errorf("the call %s: %v has the reason %+v", method, err, api.ReasonOf(err))
		}
	}
}
