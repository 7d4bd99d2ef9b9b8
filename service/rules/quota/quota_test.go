package quota

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestOf(t *testing.T) {
	const gib = units.GiB
	for name, c := range map[string]struct {
		r    *swarm.ResourceRequirements
		want api.QuotaUse
	}{
		"nothing known": {nil, api.QuotaUse{Tasks: 3, WithoutCPU: 3, WithoutMemory: 3}},
		"reservations": {
			&swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 5e8, MemoryBytes: gib}},
			api.QuotaUse{Tasks: 3, NanoCPUs: 15e8, MemoryBytes: 3 * gib},
		},
		"a limit counts where nothing is reserved": {
			&swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 5e8}, Limits: &swarm.Limit{NanoCPUs: 2e9, MemoryBytes: gib}},
			api.QuotaUse{Tasks: 3, NanoCPUs: 15e8, MemoryBytes: 3 * gib},
		},
		"more than can be counted": {
			&swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: math.MaxInt64 / 2, MemoryBytes: math.MaxInt64}},
			api.QuotaUse{Tasks: 3, NanoCPUs: math.MaxInt64, MemoryBytes: math.MaxInt64},
		},
	} {
		if got := Of(3, c.r); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// TestRefusal checks quotas against random changes. A change that does not increase usage must be accepted.
// An accepted change that increases usage must stay within the quota's limits.
func TestRefusal(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	use := func() api.QuotaUse {
		u := api.QuotaUse{Tasks: random.IntN(6), NanoCPUs: random.Int64N(6), MemoryBytes: random.Int64N(6)}
		if random.IntN(50) == 0 {
			u.NanoCPUs = math.MaxInt64
		}
		return u
	}
	refused, grown := 0, 0
	for range 100_000 {
		q := &api.Quota{Stack: "shop", QuotaLimits: api.QuotaLimits{NanoCPUs: random.Int64N(9), MemoryBytes: random.Int64N(9), Tasks: random.IntN(9)}}
		was, is, others := use(), use(), use()
		why := Refusal(q, "web", was, is, others)
		all, grows := Sum(is, others), Grows(q.QuotaLimits, was, is)
		switch {
		case why != "" && !grows:
			t.Fatalf("%+v: from %+v to %+v is no growth: %s", q, was, is, why)
		case why != "" && Exceeded(q.QuotaLimits, all) == "":
			t.Fatalf("%+v: %+v beside %+v fits: %s", q, is, others, why)
		case why == "" && Exceeded(q.QuotaLimits, others) == "" && was == (api.QuotaUse{}) && Exceeded(q.QuotaLimits, all) != "":
			t.Fatalf("%+v: a new service with %+v beside %+v was accepted", q, is, others)
		case why != "":
			refused++
		case grows:
			grown++
		}
	}
	if refused == 0 || grown == 0 {
		t.Errorf("%d refused, %d grown: this test tests nothing", refused, grown)
	}
}

// TestRoom checks that a quota lets a service scale up to exactly the number of tasks that Room returns.
func TestRoom(t *testing.T) {
	one := Of(1, &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 15e8, MemoryBytes: units.GiB}})
	others := api.QuotaUse{Tasks: 4, NanoCPUs: 2e9, MemoryBytes: 8 * units.GiB}
	for want, l := range map[int]api.QuotaLimits{
		4: {NanoCPUs: 8e9},
		2: {NanoCPUs: 8e9, MemoryBytes: 10 * units.GiB, Tasks: 7},
		1: {Tasks: 5},
		0: {NanoCPUs: 1e9},
	} {
		q := &api.Quota{Stack: "shop", QuotaLimits: l}
		n, why := Room(q, one, others)
		if n != want || !strings.Contains(why, "the quota of stack shop allows") {
			t.Errorf("%+v: %d, want %d: %s", l, n, want, why)
		}
		use := func(n int) api.QuotaUse {
			return api.QuotaUse{Tasks: n, NanoCPUs: int64(n) * one.NanoCPUs, MemoryBytes: int64(n) * one.MemoryBytes}
		}
		if why := Refusal(q, "web", api.QuotaUse{}, use(n), others); n > 0 && why != "" {
			t.Errorf("%+v: %d tasks are refused: %s", l, n, why)
		}
		if Refusal(q, "web", use(n), use(n+1), others) == "" {
			t.Errorf("%+v: %d tasks are accepted, and there is room for %d", l, n+1, n)
		}
	}
	if _, why := Room(&api.Quota{QuotaLimits: api.QuotaLimits{Ports: []api.PortRange{{First: 1, Last: 2}}}}, one, others); why != "" {
		t.Errorf("ports limit no replicas: %s", why)
	}
}

func TestMemory(t *testing.T) {
	for n, want := range map[int64]string{0: "0B", 16 * units.GiB: "16GiB", 1536 * units.MiB: "1.5GiB", 16*units.GiB + 1: "16385MiB"} {
		if got := Memory(n); got != want {
			t.Errorf("%d bytes: %s, want %s", n, got, want)
		}
	}
}
