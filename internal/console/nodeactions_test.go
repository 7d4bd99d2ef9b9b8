package console

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestDrainWarnsFirst(t *testing.T) {
	f := newShopFixture(t)
	f.answers["/nodes/n1"] = swarm.Node{ID: "n1"}
	f.answers["/shoal/volumes"] = []map[string]any{{"Name": "data", "NodeID": "n1", "Services": []string{"shop_db"}}}
	f.open("do/drain", "node=n1", "service shop_db cannot run elsewhere")
	if len(f.writes) > 0 {
		t.Errorf("the plan has sent %v", f.writes)
	}
}
