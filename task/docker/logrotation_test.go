package docker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// logConfig parses "driver key=value ...".
func logConfig(text string) container.LogConfig {
	driver, options, _ := strings.Cut(text, " ")
	logs := container.LogConfig{Type: driver, Config: map[string]string{}}
	for option := range strings.FieldsSeq(options) {
		key, value, _ := strings.Cut(option, "=")
		logs.Config[key] = value
	}
	return logs
}

func TestWithRotation(t *testing.T) {
	for _, c := range []struct{ service, engine, want string }{
		{"", "json-file", "json-file max-size=20m max-file=3"},
		{"", "json-file max-size=1g", ""},
		{"", "json-file max-file=9", "json-file max-size=20m max-file=9"},
		{"", "journald", ""},
		{" tag=x", "json-file", "json-file tag=x max-size=20m max-file=3"},
		{"json-file", "local max-size=1g", "json-file max-size=20m max-file=3"},
		{"json-file max-size=1m", "json-file", "json-file max-size=1m"},
		{"none", "json-file", "none"},
	} {
		if got := withRotation(logConfig(c.service), logConfig(c.engine)); fmt.Sprint(got) != fmt.Sprint(logConfig(c.want)) {
			t.Errorf("service %q, engine %q: got %v, want %q", c.service, c.engine, got, c.want)
		}
	}
}

func TestDefaultLogDriver(t *testing.T) {
	for name, c := range map[string]struct {
		own       string
		gelfError error
		tried     string
		warnings  int
		fails     bool
	}{
		"the default applies":        {tried: `["gelf"]`},
		"the service has a driver":   {own: "none", tried: `["none"]`},
		"the service has options":    {own: " max-size=1m", tried: `[""]`},
		"the engine rejects it":      {gelfError: errors.New("unknown log opt"), tried: `["gelf" ""]`, warnings: 1},
		"the engine is unavailable":  {gelfError: errdefs.ErrUnavailable, tried: `["gelf"]`, fails: true},
		"the service's driver fails": {own: "gelf", gelfError: errors.New("unknown log opt"), tried: `["gelf"]`, fails: true},
	} {
		var tried []string
		create := func(logs container.LogConfig) (made container.CreateResponse, err error) {
			tried = append(tried, logs.Type)
			if logs.Type == "gelf" {
				err = c.gelfError
			}
			return made, err
		}
		made, err := New(Config{}).Logs.createWithLogs(context.Background(), logConfig(c.own), &swarm.Driver{Name: "gelf"}, create)
		if fmt.Sprintf("%q", tried) != c.tried || len(made.Warnings) != c.warnings || (err != nil) != c.fails {
			t.Errorf("%s: tried %q, warnings %q, error %v", name, tried, made.Warnings, err)
		}
	}
}

// testLogRotation checks that a task gets rotation from a real engine, and that no probe container stays.
func testLogRotation(t *testing.T, b *bench) {
	ctx := t.Context()
	leftover := &container.Config{Image: b.image, Cmd: []string{"x"}, Labels: map[string]string{labelCluster: b.cluster, labelLogProbe: "true"}}
	if _, err := b.Conn.client.ContainerCreate(ctx, leftover, nil, nil, nil, ""); err != nil {
		t.Fatal(err)
	}
	if tasks, err := b.Tasks.List(ctx, b.cluster); err != nil || len(tasks) > 0 {
		t.Fatalf("listed %v, %v", tasks, err)
	}
	s, a := b.state("true", func(*swarm.ServiceSpec, *api.Task) {})
	id, _, err := b.Tasks.Create(ctx, s, a)
	if err != nil {
		t.Fatal(err)
	}
	in, err := b.Conn.client.ContainerInspect(ctx, id)
	if err != nil {
		t.Fatal(err)
	}
	if got := in.HostConfig.LogConfig; got.Config["max-size"] != "20m" || got.Config["max-file"] != "3" {
		t.Errorf("log settings: %v", got)
	}
	if all, err := b.Conn.find(ctx, labelCluster+"="+b.cluster); err != nil || len(all) != 1 {
		t.Errorf("containers: %v, %v", all, err)
	}
}
