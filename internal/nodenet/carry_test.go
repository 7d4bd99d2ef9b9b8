package nodenet

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestRedialInALongOutage checks the longest delay between attempts to connect to a relay. If UDP is blocked,
// the node's session with the leader can resume only after the next attempt.
func TestRedialInALongOutage(t *testing.T) {
	for name, tt := range map[string]struct {
		online, metered bool
		longest         time.Duration
	}{
		"cut off":                {longest: 5 * time.Second},
		"cut off, and metered":   {metered: true, longest: 5 * time.Second},
		"another relay is there": {online: true, longest: time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			core, logs := observer.New(zap.DebugLevel)
			o, v := NewOutside(New(Config{Log: zap.New(core)}), OutsideConfig{}), view(0, 1)
			v.Metered = tt.metered
			o.offer(v, true)
			o.Online(tt.online)
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			o.keepCarrying(ctx, netip.MustParseAddr("198.19.0.1"))
			all := logs.All()
			if pause := all[len(all)-1].Time.Sub(all[len(all)-2].Time); pause > tt.longest || pause < tt.longest/2 {
				t.Errorf("%s: a pause of %s, want about %s", name, pause, tt.longest)
			}
		})
	}
}
