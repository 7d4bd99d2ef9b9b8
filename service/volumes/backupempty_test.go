package volumes

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestEmptyBackupIsNotVerified(t *testing.T) {
	for name, c := range map[string]struct {
		elsewhere []string
		with      []api.MemberResult
		want      string
	}{
		"no data anywhere":            {want: ", and verified"},
		"data in an anonymous volume": {elsewhere: []string{"0a1b"}, want: "has data in volume 0a1b (not in this backup)"},
		"data in a saved volume": {
			with: []api.MemberResult{{Name: "image", Snapshot: api.VolumeSnapshot{Bytes: 1}}},
			want: "has data in volume image; volume image was saved",
		},
		"data in a volume that has failed": {
			elsewhere: []string{"image"},
			with:      []api.MemberResult{{Name: "image", Error: "wrong passphrase"}},
			want:      "INCOMPLETE; volume image of the same group is not in this backup: wrong passphrase",
		},
	} {
		op := &api.VolumeOperation{Backup: &api.BackupPlan{Verify: true}}
		for _, m := range c.with {
			op.With = append(op.With, m.Name)
		}
		other := &Use{Volume: &api.Volume{Name: "image", Home: "n1", Created: true}}
		u := &Use{Volume: &api.Volume{Name: "data", Home: "n1", Operation: op}, with: []*Use{other}}
		p := &planner{Survey: &Survey{byName: map[string]*Use{"image": other}}}
		p.backedUp(u, op, result{JobResult: api.JobResult{Snapshots: []api.VolumeSnapshot{{}}, With: c.with, DataElsewhere: c.elsewhere}})
		if u.Outcome.PartialGroup != strings.Contains(c.want, "INCOMPLETE") {
			t.Errorf("%s: PartialGroup is %v", name, u.Outcome.PartialGroup)
		}
		text := u.Outcome.Text
		if !strings.Contains(text, c.want) || strings.Contains(text, "verified") != strings.Contains(c.want, "verified") {
			t.Errorf("%s: %s", name, text)
		}
	}
}
