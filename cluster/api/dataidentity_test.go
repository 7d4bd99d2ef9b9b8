package api

import (
	"testing"
	"time"
)

func TestDataIdentity(t *testing.T) {
	now := time.Now()
	first := DataIdentity{}.Next(now)
	left, right := first.Next(now), first.Next(now)
	chosen := left.NextLine(now, right)
	distant := left
	for range 3 * maxEarlier {
		distant = distant.Next(now)
	}
	for name, c := range map[string]struct {
		d, other         DataIdentity
		replaces, misses bool
	}{
		"itself":                    {first, first, false, false},
		"its parent":                {left, first, true, false},
		"its child":                 {first, left, false, true},
		"diverged":                  {left, right, false, true},
		"what a choice has dropped": {chosen, right, true, false},
		"a distant ancestor":        {distant, left, true, false},
		"a distant descendant":      {left, distant, false, true},
		"another volume":            {distant, DataIdentity{}.Next(now), false, false},
		"data without an identity":  {left, DataIdentity{}, false, false},
	} {
		if replaces, misses := c.d.Replaces(c.other), c.d.Misses(c.other); replaces != c.replaces || misses != c.misses {
			t.Errorf("%s: replaces=%t, misses=%t", name, replaces, misses)
		}
	}
	if len(distant.Earlier) != maxEarlier || chosen.Generation != 3 || chosen.Line == left.Line || chosen.Next(now).Line != chosen.Line {
		t.Errorf("%+v, %+v", distant, chosen)
	}
}
