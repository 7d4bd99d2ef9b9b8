package httpapi

import (
	"encoding/json"
	"io"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestDiskUsageOfOlderEngine checks that clients of API version 1.52 and later get disk usage summaries,
// regardless of the engine's version.
func TestDiskUsageOfOlderEngine(t *testing.T) {
	e := newFakeEngine(t, "1.41", "1.24", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"LayersSize":100,
			"Images":[{"Id":"a","Size":70,"SharedSize":10,"Containers":1},{"Id":"b","Size":50,"SharedSize":10,"Containers":0},{"Id":"c","Size":5,"SharedSize":-1,"Containers":-1}],
			"Containers":[{"Id":"x","SizeRw":3,"State":"running"},{"Id":"y","SizeRw":4,"State":"exited"}],
			"Volumes":[{"Name":"v","UsageData":{"Size":20,"RefCount":0}},{"Name":"w","UsageData":{"Size":-1,"RefCount":1}}],
			"BuildCache":[{"ID":"k","Size":8,"InUse":false,"Shared":false},{"ID":"l","Size":9,"InUse":true}]}`)
	})
	h := newHarness(t, e.host)
	sums := map[string]diskSummary{
		"ImageUsage":      {ActiveCount: 1, TotalCount: 3, TotalSize: 100, Reclaimable: 40},
		"ContainerUsage":  {ActiveCount: 1, TotalCount: 2, TotalSize: 7, Reclaimable: 4},
		"VolumeUsage":     {ActiveCount: 1, TotalCount: 2, TotalSize: 20, Reclaimable: 20},
		"BuildCacheUsage": {ActiveCount: 1, TotalCount: 2, TotalSize: 17, Reclaimable: 8},
	}
	for query, items := range map[string]int{"": 0, "?verbose=1": 2} {
		got := get[map[string]json.RawMessage](h, "/v1.56/system/df"+query)
		for name, want := range sums {
			var s diskSummary
			if err := json.Unmarshal(got[name], &s); err != nil {
				t.Fatalf("%s of %q: %v", name, query, err)
			}
			if has := len(s.Items); has != items && name != "ImageUsage" {
				t.Errorf("%s of %q has %d objects", name, query, has)
			}
			s.Items = nil
			if diff := cmp.Diff(want, s); diff != "" {
				t.Errorf("%s of %q:\n%s", name, query, diff)
			}
		}
		if _, old := got["Volumes"]; old != (items == 0) {
			t.Errorf("%q: the older form is there: %v", query, old)
		}
	}
	if got := get[map[string]json.RawMessage](h, "/v1.56/system/df?type=volume&verbose=1"); len(got) != 1 || got["VolumeUsage"] == nil {
		t.Errorf("only volumes were asked for, and these came: %v", got)
	}
	if got := get[map[string]json.RawMessage](h, "/v1.51/system/df"); got["VolumeUsage"] != nil || got["Volumes"] == nil {
		t.Errorf("an older client gets %v", got)
	}
}

func TestEventType(t *testing.T) {
	for _, tt := range []struct {
		accept string
		v      version
		want   string
	}{
		{"", version{1, 51}, typeJSON},
		{"", version{1, 52}, typeJSONLines},
		{"application/json", version{1, 52}, typeJSONLines},
		{"*/*", version{1, 41}, typeJSON},
		{"application/jsonl", version{1, 41}, typeJSONLines},
		{"text/html, application/x-ndjson;q=0.5", version{1, 56}, typeNDJSON},
		{"application/json-seq", version{1, 56}, typeJSONSequence},
	} {
		h := http.Header{}
		if tt.accept != "" {
			h.Set("Accept", tt.accept)
		}
		if got := eventType(h, tt.v); got != tt.want {
			t.Errorf("accepting %q, API %s: %s, want %s", tt.accept, tt.v, got, tt.want)
		}
	}
}
