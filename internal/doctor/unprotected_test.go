package doctor

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestUnprotectedData(t *testing.T) {
	var f findings
	f.unprotected([]api.UnprotectedData{{
		Service:      "db",
		LeftBehind:   []string{"bind mount /srv/a", "bind mount /srv/b"},
		ImageVolumes: []api.ImageVolume{{Path: "/db/data", Mount: "data"}},
	}})
	want := []string{"VOLUME /db/data is not stored in data", "bind mount /srv/a, bind mount /srv/b"}
	if len(f) != len(want) {
		t.Fatalf("%+v", f)
	}
	for i, text := range want {
		if f[i].Level != Warn || f[i].Subject != "db" || !strings.Contains(f[i].Text, text) || f[i].Todo == "" {
			t.Errorf("want %q, got %+v", text, f[i])
		}
	}
}
