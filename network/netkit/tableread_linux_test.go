package netkit

import (
	"errors"
	"fmt"
	"testing"
)

func TestOnlyABrieflyBusyRulesetIsExcused(t *testing.T) {
	busy := fmt.Errorf("read: %w", errRulesetBusy)
	var p postponements
	for _, reset := range []error{nil, errors.New("another error")} {
		for i := 1; i <= maxPostponements+2; i++ {
			if got := p.shouldPostpone(busy); got != (i <= maxPostponements) {
				t.Errorf("busy %d times in a row: excused is %v", i, got)
			}
		}
		if p.shouldPostpone(reset) {
			t.Errorf("%v is excused", reset)
		}
	}
}
