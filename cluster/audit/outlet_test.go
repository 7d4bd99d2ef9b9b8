package audit

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestEndpointErrorsHaveNoTextOfTheReceiver(t *testing.T) {
	for answer, want := range map[string]string{
		"HTTP/1.1 403 %s\r\n\r\n": "the audit log receiver answered 403 Forbidden",
		"HTTP/1.1 %s\r\n\r\n":     "did not send a valid answer",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			fmt.Fprintf(conn, answer, r.RequestURI)
			conn.Close()
		}))
		to, err := ParseTarget(server.URL + "/hunter2?key=hunter2")
		if err != nil {
			t.Fatal(err)
		}
		if text := fmt.Sprint(to, newEndpoint(to.full).write(t.Context(), nil)); !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
			t.Errorf("%q: %s", answer, text)
		}
		server.Close()
	}
}

func TestDeliveryHidesThePathOfItsURL(t *testing.T) {
	s := newStore(t, map[string]string{LabelTo: "https://ann:hunter2@logs.example.com/hunter2?key=hunter2"})
	stored := &api.AuditDelivery{Meta: api.Meta{ID: deliveryID}, To: "https://logs.example.com/hunter2", Sent: 7}
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(stored) }); err != nil {
		t.Fatal(err)
	}
	d, _ := Waiting(s.View())
	if d.Sent != 7 || d.To != "https://logs.example.com" {
		t.Errorf("%+v", d)
	}
}
