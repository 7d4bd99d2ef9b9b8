package target_test

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

func putAll(t *testing.T, s *target.Target, names ...string) {
	t.Helper()
	for _, name := range names {
		check(t, s.Put(t.Context(), name, nil))
	}
}

func wantObjects(t *testing.T, s *target.Target, folder string, count int) {
	t.Helper()
	if objects, err := s.List(t.Context(), folder); err != nil || len(objects) != count {
		t.Errorf("%s has %d objects, want %d: %v", folder, len(objects), count, err)
	}
}

func TestDeleteAll(t *testing.T) {
	eachKind(t, func(t *testing.T, s *target.Target) {
		s.Enter("volume")
		putAll(t, s, "old/1", "old/a b+ü<&>", "old/\x01", "kept/1")
		if err := s.DeleteAll(t.Context(), []string{"kept/1", "../outside"}); err == nil {
			t.Error("accepted a name outside of the folder")
		}
		check(t, s.DeleteAll(t.Context(), nil))
		check(t, s.DeleteAll(t.Context(), []string{"old/1", "no/such", "old/a b+ü<&>", "old/1"}))
		check(t, s.DeleteAll(t.Context(), []string{"old/\x01"}))
		wantObjects(t, s, "old", 0)
		wantObjects(t, s, "kept", 1)
	})
}

// deleteCounter is a proxy in front of an S3 server. It counts the requests that remove objects, and checks the
// checksum of DeleteObjects, which the test server does not require.
type deleteCounter struct {
	batches, singles atomic.Int32
	// status and body, if set, replace the answer to the first DeleteObjects request.
	status int
	body   string
}

func (d *deleteCounter) open(t *testing.T, c target.Config) *target.Target {
	server, err := url.Parse(c.S3Endpoint)
	check(t, err)
	next := httputil.NewSingleHostReverseProxy(server)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodDelete:
			d.singles.Add(1)
		case http.MethodPost:
			body, err := io.ReadAll(r.Body)
			sum := md5.Sum(body)
			if err != nil || r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) {
				t.Errorf("wrong checksum %q: %v", r.Header.Get("Content-MD5"), err)
			}
			if d.batches.Add(1) == 1 && d.status != 0 {
				w.WriteHeader(d.status)
				fmt.Fprint(w, d.body)
				return
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		next.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	c.S3Endpoint = front.URL
	s, err := target.OpenWithStall(t.Context(), c, time.Minute)
	check(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func (d *deleteCounter) want(t *testing.T, batches, singles int32) {
	t.Helper()
	if d.batches.Load() != batches || d.singles.Load() != singles {
		t.Errorf("%d batches and %d single requests, want %d and %d", d.batches.Load(), d.singles.Load(), batches, singles)
	}
}

func TestDeleteAllSendsFewRequests(t *testing.T) {
	t.Parallel()
	var names []string
	for i := range 2001 {
		names = append(names, fmt.Sprint("old/", i))
	}
	for _, c := range []target.Config{backupservers.S3(t, loopback), backupservers.LockedS3(t)} {
		var requests deleteCounter
		s := requests.open(t, c)
		putAll(t, s, names[0], names[999], names[1000], names[2000])
		check(t, s.DeleteAll(t.Context(), names))
		wantObjects(t, s, "old", 0)
		requests.want(t, 3, 0)
	}
}

func TestDeleteAllFailures(t *testing.T) {
	t.Parallel()
	keyErrors := func(first, second string) string {
		const one = "<Error><Key>shoal/old/%d</Key><Code>%s</Code></Error>"
		return fmt.Sprintf("<DeleteResult>"+one+one+"</DeleteResult>", 1, first, 2, second)
	}
	for _, c := range []struct {
		name             string
		status           int
		body             string
		batches, singles int32
		left             int
		want             string
	}{
		{"not implemented", 400, "<Error><Code>NotImplemented</Code></Error>", 1, 2, 0, ""},
		{"method not allowed", 405, "", 1, 2, 0, ""},
		{"ignored", 200, "", 1, 2, 0, ""},
		{"throttled", 503, "<Error><Code>SlowDown</Code></Error>", 2, 0, 0, ""},
		{"late failure", 200, "<Error><Code>InternalError</Code></Error>", 2, 0, 0, ""},
		{"transient for a key", 200, keyErrors("InternalError", "NoSuchKey"), 2, 0, 0, ""},
		{"missing keys", 200, keyErrors("NoSuchKey", "NoSuchKey"), 1, 0, 2, ""},
		{"denied for a key", 200, keyErrors("InternalError", "AccessDenied"), 1, 0, 2, `remove "old/2": the server answers "AccessDenied"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			requests := deleteCounter{status: c.status, body: c.body}
			s := requests.open(t, backupservers.S3(t, loopback))
			putAll(t, s, "old/1", "old/2")
			err := s.DeleteAll(t.Context(), []string{"old/1", "old/2"})
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("want %q: %v", c.want, err)
			}
			wantObjects(t, s, "old", c.left)
			requests.want(t, c.batches, c.singles)
		})
	}
}
