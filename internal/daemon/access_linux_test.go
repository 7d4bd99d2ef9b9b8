package daemon

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/router"
)

// TestAccessLog reads the reverse proxy's access log file in all output formats. The timestamp that counts
// for a slow request is the time when the request ended.
func TestAccessLog(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "access"), 0o700); err != nil {
		t.Fatal(err)
	}
	const lines = `{"time":"2026-01-02T03:04:05Z","client":"192.0.2.1","method":"GET","host":"a.test","path":"/","protocol":"HTTP/1.1","status":200,"bytes":7,"seconds":0.25,"route":"web"}
{"time":"2026-01-02T03:04:01Z","client":"192.0.2.2","method":"GET","host":"a.test","path":"/slow","protocol":"HTTP/2.0","status":200,"bytes":8,"seconds":9,"route":"web","agent":"curl"}
`
	if err := os.WriteFile(filepath.Join(dir, "access", "id.log"), []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	const (
		first  = "2026-01-02T03:04:05.250000000Z "
		second = "2026-01-02T03:04:10.000000000Z "
		slow   = `192.0.2.2 - - [02/Jan/2026:03:04:01 +0000] "GET /slow HTTP/2.0" 200 8`
	)
	read := accessLog(dir, `h"1`)
	for _, test := range []struct {
		options api.AccessOptions
		want    string
	}{
		{api.AccessOptions{Format: api.AccessCommon, Tail: "all"}, first + `192.0.2.1 - - [02/Jan/2026:03:04:05 +0000] "GET / HTTP/1.1" 200 7` + "\n" + second + slow + "\n"},
		{api.AccessOptions{Format: api.AccessCombined, Tail: "1"}, second + slow + ` "-" "curl"` + "\n"},
		{api.AccessOptions{Format: api.AccessCommon, Tail: "all", Since: "2026-01-02T03:04:10.000000000Z"}, second + slow + "\n"},
		{api.AccessOptions{Format: api.AccessCommon, Tail: "all", Since: "1767323051.000000000"}, ""},
	} {
		test.options.Service = "id"
		var raw, out bytes.Buffer
		if err := read(t.Context(), test.options, &raw); err != nil {
			t.Fatal(err)
		}
		if _, err := stdcopy.StdCopy(&out, &out, &raw); err != nil || out.String() != test.want {
			t.Errorf("%+v: %v\n%s want\n%s", test.options, err, out.String(), test.want)
		}
	}

	var out bytes.Buffer
	if err := read(t.Context(), api.AccessOptions{Service: "id", Format: api.AccessJSON, Tail: "1"}, &out); err != nil || !strings.HasSuffix(out.String(), `"agent":"curl","node":"h\"1"}`+"\n") {
		t.Errorf("as JSON: %v %s", err, out.String())
	}
	if err := read(t.Context(), api.AccessOptions{Service: "id", Format: "new", Tail: "1"}, &out); err == nil || !strings.Contains(err.Error(), `"new"`) {
		t.Errorf("an unknown format: %v", err)
	}
	// A followed log must end with an error when the daemon shuts down, so that the leader does not mistake
	// the shutdown for the end of the log.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := read(ctx, api.AccessOptions{Service: "id", Format: api.AccessJSON, Tail: "0", Follow: true}, &out); err == nil {
		t.Error("a followed log ended without an error")
	}
}

func TestRoutesOf(t *testing.T) {
	s := router.RouteStats{Service: "id", Route: "web", Seconds: 2}
	s.Durations[0], s.Durations[2], s.Durations[len(s.Durations)-1] = 1, 2, 4
	got := routesOf([]router.RouteStats{s, {Service: "removed"}}, map[string]string{"id": "shop"})
	if len(got) != 1 || got[0].Service != "shop" || got[0].Count != 7 || got[0].Durations[.005] != 1 || got[0].Durations[.025] != 3 || got[0].Durations[10] != 3 {
		t.Errorf("%+v", got)
	}
}
