package service

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// printService prints the output of service inspect --pretty. scaling is nil if the service is not scaled automatically.
func printService(w io.Writer, s swarm.Service, networks map[string]string, scaling *api.Autoscaling) error {
	var p format.Page
	p.Line("")
	p.Line("ID:\t\t%s", s.ID)
	p.Line("Name:\t\t%s", s.Spec.Name)
	p.Labels(" ", s.Spec.Labels)
	writeMode(&p, s)
	writeAutoscaling(&p, scaling)
	writeUpdateStatus(&p, s.UpdateStatus)
	writePlacement(&p, s.Spec.TaskTemplate.Placement)
	writeRollout(&p, "UpdateConfig", "Update order:      ", s.Spec.UpdateConfig)
	writeRollout(&p, "RollbackConfig", "Rollback order:    ", s.Spec.RollbackConfig)
	if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
		writeContainer(&p, c)
	}
	if d := s.Spec.TaskTemplate.LogDriver; d != nil {
		p.Line("Log Driver:")
		p.Line(" Name:\t\t%s", d.Name)
		if len(d.Options) > 0 {
			p.Line(" LogOpts:")
			for _, key := range slices.Sorted(maps.Keys(d.Options)) {
				p.Line("  %s:\t\t%s", key, d.Options[key])
			}
		}
	}
	writeResources(&p, s.Spec.TaskTemplate.Resources)
	if len(s.Spec.TaskTemplate.Networks) > 0 {
		p.WriteString("Networks:")
		for _, n := range s.Spec.TaskTemplate.Networks {
			p.WriteString(" " + visible.Text(networks[n.Target]))
		}
		p.Line(" ")
	}
	mode := s.Endpoint.Spec.Mode
	if e := s.Spec.EndpointSpec; e != nil {
		mode = e.Mode
	}
	p.Line("Endpoint Mode:\t%s", mode)
	if len(s.Endpoint.Ports) > 0 {
		p.Line("Ports:")
		bound := api.HostIPsOf(s.Spec.Labels)
		for _, port := range s.Endpoint.Ports {
			p.Line(" PublishedPort = %d", port.PublishedPort)
			p.Line("  Protocol = %s", port.Protocol)
			p.Line("  TargetPort = %d", port.TargetPort)
			p.Line("  PublishMode = %s ", port.PublishMode)
			for _, a := range bound.Of(string(port.Protocol), uint16(port.PublishedPort)) {
				p.Line("  HostIP = %s", a)
			}
		}
	}
	p.Line("")
	return p.Flush(w)
}

func writeMode(p *format.Page, s swarm.Service) {
	switch m := s.Spec.Mode; {
	case m.Global != nil:
		p.Line("Service Mode:\tGlobal")
	case m.Replicated != nil:
		p.Line("Service Mode:\tReplicated")
		if m.Replicated.Replicas != nil {
			p.Line(" Replicas:\t%d", *m.Replicated.Replicas)
		}
	case m.ReplicatedJob != nil:
		p.Line("Service Mode:\tReplicated Job")
		if m.ReplicatedJob.MaxConcurrent != nil {
			p.Line(" Max Concurrent:\t%d", *m.ReplicatedJob.MaxConcurrent)
		}
		if m.ReplicatedJob.TotalCompletions != nil {
			p.Line(" Total Completions:\t%d", *m.ReplicatedJob.TotalCompletions)
		}
	case m.GlobalJob != nil:
		p.Line("Service Mode:\tGlobal Job")
	}
	if manage.IsStopped(s.Spec) {
		p.Line(" Stopped:\ttrue")
	}
}

func writeAutoscaling(p *format.Page, a *api.Autoscaling) {
	if a == nil {
		return
	}
	p.Line("Autoscaling:")
	p.Line(" Range:\t\t%d-%d", a.Min, a.Max)
	p.Line(" State:\t\t%s", autoscaleState(*a))
	for _, line := range a.Sees {
		p.Line(" Sees:\t\t%s", line)
	}
	if a.Last != nil {
		p.Line(" Last step:\t%s", autoscaleStep(*a))
	}
}

func writeUpdateStatus(p *format.Page, u *swarm.UpdateStatus) {
	if u == nil || u.StartedAt == nil && u.Message == "" {
		return
	}
	ago := func(t time.Time) string { return units.HumanDuration(time.Since(t)) + " ago" }
	p.Line("UpdateStatus:")
	if u.StartedAt != nil { // Without a start time, the update status only says when a scheduled job is due.
		p.Line(" State:\t\t%s", u.State)
		p.Line(" Started:\t%s", ago(*u.StartedAt))
	}
	if u.State == swarm.UpdateStateCompleted && u.CompletedAt != nil {
		p.Line(" Completed:\t%s", ago(*u.CompletedAt))
	}
	p.Line(" Message:\t%s", u.Message)
}

func writePlacement(p *format.Page, pl *swarm.Placement) {
	p.Line("Placement:")
	if pl == nil {
		return
	}
	if len(pl.Constraints) > 0 {
		p.Line(" Constraints:\t%v", pl.Constraints)
	}
	if len(pl.Preferences) > 0 {
		var list []string
		for _, pref := range pl.Preferences {
			if pref.Spread != nil {
				list = append(list, "spread="+pref.Spread.SpreadDescriptor)
			}
		}
		p.Line(" Preferences:\t%s", strings.Join(list, ", "))
	}
	if pl.MaxReplicas > 0 {
		p.Line(" Max Replicas Per Node: %d", pl.MaxReplicas)
	}
}

func writeRollout(p *format.Page, heading, order string, c *swarm.UpdateConfig) {
	if c == nil {
		return
	}
	p.Line("%s:", heading)
	p.Line(" Parallelism:\t%d", c.Parallelism)
	if c.Delay > 0 {
		p.Line(" Delay:\t\t%s", c.Delay)
	}
	p.Line(" On failure:\t%s", c.FailureAction)
	if c.Monitor > 0 {
		p.Line(" Monitoring Period: %s", c.Monitor)
	}
	p.Line(" Max failure ratio: %v", c.MaxFailureRatio)
	p.Line(" %s%s", order, c.Order)
}

func writeContainer(p *format.Page, c *swarm.ContainerSpec) {
	p.Line("ContainerSpec:")
	p.Line(" Image:\t\t%s", c.Image)
	p.List(" Command:\t", c.Command)
	p.List(" Args:\t\t", c.Args)
	p.List(" Env:\t\t", c.Env)
	if c.Dir != "" {
		p.Line(" Dir:\t\t%s", c.Dir)
	}
	if c.Init != nil {
		p.Line(" Init:\t\t%t", *c.Init)
	}
	if c.User != "" {
		p.Line(" User: %s", c.User)
	}
	writeHealthcheck(p, c.Healthcheck)
	if len(c.CapabilityAdd) > 0 || len(c.CapabilityDrop) > 0 {
		p.Line("Capabilities:")
		if len(c.CapabilityAdd) > 0 {
			p.Line(" Add: %s", strings.Join(c.CapabilityAdd, ", "))
		}
		if len(c.CapabilityDrop) > 0 {
			p.Line(" Drop: %s", strings.Join(c.CapabilityDrop, ", "))
		}
	}
	if len(c.Ulimits) > 0 {
		p.Line("Ulimits:")
		for _, u := range c.Ulimits {
			p.Line(" %s:\t%d:%d", u.Name, u.Soft, u.Hard)
		}
	}
	writeMounts(p, c.Mounts)
	if len(c.Configs) > 0 {
		p.Line("Configs:")
		for _, r := range c.Configs {
			if r.File != nil {
				p.Line(" Target:\t%s", r.File.Name)
				p.Line("  Source:\t%s", r.ConfigName)
			}
		}
	}
	if len(c.Secrets) > 0 {
		p.Line("Secrets:")
		for _, r := range c.Secrets {
			if r.File != nil {
				p.Line(" Target:\t%s", r.File.Name)
				p.Line("  Source:\t%s", r.SecretName)
			}
		}
	}
}

func writeHealthcheck(p *format.Page, h *container.HealthConfig) {
	if h == nil {
		return
	}
	p.Line(" Healthcheck:")
	if len(h.Test) > 0 {
		p.Line("  Test = %s", strings.Join(h.Test, " "))
	}
	for _, field := range []struct {
		name  string
		value time.Duration
	}{{"Interval", h.Interval}, {"Start Period", h.StartPeriod}, {"Timeout", h.Timeout}} {
		if field.value > 0 {
			p.Line("  %s = %s", field.name, field.value)
		}
	}
	if h.Retries > 0 {
		p.Line("  Retries = %d", h.Retries)
	}
}

func writeMounts(p *format.Page, list []mount.Mount) {
	if len(list) == 0 {
		return
	}
	p.Line("Mounts:")
	for _, m := range list {
		p.Line(" Target:\t%s", m.Target)
		p.Line("  Source:\t%s", m.Source)
		p.Line("  ReadOnly:\t%t", m.ReadOnly)
		p.Line("  Type:\t\t%s", m.Type)
	}
}

func writeResources(p *format.Page, r *swarm.ResourceRequirements) {
	if r == nil {
		return
	}
	p.Line("Resources:")
	cpus := func(nano int64) string { return fmt.Sprintf("%g", float64(nano)/1e9) }
	if res := r.Reservations; res != nil && (res.NanoCPUs > 0 || res.MemoryBytes > 0) {
		p.Line(" Reservations:")
		if res.NanoCPUs > 0 {
			p.Line("  CPU:\t\t%s", cpus(res.NanoCPUs))
		}
		if res.MemoryBytes > 0 {
			p.Line("  Memory:\t%s", units.BytesSize(float64(res.MemoryBytes)))
		}
	}
	if l := r.Limits; l != nil && (l.NanoCPUs > 0 || l.MemoryBytes > 0 || l.Pids > 0) {
		p.Line(" Limits:")
		if l.NanoCPUs > 0 {
			p.Line("  CPU:\t\t%s", cpus(l.NanoCPUs))
		}
		if l.MemoryBytes > 0 {
			p.Line("  Memory:\t%s", units.BytesSize(float64(l.MemoryBytes)))
		}
		if l.Pids > 0 {
			p.Line("  PIDs:\t\t%d", l.Pids)
		}
	}
}
