package api

import (
	"encoding/json"
	"math"
	"slices"
	"testing"
)

// TestSeries checks that the JSON encoding of a series is compact and shows unknown values as null.
func TestSeries(t *testing.T) {
	s := NewSeries(3)
	s.Add(1, 0.1234567)
	s.Add(2, 1)
	s.Add(2, 2)
	text, err := json.Marshal(append(s, 123456789, math.Inf(1), 0))
	if want := "[null,0.1235,3,1.235e8,null,0]"; err != nil || string(text) != want {
		t.Errorf("%s (%v), want %s", text, err, want)
	}
	var back Series
	if err := json.Unmarshal(text, &back); err != nil || !math.IsNaN(back[0]) || !math.IsNaN(back[4]) || !slices.Equal(back[1:4], []float64{0.1235, 3, 1.235e8}) {
		t.Errorf("read as %v (%v)", back, err)
	}
	for _, text := range []string{`["1"]`, `{}`, `1`, `[[1]]`, `[1,"]"]`, `"[1]"`} {
		if json.Unmarshal([]byte(text), &back) == nil {
			t.Errorf("%s was read as %v", text, back)
		}
	}
	if err := json.Unmarshal([]byte(" [ 1 ,\n null ] "), &back); err != nil || len(back) != 2 || back[0] != 1 {
		t.Errorf("with spaces: %v (%v)", back, err)
	}
	if err := json.Unmarshal([]byte("[ ]"), &back); err != nil || len(back) != 0 {
		t.Errorf("an empty series: %v (%v)", back, err)
	}
}
