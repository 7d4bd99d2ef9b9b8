package coverage

import (
	"context"
	"net/http"
	"regexp"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/rpc/routes"
	"github.com/shoal-cluster/shoal/internal/daemon/features"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
)

// These are the prefixes of the names that this area records with Run.Reach.
const (
	// An endpoint is reached when it has answered with a status of success.
	endpointPrefix = "endpoint: "
	// A label is reached when the cluster has stored an object with it.
	serviceLabelPrefix = "service label: "
	volumeLabelPrefix  = "volume label: "
	nodeLabelPrefix    = "node label: "
	clusterLabelPrefix = "cluster label: "
	// A leader job is reached when it has committed a transaction. Starting is not enough, because every leader starts all jobs.
	jobPrefix = "job: "
)

// requireAll lists the endpoints, labels and leader jobs of the product. The jobs of the daemon's core have no list
// outside of a running leader, so tryMetrics adds them.
func requireAll(r *play.Run) {
	add := func(prefix string, names ...string) {
		for _, name := range names {
			r.Require(prefix + name)
		}
	}
	for _, e := range endpoint.All() {
		add(endpointPrefix, e.Name)
	}
	for _, setting := range api.KnownSettings {
		add(serviceLabelPrefix, setting.Label)
	}
	for _, setting := range route.Settings() {
		add(serviceLabelPrefix, setting.Label)
	}
	add(volumeLabelPrefix, api.VolumeSettingLabels()...)
	add(nodeLabelPrefix, api.NodeSettingLabels()...)
	add(clusterLabelPrefix, control.ClusterSettingLabels()...)
	for _, job := range features.All(features.Parts{}).Jobs(nil) {
		add(jobPrefix, job.Name)
	}
}

func watch(r *play.Run) {
	requireAll(r)
	watchEndpoints(r)
	r.Hooks.Change = append(r.Hooks.Change, func(_ *world.Host, _, now api.Object) { reachLabels(r, now) })
	r.Hooks.Update = append(r.Hooks.Update, func(ctx context.Context) {
		if job := reconcile.JobName(ctx); job != "" {
			r.Reach(jobPrefix + job)
		}
	})
}

func watchEndpoints(r *play.Run) {
	var table routes.Table[endpoint.Rights, endpoint.Placement, string]
	for _, e := range endpoint.All() {
		table = append(table, routes.On(e.Method, e.Path, e.Rights, e.RunsOn, e.Name))
	}
	version := regexp.MustCompile(`^/v[0-9.]+/`)
	r.Hooks.Response = append(r.Hooks.Response, func(_ *world.Host, request *http.Request, status int) {
		found, _ := table.Find(request.Method, version.ReplaceAllString(request.URL.Path, "/"))
		if found != nil && status < http.StatusMultipleChoices {
			r.Reach(endpointPrefix + found.Handler)
		}
	})
}

func reachLabels(r *play.Run, object api.Object) {
	reach := func(prefix string, labels map[string]string) {
		for label := range labels {
			if strings.HasPrefix(label, api.HeaderLabelPrefix) {
				label = route.HeaderSetting
			}
			if strings.HasPrefix(label, api.SettingPrefix) {
				r.Reach(prefix + label)
			}
		}
	}
	switch o := object.(type) {
	case *api.Service:
		reach(serviceLabelPrefix, o.Spec.Labels)
	case *api.Volume:
		reach(volumeLabelPrefix, o.Labels)
		reach(volumeLabelPrefix, o.Declared)
	case *api.Node:
		reach(nodeLabelPrefix, o.Spec.Labels)
	case *api.Cluster:
		reach(clusterLabelPrefix, o.Spec.Labels)
	}
}
