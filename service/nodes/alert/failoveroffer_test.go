package alert

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestFailoverOffer(t *testing.T) {
	offer := &api.FailoverOffer{Node: "n2", Loss: "the writes since noon", Command: "shoal volume failover data"}
	v := api.VolumeStatus{Name: "data", Node: "n1", State: "down", Problem: "node n1 is down", Services: []string{"db"}, WantedCopies: 2}
	if got := (facts{}).volumeConditions(v); len(got) != 0 {
		t.Errorf("a volume that fails over automatically has the conditions %+v", got)
	}
	v.Failover = offer
	got := facts{}.volumeConditions(v)
	if len(got) != 1 || !strings.Contains(got[0].Reason, offer.Command) || !strings.Contains(got[0].Reason, "loses "+offer.Loss) {
		t.Errorf("a volume that waits for a command has the conditions %+v", got)
	}
	v.Services = nil
	if got := (facts{}).volumeConditions(v); len(got) != 0 {
		t.Errorf("an unused volume has the conditions %+v", got)
	}
}
