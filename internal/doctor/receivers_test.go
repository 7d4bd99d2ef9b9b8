package doctor

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestLimitedReceiversAreNotEnough(t *testing.T) {
	team := api.ReceiverSummary{ReceiverLimits: api.ReceiverLimits{Stacks: []string{"shop"}}}
	everything := api.ReceiverSummary{ReceiverLimits: api.ReceiverLimits{Kinds: []string{"*"}}}
	var f findings
	f.alertReceiver([]api.ReceiverSummary{team, {Type: api.ReceiverHeartbeat}})
	f.alertReceiver([]api.ReceiverSummary{team, everything})
	if len(f) != 2 || !strings.Contains(f[0].Todo, "without --stack") || f[1].Todo != "" {
		t.Errorf("%+v", f)
	}
}
