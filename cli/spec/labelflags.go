package spec

import (
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

const httpPortLabel = api.HTTPLabel + ".port"

// LabelFlags returns the flags that are short forms of labels, for "service create", "service update" and "deploy".
func LabelFlags() flags.Set {
	return flags.Set{
		flags.Var("autoscale", "", "range", `Scale automatically within this range of replicas, such as 2-10; "" turns autoscaling off`, replicaRange),
		flags.Text("http", "", `Serve the service at these domains, such as app.example.com; sets the label `+api.HTTPLabel+`, and "" removes it`),
		flags.Var("port", "", "port", "Container port that receives HTTP requests; not needed if the image exposes exactly one port", httpPort),
	}
}

func replicaRange(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	_, err := autoscale.Parse(map[string]string{api.AutoscaleLabel: text})
	if cause := errors.Unwrap(err); cause != nil {
		return "", cause // The outer error names the label, which the user has not typed.
	}
	return text, err
}

func httpPort(text string) (string, error) {
	if n, err := strconv.ParseUint(text, 10, 16); err != nil || n == 0 {
		return "", errors.New("must be a number from 1 to 65535")
	}
	return text, nil
}

// ApplyLabelFlags sets or removes the labels for the flags of LabelFlags.
func ApplyLabelFlags(f flags.Set, s *swarm.ServiceSpec) error {
	if !f.AnyChanged("autoscale", "http", "port") {
		return nil
	}
	labels, typed := map[string]string{}, editMap(f, "label", nil)
	maps.Copy(labels, s.Labels)
	for _, short := range []struct{ flag, label string }{{"autoscale", api.AutoscaleLabel}, {"http", api.HTTPLabel}, {"port", httpPortLabel}} {
		if !f.Changed(short.flag) {
			continue
		}
		value := f.Text(short.flag)
		if other, both := typed[short.label]; both && other != value {
			return fmt.Errorf("--%s %q conflicts with the label %s=%s: use only one of them", short.flag, value, short.label, other)
		}
		labels[short.label] = value
	}
	if f.Changed("port") && labels[api.HTTPLabel] == "" {
		return errors.New("--port requires --http, because it sets the container port for HTTP requests; to open a port on the nodes, use --publish")
	}
	// Other settings of the route stay, so that turning a route off and on cannot remove its authentication unnoticed.
	if f.Changed("http") && f.Text("http") == "" {
		delete(labels, api.HTTPLabel)
		delete(labels, httpPortLabel)
	}
	if f.Changed("autoscale") && f.Text("autoscale") == "" {
		maps.DeleteFunc(labels, func(name, _ string) bool { return manage.IsAutoscaleLabel(name) })
	}
	s.Labels = labels
	return nil
}
