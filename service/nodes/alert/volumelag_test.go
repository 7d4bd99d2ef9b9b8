package alert

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestReplicationLag(t *testing.T) {
	for replica, want := range map[api.CopyStatus]int{
		{Lag: 5 * time.Second}:                      0,
		{Lag: 2 * time.Minute, Down: true}:          0,
		{Lag: 2 * time.Minute}:                      1,
		{Lag: 2 * time.Minute, Problem: "no space"}: 1,
	} {
		got := replicationConditions(api.VolumeStatus{Name: "data", HA: true, Copies: []api.CopyStatus{replica}}, "")
		if len(got) != want || want > 0 && got[0].grace != lagGrace {
			t.Errorf("replica %+v has the conditions %+v", replica, got)
		}
	}
}
