package docker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

func TestReadyLabels(t *testing.T) {
	ports := func(ps ...swarm.PortConfig) *swarm.EndpointSpec { return &swarm.EndpointSpec{Ports: ps} }
	web := swarm.PortConfig{Protocol: swarm.PortConfigProtocolTCP, TargetPort: 80}
	tests := []struct {
		name string
		spec swarm.ServiceSpec
		must []uint16
		want map[string]string
	}{
		{name: "nothing published"},
		{name: "UDP alone", spec: swarm.ServiceSpec{EndpointSpec: ports(swarm.PortConfig{Protocol: swarm.PortConfigProtocolUDP, TargetPort: 53})}},
		{name: "a port", spec: swarm.ServiceSpec{EndpointSpec: ports(web)}, want: map[string]string{labelReadyPorts: "80", labelReadyWithin: "5s"}},
		{
			name: "two, with a monitor time",
			spec: swarm.ServiceSpec{EndpointSpec: ports(web, swarm.PortConfig{TargetPort: 443}), UpdateConfig: &swarm.UpdateConfig{Monitor: time.Minute}},
			want: map[string]string{labelReadyPorts: "80,443", labelReadyWithin: "1m0s"},
		},
		{
			name: "watched for less than a start may take",
			spec: swarm.ServiceSpec{EndpointSpec: ports(web), UpdateConfig: &swarm.UpdateConfig{Monitor: 300 * time.Millisecond}},
			want: map[string]string{labelReadyPorts: "80", labelReadyWithin: "5s"},
		},
		{
			name: "HTTP on the exposed port, started without proof",
			spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: map[string]string{"shoal.http": "a.test", "shoal.ready": "start"}}},
			want: map[string]string{labelReadyPorts: readyExposed},
		},
		{
			name: "one of two has to listen", must: []uint16{80},
			spec: swarm.ServiceSpec{EndpointSpec: ports(web, swarm.PortConfig{TargetPort: 443})},
			want: map[string]string{labelReadyPorts: "80,443", labelReadyWithin: "5s", labelReadyMust: "80", labelReadyLimit: "5m0s"},
		},
		{
			name: "watched for longer than a start may take", must: []uint16{80},
			spec: swarm.ServiceSpec{EndpointSpec: ports(web), UpdateConfig: &swarm.UpdateConfig{Monitor: time.Hour}},
			want: map[string]string{labelReadyPorts: "80", labelReadyWithin: "1h0m0s", labelReadyMust: "80", labelReadyLimit: "1h0m0s"},
		},
		{
			name: "the managers limit the start", must: []uint16{api.ExposedPort},
			spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: map[string]string{"shoal.http": "a.test", "shoal.start-timeout": "1h"}}},
			want: map[string]string{labelReadyPorts: readyExposed, labelReadyWithin: "5s", labelReadyMust: readyExposed},
		},
		{
			name: "reached by its name only, when it wakes",
			spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: map[string]string{"shoal.autoscale": "0-3"}}},
			want: map[string]string{labelReadyPorts: readyExposed, labelReadyWithin: "5s"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if diff := cmp.Diff(tt.want, readyLabels(&tt.spec, tt.must)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestListening checks when a container without a health check counts as ready, and what the task's status
// reports about the container's ports.
func TestListening(t *testing.T) {
	const never = 24 * time.Hour
	type at struct {
		after     time.Duration
		ready     bool
		listening *api.Listening
		problem   string
	}
	both := &api.Listening{Open: []uint16{80, 443}}
	web, none := &api.Listening{Open: []uint16{80}, Closed: []uint16{443}}, &api.Listening{Closed: []uint16{80, 443}}
	tests := []struct {
		name   string
		opens  map[uint16]time.Duration
		routed bool // whether the node can reach the container over the network
		must   []uint16
		limit  time.Duration
		want   []at
	}{
		{
			name: "it accepts soon", opens: map[uint16]time.Duration{80: 0, 443: 300 * time.Millisecond}, routed: true,
			want: []at{{after: 310 * time.Millisecond, ready: true, listening: both}},
		},
		{
			name: "it listens on nothing, like those before it", opens: map[uint16]time.Duration{80: never, 443: never}, routed: true,
			want: []at{{after: 5 * time.Second, ready: true, listening: none}},
		},
		{
			name: "nor at first", opens: map[uint16]time.Duration{80: time.Minute, 443: 2 * time.Minute}, routed: true,
			want: []at{
				{after: 5 * time.Second, ready: true, listening: none},
				{after: time.Minute, ready: true, listening: web},
				{after: 2 * time.Minute, ready: true, listening: both},
			},
		},
		{
			name: "it has to listen on one", opens: map[uint16]time.Duration{80: 25 * time.Second, 443: never}, routed: true, must: []uint16{80}, limit: listenWithin,
			want: []at{
				{after: 5 * time.Second, listening: none, problem: "no connection accepted on port 80 yet: waits until 00:05:00 UTC"},
				{after: 25 * time.Second, ready: true, listening: web},
			},
		},
		{
			name: "it has to listen, and never does", opens: map[uint16]time.Duration{80: never, 443: never}, routed: true, must: []uint16{80, 443}, limit: listenWithin,
			want: []at{
				{after: 5 * time.Second, listening: none, problem: "no connections accepted on ports 80, 443 yet: waits until 00:05:00 UTC"},
				{after: 5 * time.Minute, ready: true, listening: none, problem: "no connections accepted on ports 80, 443 within 5m0s"},
			},
		},
		{
			name: "the managers limit that", opens: map[uint16]time.Duration{80: time.Hour, 443: 0}, routed: true, must: []uint16{80},
			want: []at{
				{after: 5 * time.Second, listening: &api.Listening{Open: []uint16{443}, Closed: []uint16{80}}, problem: "no connection accepted on port 80 yet"},
				{after: time.Hour, ready: true, listening: both},
			},
		},
		{
			name: "the node cannot tell", must: []uint16{80}, limit: listenWithin,
			want: []at{{after: 5 * time.Second, ready: true, listening: &api.Listening{}}},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newProbes(kernelNetwork{})
				defer p.close()
				begun, hints := time.Now(), make(chan string, 1)
				p.setNotifier(func(taskID string) { hints <- taskID })
				probe := func(_ context.Context, port uint16) portState {
					switch {
					case !tt.routed:
						return unreachable
					case time.Since(begun) < tt.opens[port]:
						return refuses
					}
					return accepts
				}
				ask := func() *task.Container {
					c := &task.Container{ID: "c", TaskID: "t"}
					p.applyResult(c, &listening{
						ports: []uint16{80, 443}, must: tt.must, started: begun, within: readyWithin, limit: tt.limit,
						probe: probe, state: map[uint16]portState{},
					})
					return c
				}
				if got := ask(); got.Health != task.Starting || got.Listening != nil {
					t.Errorf("at first: %+v", got)
				}
				for _, want := range tt.want {
					<-hints
					if got := time.Since(begun); got < want.after || got > want.after+min(want.after/20, probeMax) {
						t.Errorf("hinted after %s, want %s", got, want.after)
					}
					c := ask()
					got := at{want.after, c.Health == task.NoHealth, c.Listening, c.PortError}
					if diff := cmp.Diff(want, got, cmp.AllowUnexported(at{})); diff != "" {
						t.Errorf("after %s: %s", want.after, diff)
					}
				}
				time.Sleep(time.Hour)
				if len(hints) > 0 {
					t.Errorf("another hint: %+v", ask())
				}
			})
		})
	}
}
