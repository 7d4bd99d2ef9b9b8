package autoscale

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestWake checks that wake-on-connection is enabled exactly for services that can scale to zero replicas.
func TestWake(t *testing.T) {
	for labels, want := range map[string]bool{
		"=0-5": true, "=00-5": true, "=1-5": false, "=10-50": false,
		"=2-9|.schedule=Mon-Fri 08:00-19:00 5-9; 0-4":  true,
		"=2-9|.schedule=Mon-Fri 08:00-19:00 5-9;0-4":   true,
		"=2-9|.schedule=Sat 00:00-08:00 0-1;Sun 3-4":   true,
		"=2-9|.schedule=Sat 00:00-08:00 1-2;Sun 10-20": false,
	} {
		s := &api.Service{}
		s.Spec.Labels, s.Spec.Mode.Replicated = labelsOf(labels), &swarm.ReplicatedService{}
		if sleeps, wakes := parsed(t, labels).MayScaleToZero(), s.Wake() != nil; sleeps != want || wakes != want {
			t.Errorf("%s: may sleep %t, can be woken %t, want %t", labels, sleeps, wakes, want)
		}
	}
}

func TestParse(t *testing.T) {
	if s, err := Parse(map[string]string{"a": "b", "shoal.stopped": "true"}); s != nil || err != nil {
		t.Errorf("without labels: %+v, %v", s, err)
	}
	if s := parsed(t, "=2-10"); s.CPU != 0.7 || s.Cooldown != 5*time.Minute || s.always != (Range{2, 10}) {
		t.Errorf("defaults: %+v", s)
	}
	if s := parsed(t, "=2-2|.connections=100|.cooldown=10m"); s.CPU != 0 || s.Connections != 100 || s.Cooldown != 10*time.Minute {
		t.Errorf("only connections: %+v", s)
	}
	for _, test := range []struct{ labels, says string }{
		{"=", `label shoal.autoscale=: "" must be a range of replicas, such as 2-10`},
		{"=5", "such as 2-10"},
		{"=2-", "such as 2-10"},
		{"=-1-5", "such as 2-10"},
		{"=two-ten", "such as 2-10"},
		{"=0-0", "the upper end of the range must be at least 1, such as 0-1"},
		{"=10-2", "the lower end 10 is above the upper end 2; write the range as 2-10"},
		{"=1-4000000", "at most 1000000 tasks"},
		{"=2-10|.cpu=60", "label shoal.autoscale.cpu=60: must be a percentage from 1% to 1000%, such as 60%"},
		{"=2-10|.cpu=0%", "such as 60%"},
		{"=2-10|.memory=1GB", "such as 60%"},
		{"=2-10|.connections=many", "such as 100"},
		{"=2-10|.connections=0", "such as 100"},
		{"=2-10|.cooldown=5", "such as 10m"},
		{"=2-10|.cooldown=0s", "such as 10m"},
		{"=2-10|.cpus=60%", "label shoal.autoscale.cpus: no such setting; did you mean shoal.autoscale.cpu?"},
		{"=2-10|.requests=60", "the valid settings are shoal.autoscale, shoal.autoscale.connections"},
		{".cpu=60%", "has no effect without shoal.autoscale, which sets the range of replicas, such as shoal.autoscale=2-10"},
		{"=2-10|.schedule=", "entry 1 is empty"},
		{"=2-10|.schedule=2-4;", "entry 2 is empty"},
		{"=1-100000000000", "the upper end 100000000000 is too high: a service has at most 1000000 tasks"},
		{"=2-10|.schedule=Mon-Fri", "must be a range of replicas"},
		{"=2-10|.schedule=Mon-Fri 0-0", "to stop a service permanently, use 'shoal service stop'"},
		{"=2-10|.schedule=Mnday 2-4", `"Mnday" is neither a time zone nor a list of days, such as Europe/Berlin Mon-Fri`},
		{"=2-10|.schedule=Local Mon 2-4", `"Local" is neither`},
		{"=2-10|.schedule=Europe/Brelin Mon 2-4", `"Europe/Brelin" is neither a time zone`},
		{"=2-10|.schedule=Mon 2-4; Europe/Berlin Tue 2-4", "a time zone is only allowed before the first entry"},
		{"=2-10|.schedule=Mon 08:00-19:00 Tue 2-4", `"Tue" is one word too many`},
		{"=2-10|.schedule=Mon 8-19 2-4", `"8-19" must be hours`},
		{"=2-10|.schedule=Mon 08:00-25:00 2-4", `"08:00-25:00" must be hours, such as 08:00-19:00`},
		{"=2-10|.schedule=08:00 2-4", `must be hours`},
		{"=2-10|.schedule=08:00-08:00 2-4", "omit the hours"},
		{"=2-10|.schedule=2-4; Mon 5-10", `"Mon 5-10" never applies, because the earlier entry "2-4" always applies`},
	} {
		s, err := Parse(labelsOf(test.labels))
		if err == nil || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: %+v, %v; want %q", test.labels, s, err, test.says)
		}
	}
}

func TestCheck(t *testing.T) {
	limited := &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 1e9}}
	for _, test := range []struct {
		labels string
		r      *swarm.ResourceRequirements
		ok     bool
	}{
		{"=1-2|.cpu=150%", nil, true},
		{"=1-2|.cpu=150%", limited, false},
		{"=1-2|.cpu=100%", limited, true},
		{"=1-2|.memory=150%", limited, false},
		{"=1-2|.memory=150%", &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 1 << 30}}, true},
	} {
		if err := parsed(t, test.labels).Check(&swarm.TaskSpec{Resources: test.r}); (err == nil) != test.ok {
			t.Errorf("%s with %+v: %v", test.labels, test.r, err)
		}
	}
}

// TestSchedule checks which replica range an autoscaling schedule selects, including overnight periods and
// daylight saving time changes. In Berlin, the clocks change on 29 March and 25 October 2026.
func TestSchedule(t *testing.T) {
	const office = "Europe/Berlin Mon-Fri 08:00-19:00 5-10; Sat,Sun 22:00-02:30 3-3; 2-4"
	for _, test := range []struct{ schedule, at, want string }{
		{office, "2026-03-27T06:59:59Z", "2-4"}, // Friday, 07:59 standard time
		{office, "2026-03-27T07:00:00Z", "5-10"},
		{office, "2026-03-27T17:59:59Z", "5-10"},
		{office, "2026-03-27T18:00:00Z", "2-4"},
		{office, "2026-03-30T05:59:59Z", "2-4"}, // Monday, 07:59 daylight saving time
		{office, "2026-03-30T06:00:00Z", "5-10"},
		{office, "2026-03-28T20:59:59Z", "2-4"},
		{office, "2026-03-28T21:00:00Z", "3-3"}, // Saturday, 22:00
		{office, "2026-03-29T00:59:59Z", "3-3"}, // Sunday, 01:59; the clock then jumps to 03:00
		{office, "2026-03-29T01:00:00Z", "2-4"},
		{office, "2026-10-25T00:29:59Z", "3-3"}, // Sunday, 02:29, before the clock is set back
		{office, "2026-10-25T00:30:00Z", "2-4"},
		{office, "2026-10-25T01:00:00Z", "3-3"}, // Sunday, 02:00, after the clock was set back
		{office, "2026-10-25T01:30:00Z", "2-4"},
		{office, "2026-10-26T01:00:00Z", "3-3"}, // Monday, 02:00, still within the period that began on Sunday night
		{office, "2026-10-27T01:00:00Z", "2-4"},
		{"sat-mon 1-2", "2026-03-30T23:59:00Z", "1-2"}, // A schedule without a time zone uses UTC.
		// No schedule entry matches, so the range in the shoal.autoscale label applies.
		{"sat-mon 1-2", "2026-03-31T00:00:00Z", "7-8"},
		{"20:00-24:00 1-2", "2026-03-31T23:59:00Z", "1-2"},
		{"20:00-24:00 1-2", "2026-03-31T00:00:00Z", "7-8"},
	} {
		at, err := time.Parse(time.RFC3339, test.at)
		if err != nil {
			t.Fatal(err)
		}
		if r, from := parsed(t, "=7-8|.schedule="+test.schedule).Range(at); r.String() != test.want {
			t.Errorf("%s at %s: %s (%s), want %s", test.schedule, test.at, r, from, test.want)
		}
	}
}

func TestKeep(t *testing.T) {
	spec := func(replicas int, labels string) *swarm.ServiceSpec {
		s := &swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: labelsOf(labels)}}
		if replicas >= 0 {
			s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(replicas))}
		}
		return s
	}
	for name, test := range map[string]struct {
		next, had *swarm.ServiceSpec
		want      int
	}{
		"first":                         {spec(3, "=2-10"), nil, 3},
		"first, below the range":        {spec(1, "=2-10"), nil, 2},
		"first, without a number":       {spec(-1, "=2-10"), nil, 2},
		"again":                         {spec(3, "=2-10"), spec(7, "=2-10"), 7},
		"again, without a number":       {spec(-1, "=2-10"), spec(7, "=2-10"), 7},
		"a smaller range":               {spec(3, "=2-5"), spec(7, "=2-10"), 5},
		"the label is new":              {spec(4, "=2-10"), spec(7, ""), 4},
		"the label is new, no number":   {spec(-1, "=2-10"), spec(7, ""), 7},
		"the label is gone":             {spec(3, ""), spec(7, "=2-10"), 3},
		"the label cannot be read":      {spec(3, "=many"), spec(7, "=2-10"), 3},
		"without the label, unchanged":  {spec(3, ""), spec(7, ""), 3},
		"a schedule sets another range": {spec(3, "=2-10|.schedule=8-9"), spec(7, "=2-10"), 8},
	} {
		if got := api.Replicas(Keep(*test.next, test.had, time.Unix(0, 0)).Mode); got != test.want {
			t.Errorf("%s: %d replicas, want %d", name, got, test.want)
		}
	}
	global := swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: labelsOf("=2-10")}, Mode: swarm.ServiceMode{Global: &swarm.GlobalService{}}}
	if Keep(global, nil, time.Unix(0, 0)).Mode.Replicated != nil {
		t.Error("a global service became replicated")
	}
}
