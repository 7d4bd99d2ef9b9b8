package leanjson

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// commonObjects returns the objects that a leader stores and sends most often, with typical content.
func commonObjects() []any {
	now := time.Date(2026, 1, 2, 3, 4, 5, 123456789, time.UTC)
	meta := api.Meta{ID: api.NewID(), Version: 4711, CreatedAt: now, UpdatedAt: now}
	task := &api.Task{
		Meta: meta, ServiceID: api.NewID(), Revision: api.NewID(), Slot: 2, NodeID: api.NewID(), DesiredState: swarm.TaskStateRunning,
		Networks: []api.Attachment{{NetworkID: api.NewID(), Addr: netip.MustParsePrefix("10.0.1.7/24")}},
	}
	task.Status = swarm.TaskStatus{
		Timestamp: now, State: swarm.TaskStateRunning, Message: "started",
		ContainerStatus: &swarm.ContainerStatus{ContainerID: strings.Repeat("c", 64), PID: 4711},
	}
	labels := map[string]string{"com.docker.stack.namespace": "shop"}
	revision := &api.Revision{Meta: meta, ServiceID: api.NewID(), Number: 3, Spec: swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: "shop_web", Labels: labels},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{
				Image: "nginx:1.27@sha256:" + strings.Repeat("d", 64), Labels: labels, Env: []string{"MODE=live", "DATABASE=db:5432"},
			},
			Networks: []swarm.NetworkAttachmentConfig{{Target: api.NewID(), Aliases: []string{"web"}}},
		},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(3))}},
		UpdateConfig: &swarm.UpdateConfig{Parallelism: 1, Monitor: 5 * time.Second, Order: swarm.UpdateOrderStartFirst},
		EndpointSpec: &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishedPort: 8080}}},
	}}
	node := &api.Node{Meta: meta, ReadySince: now, Description: swarm.NodeDescription{
		Hostname:  "host1",
		Platform:  swarm.Platform{Architecture: "x86_64", OS: "linux"},
		Resources: swarm.Resources{NanoCPUs: 4e9, MemoryBytes: 8 << 30},
		Engine:    swarm.EngineDescription{EngineVersion: "28.5.2"},
	}}
	return []any{task, revision, node}
}

// optionsV2 give encoding/json/v2 the format of this package: durations are numbers, and zero values are left out.
var optionsV2 = jsonv2.JoinOptions(json.FormatDurationAsNano(true), jsonv2.OmitZeroStructFields(true))

func encodeV2(_ []byte, v any) ([]byte, error) { return jsonv2.Marshal(v, optionsV2) }

func decodeV2(text []byte, into any) error { return jsonv2.Unmarshal(text, into, optionsV2) }

// BenchmarkCodecs compares this package with encoding/json and encoding/json/v2. Each codec decodes its own output.
func BenchmarkCodecs(b *testing.B) {
	codecs := []struct {
		name   string
		encode func(out []byte, v any) ([]byte, error)
		decode func(text []byte, into any) error
	}{
		{"lean", Append, Unmarshal},
		{"standard", func(_ []byte, v any) ([]byte, error) { return json.Marshal(v) }, json.Unmarshal},
		{"v2", encodeV2, decodeV2},
	}
	for _, object := range commonObjects() {
		kind := reflect.TypeOf(object).Elem()
		for _, codec := range codecs {
			text, err := codec.encode(nil, object)
			if err != nil {
				b.Fatal(err)
			}
			b.Run(kind.Name()+"/encode/"+codec.name, func(b *testing.B) {
				buffer := make([]byte, 0, len(text))
				for b.Loop() {
					if _, err := codec.encode(buffer, object); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(len(text)), "B/object")
			})
			b.Run(kind.Name()+"/decode/"+codec.name, func(b *testing.B) {
				for b.Loop() {
					if err := codec.decode(text, reflect.New(kind).Interface()); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
