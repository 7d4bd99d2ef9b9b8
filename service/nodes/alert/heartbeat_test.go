package alert

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

// quorum is a fake raft log that commits transactions unless the quorum is marked as lost.
type quorum struct {
	store *store.Store
	lost  atomic.Bool
}

func (q *quorum) Apply(_ context.Context, data []byte) error {
	if q.lost.Load() {
		return errors.New("no quorum")
	}
	return q.store.Apply(q.store.View().Index+1, data)
}

func TestHeartbeat(t *testing.T) {
	withReceiver(t, api.ReceiverSpec{Type: api.ReceiverHeartbeat, URL: secret.New("http://127.0.0.1:9")}, func(o *outside) {
		o.depose()
		q := &quorum{store: o.Store}
		o.Store.Connect(q)
		o.lead()
		o.node("a", down, active)
		if sends := o.wait(10 * time.Minute); sends != 10 {
			t.Errorf("%d pings in ten minutes", sends)
		}
		o.wantStatus(0, false, "")

		q.lost.Store(true)
		if sends := o.wait(time.Hour); sends != 0 {
			t.Errorf("%d pings without a quorum", sends)
		}
		q.lost.Store(false)
		if sends := o.wait(time.Minute); sends != 1 {
			t.Errorf("%d pings in the first minute with a quorum", sends)
		}

		o.answerWith(func(string, api.AlertMessage) error { return errors.New("503") })
		if sends := o.wait(2 * time.Minute); sends < 4 {
			t.Errorf("%d attempts: a failed ping is not repeated early", sends)
		}
		o.wantStatus(0, false, "503")
		o.answerWith(acceptAll)
		o.wait(time.Minute)
		o.wantStatus(0, false, "")

		if err := Remove(t.Context(), o.Control, "heartbeat"); err != nil {
			t.Fatal(err)
		}
		if sends := o.wait(time.Hour); sends != 0 {
			t.Errorf("%d pings after the removal", sends)
		}
	})
}

func TestPing(t *testing.T) {
	monitor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.RequestURI != "/api/push/token?status=up&ping=" {
			io.WriteString(w, "OK (not found)")
		}
	}))
	defer monitor.Close()
	r := api.ReceiverSpec{Type: api.ReceiverHeartbeat, URL: secret.New(monitor.URL + "/api/push/token?status=up&ping=")}
	if err := send(t.Context(), r, api.AlertMessage{}); err != nil {
		t.Error(err)
	}
	r.URL = secret.New(monitor.URL + "/mistyped")
	if text := controltest.ErrorText(send(t.Context(), r, api.AlertMessage{})); !strings.Contains(text, "ignored the ping") {
		t.Errorf("a mistyped URL: %q", text)
	}
}
