package main

import (
	"bytes"
	"context"
	"math"
	"os"
	"strings"
	"testing"
	"time"
)

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		xs   []float64
		want float64
	}{
		{[]float64{3}, 3},
		{[]float64{9, 1, 2}, 2},
		{[]float64{4, 1, 3, 2}, 2.5},
	} {
		if got := median(c.xs); got != c.want {
			t.Errorf("median(%v) = %v, want %v", c.xs, got, c.want)
		}
	}
	if got := median(nil); !math.IsNaN(got) {
		t.Errorf("median of nothing = %v", got)
	}
}

// TestRatioIsWithinRounds checks that a benchmark round in which all subjects were equally slow does not
// change the ratio between the subjects.
func TestRatioIsWithinRounds(t *testing.T) {
	if got := ratio([]float64{2, 200, 4}, []float64{1, 100, 2}); got != 2 {
		t.Errorf("ratio = %v, want 2", got)
	}
}

func TestMeanChange(t *testing.T) {
	percent, standardError := meanChange([]float64{100, 800}, []float64{100, 200})
	if math.Abs(percent-100) > 1e-9 || math.Abs(standardError-200*math.Ln2) > 1e-9 {
		t.Errorf("the ratios 1 and 4 give %v %% ± %v, want 100 %% ± %v", percent, standardError, 200*math.Ln2)
	}
}

func TestTakeTurns(t *testing.T) {
	var order []string
	constant := func(name string, x float64) *subject {
		return &subject{name: name, measure: func(context.Context) ([]float64, error) {
			order = append(order, name)
			return []float64{x}, nil
		}}
	}
	subjects := []*subject{constant("a", 1), constant("b", 2)}
	if err := takeTurns(t.Context(), 2, subjects); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(order, ""); got != "ababab" {
		t.Errorf("measured in the order %s, want ababab: one round before those that count", got)
	}
	var out bytes.Buffer
	printTable(&out, "title", []string{"ms"}, subjects)
	if !strings.Contains(out.String(), "2.00-2.00   2.00") {
		t.Errorf("no ratio of 2 in:\n%s", &out)
	}
}

func TestUsageOfThisProcess(t *testing.T) {
	u, err := usageOf(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if u.rss <= 0 || u.pss <= 0 || u.pss > u.rss || u.wakeups <= 0 || u.all < u.cpu {
		t.Errorf("usage = %+v", u)
	}
}

func TestParseLoad(t *testing.T) {
	const said = `Running 2s test @ http://10.0.0.1/
  1 threads and 16 connections
  Latency Distribution
     50%  120.00us
     99%    1.25ms
  200000 requests in 2.00s, 30MB read
%sRequests/sec: 100000.50
`
	got, err := parseLoad(strings.ReplaceAll(said, "%s", ""))
	if err != nil || len(got) != 2 || got[0] != 100000.5 || got[1] != 1.25 {
		t.Errorf("parseLoad = %v, %v", got, err)
	}
	if n := parseCount(said); n != 200000 {
		t.Errorf("parseCount = %v", n)
	}
	if _, err := parseLoad(strings.ReplaceAll(said, "%s", "  Non-2xx or 3xx responses: 7\n")); err == nil {
		t.Error("a load of which parts failed counts")
	}
	if _, err := parseLoad("unable to connect"); err == nil {
		t.Error("no figures, and no error")
	}
}

func TestLongestGap(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	commits := []time.Time{at(0), at(20), at(21), at(25), at(26), at(50)}
	if got, err := longestGap(commits, at(22), at(26)); err != nil || got != 4*time.Second {
		t.Errorf("longestGap = %v, %v, want 4s: the gaps before and after the event do not count", got, err)
	}
	if _, err := longestGap(commits, at(22), at(51)); err == nil {
		t.Error("transactions never went on, and no error")
	}
}

func TestFindAll(t *testing.T) {
	committed := map[[2]int]int{{1, 0}: 2, {2, 0}: 1}
	if n, err := findAll(committed, "1 0 1  \n1 0 2  \n1 0 3  \n2 0 1  \n"); err != nil || n != 3 {
		t.Errorf("findAll = %d, %v, want 3: a commit whose answer was lost does no harm", n, err)
	}
	if _, err := findAll(committed, "1 0 1\n1 0 3\n2 0 1\n"); err == nil {
		t.Error("an unconfirmed commit makes up for a lost one")
	}
}
