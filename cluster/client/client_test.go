package client

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func serve(t *testing.T, handler http.HandlerFunc) *Client {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return New(server.URL, server.Client().Transport)
}

func TestEachCallIsOneRequest(t *testing.T) {
	var requests []string
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests = append(requests, fmt.Sprintf("%s %s %s %s", r.Method, r.RequestURI, r.Header.Get("Content-Type"), body))
		_, _ = io.WriteString(w, `{"Name":"deploy"}`)
	})
	if err := c.RemoveVolume(t.Context(), "a b?", endpoint.RemoveVolumeParams{KeepData: true}); err != nil {
		t.Fatal(err)
	}
	if err := c.Reconnect(t.Context(), endpoint.ReconnectRequest{Addr: "h1"}); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprint([]string{`DELETE /shoal/volumes/a%20b%3F?keep-data=true  `, `POST /shoal/reconnect application/json {"Addr":"h1"}`})
	if got := fmt.Sprint(requests); got != want {
		t.Errorf("requests %s, want %s", got, want)
	}
	if hook, err := c.CreateWebhook(t.Context(), api.HookSpec{}); err != nil || hook.Name != "deploy" {
		t.Errorf("got %+v, %v", hook, err)
	}
}

func TestErrorsKeepTheirKind(t *testing.T) {
	for status, is := range map[int]func(error) bool{
		http.StatusBadRequest:         errdefs.IsInvalidArgument,
		http.StatusUnauthorized:       errdefs.IsUnauthorized,
		http.StatusForbidden:          errdefs.IsPermissionDenied,
		http.StatusNotFound:           errdefs.IsNotFound,
		http.StatusConflict:           errdefs.IsConflict,
		http.StatusNotImplemented:     errdefs.IsNotImplemented,
		http.StatusServiceUnavailable: errdefs.IsUnavailable,
	} {
		c := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"message":"page not found"}`)
		})
		_, err := c.Webhooks(t.Context())
		if !is(err) || err.Error() != "Error response from daemon: page not found" {
			t.Errorf("status %d: %v", status, err)
		}
	}
}

func TestErrorsKeepTheirReason(t *testing.T) {
	for name, body := range map[string]string{
		"with a code":   `{"message":"any text","Code":"NotFound","Kind":"volume","Name":"db"}`,
		"release 0.4.0": `{"message":"volume db not found"}`,
	} {
		c := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, body)
		})
		_, err := c.Webhooks(t.Context())
		if got := api.ReasonOf(err); !errdefs.IsNotFound(err) || !reflect.DeepEqual(got, api.NotFound(api.KindVolume, "db")) {
			t.Errorf("%s: %v has the reason %+v", name, err, got)
		}
	}
}
